//! `labgob` encodes values as bytes, for the network and for the disk.
//!
//! The name comes from the course (MIT 6.824), whose labs use a codec called `labgob`. This codec
//! is [serde] with [wincode] behind a few functions such as [`encode`] and
//! [`decode`], so that the format can be changed in one place:
//!
//! ```
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize, PartialEq, Debug)]
//! struct RequestVote {
//!     term: u64,
//!     last_log_index: u64,
//! }
//!
//! let request = RequestVote { term: 3, last_log_index: 12 };
//! let bytes = labgob::encode(&request)?;
//! assert_eq!(labgob::decode::<RequestVote>(&bytes)?, request);
//!
//! // Truncated bytes are an error, and so are extra bytes.
//! assert!(labgob::decode::<RequestVote>(&bytes[..1]).is_err());
//! # Ok::<(), labgob::Error>(())
//! ```
//!
//! # Untrusted bytes
//!
//! Bytes from a socket or a disk can be damaged or malicious. Two rules protect the reader:
//!
//! * **Limited size:** no value larger than [`LIMIT`] is encoded or decoded. A false length inside
//!   the bytes causes an error and not a huge allocation.
//! * **No trailing bytes:** bytes after the value are an error, because they mean that writer and
//!   reader disagree about the format.
//!
//! The decoder cannot make two things safe, so do not do them with untrusted bytes:
//!
//! * decode a collection of zero-sized values, whose length is not limited by the number of bytes;
//! * decode a recursive type, whose depth is not limited by the size of the stack.
//!
//! # Frames
//!
//! Use the [`frame`] module where bytes can be cut or damaged. It adds a length and a checksum.

mod decoder;
mod encoder;
pub mod frame;
mod scalar;

use decoder::Decoder;
use encoder::Encoder;
use scalar::Mistake;
use serde::{Deserialize, Serialize};

/// The largest encoded value, in bytes (64 MiB). Send larger data in chunks.
pub const LIMIT: u64 = 64 << 20;

/// Why encoding or decoding failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The value takes more than [`LIMIT`] bytes.
    #[error("value too large: it would take more than {LIMIT} bytes")]
    TooLarge,
    /// The bytes do not encode a value of the requested type: they are truncated or damaged, have
    /// trailing bytes, or come from an incompatible version. When encoding: the format cannot
    /// express the type.
    #[error("malformed bytes: {0}")]
    Malformed(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Encodes a value.
///
/// # Errors
/// [`Error::TooLarge`], or [`Error::Malformed`] for a type that the format cannot express, such as
/// a sequence of unknown length.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::with_capacity(64);
    encode_into(&mut bytes, value)?;
    Ok(bytes)
}

/// Encodes a value and appends it to `bytes`. After an error, `bytes` is unchanged.
///
/// # Errors
/// As for [`encode`].
pub fn encode_into<T: Serialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) -> Result<(), Error> {
    let before = bytes.len();
    let written = value.serialize(Encoder(bytes));
    if written.is_ok() && bytes.len() as u64 <= LIMIT {
        return Ok(());
    }
    finish_encoding(bytes, before, written)
}

/// Removes all bytes after the first `before`, unless they are a whole value within the limit.
fn finish_encoding(
    bytes: &mut Vec<u8>,
    before: usize,
    written: Result<(), Mistake>,
) -> Result<(), Error> {
    let outcome = match written.map_err(malformed) {
        Ok(()) if (bytes.len() - before) as u64 > LIMIT => Err(Error::TooLarge),
        outcome => outcome,
    };
    if outcome.is_err() {
        bytes.truncate(before);
    }
    outcome
}

