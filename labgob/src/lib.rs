//! `labgob` encodes values as bytes, for the network and for the disk.
//!
//! The name comes from the course (MIT 6.824), whose labs use a codec called `labgob`. This codec
//! is [serde] with [wincode](serde_wincode::wincode) behind a few functions such as [`encode`] and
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

mod compat;
pub mod frame;

use serde::{Deserialize, Serialize};
use serde_wincode::wincode::config::{Config, Configuration};
use serde_wincode::{Deserializer, Serializer};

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

/// The format of bincode 1 with variable-length integers, little endian. The decoder refuses a
/// string or blob that claims more than `RESERVE` bytes.
const fn format<const RESERVE: usize>() -> impl Config {
    Configuration::default().with_preallocation_size_limit::<RESERVE>().with_varint_encoding()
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
    let outcome = match write(bytes, value, format::<{ usize::MAX }>()) {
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

fn write<T: Serialize + ?Sized, C: Config>(
    bytes: &mut Vec<u8>,
    value: &T,
    _: C,
) -> Result<(), Error> {
    value
        .serialize(Serializer::<_, C>::new(bytes))
        .map_err(|error| Error::Malformed(Box::new(error)))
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
pub fn decode<'a, T: Deserialize<'a>>(mut bytes: &'a [u8]) -> Result<T, Error> {
    let value = take(&mut bytes)?;
    if !bytes.is_empty() {
        return Err(Error::Malformed("bytes follow the value".into()));
    }
    Ok(value)
}

/// Decodes a value at the start of `bytes` and ignores the rest.
///
/// For observers that need only the first fields of a message. Protocols must use [`decode`].
///
/// # Errors
/// As for [`decode`], except that trailing bytes are allowed.
pub fn decode_prefix<'a, T: Deserialize<'a>>(mut bytes: &'a [u8]) -> Result<T, Error> {
    take(&mut bytes)
}

/// Removes a value from the start of `bytes`. Not inlined, so that a package links to the decoders
/// that its dependencies have compiled.
#[inline(never)]
fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, Error> {
    // The decoder reserves the claimed length of a string or blob before it looks for the bytes. No
    // part is longer than the whole, so short input may claim no more than a megabyte.
    const SHORT: usize = 1 << 20;
    const LONG: usize = LIMIT as usize;
    match bytes.len() {
        0..=SHORT => read(bytes, format::<SHORT>()),
        length if length <= LONG => read(bytes, format::<LONG>()),
        _ => Err(Error::TooLarge),
    }
}

fn read<'a, T: Deserialize<'a>, C: Config>(bytes: &mut &'a [u8], _: C) -> Result<T, Error> {
    T::deserialize(Deserializer::<_, C>::new(bytes))
        .map_err(|error| Error::Malformed(Box::new(error)))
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