/// The number of bytes that an unsigned integer takes, or the length of a string or a sequence.
///
/// ```
/// for number in [0, 250, 251, 65_535, 65_536, u64::from(u32::MAX), 1 << 32] {
///     assert_eq!(labgob::size_of_number(number), labgob::encode(&number).unwrap().len() as u64);
/// }
/// ```
pub const fn size_of_number(number: u64) -> u64 {
    match number {
        0..=250 => 1,
        251..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}

/// Decodes a value that takes up all of `bytes`.
///
/// ```
/// let bytes = labgob::encode(&(7u32, "seven")).unwrap();
/// assert_eq!(labgob::decode::<(u32, String)>(&bytes).unwrap(), (7, "seven".to_string()));
/// assert!(labgob::decode::<u32>(&bytes).is_err(), "trailing bytes are an error");
/// ```
///
/// The value may borrow from the bytes.
///
/// # Errors
/// [`Error::Malformed`], or [`Error::TooLarge`] for more than [`LIMIT`] bytes. A false length
/// inside the bytes never causes an allocation above [`LIMIT`].
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    decode_start(bytes, true)
}

/// Decodes a value at the start of `bytes` and ignores the rest.
///
/// For observers that need only the first fields of a message. Protocols must use [`decode`].
///
/// # Errors
/// As for [`decode`], except that trailing bytes are allowed.
pub fn decode_prefix<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    decode_start(bytes, false)
}

/// Not inlined, so that a package links to the decoders that its dependencies have compiled.
#[inline(never)]
fn decode_start<'a, T: Deserialize<'a>>(bytes: &'a [u8], is_whole: bool) -> Result<T, Error> {
    if bytes.len() as u64 > LIMIT {
        return Err(Error::TooLarge);
    }
    let mut decoder = Decoder(bytes);
    match T::deserialize(&mut decoder) {
        Ok(value) if decoder.0.is_empty() || !is_whole => Ok(value),
        Ok(_) => Err(malformed(Mistake::new(&"bytes follow the value"))),
        Err(mistake) => Err(malformed(mistake)),
    }
}

#[cold]
fn malformed(mistake: Mistake) -> Error {
    Error::Malformed(Box::new(mistake))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::fmt::Debug;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Unit,
        Newtype(u16),
        Tuple(i8, i64),
        Struct { small: bool, list: Vec<Option<char>> },
    }

    fn pinned<T: Serialize + Deserialize<'static> + PartialEq + Debug>(
        value: T,
        bytes: &'static [u8],
    ) {
        assert_eq!(encode(&value).unwrap(), bytes, "the encoding of {value:?} changed");
        assert_eq!(decode::<T>(bytes).unwrap(), value);
    }

    /// The bytes are those of bincode 1.3.3, which wrote the first disks and golden files.
    #[test]
    fn the_encoding_of_each_kind_of_value_is_pinned() {
        pinned(250u64, &[250]);
        pinned(251u64, &[251, 251, 0]);
        pinned(65_536u32, &[252, 0, 0, 1, 0]);
        pinned(1u64 << 32, &[253, 0, 0, 0, 0, 1, 0, 0, 0]);
        pinned((-1i128, 300u128), &[1, 251, 44, 1]);
        pinned(255u8, &[255]);
        pinned((-1i32, 1i64, -126i16), &[1, 2, 251, 251, 0]);
        pinned(1.5f64, &[0, 0, 0, 0, 0, 0, 248, 63]);
        pinned((), &[]);
        pinned([1u8, 2, 3], &[1, 2, 3]);
        pinned("h\u{e9}", &[3, 104, 195, 169]);
        pinned("x".repeat(251), [&[251, 251, 0][..], &[b'x'; 251]].concat().leak());
        pinned(BTreeMap::from([(7u8, "a".to_string())]), &[1, 7, 1, 97]);
        pinned(Shape::Unit, &[0]);
        pinned(Shape::Newtype(300), &[1, 251, 44, 1]);
        pinned(Shape::Tuple(-1, -2), &[2, 255, 3]);
        let list = vec![None, Some('\u{e9}')];
        pinned(Shape::Struct { small: true, list }, &[3, 1, 2, 0, 1, 195, 169]);
    }
}
