//! The encoding of snapshots: a sequence of values, each with a length prefix.
//!
//! A whole state may exceed the size limit of the codec; a single value does not.

use super::machine::Malformed;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Appends the encoded value, preceded by its 4-byte length.
///
/// # Panics
/// If the encoded value exceeds [`labgob::LIMIT`].
pub fn put(bytes: &mut Vec<u8>, value: &impl Serialize) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; 4]);
    labgob::encode_into(bytes, value).expect("one value of a state is far smaller than the limit");
    let length = (bytes.len() - start - 4) as u32;
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Appends any number of raw bytes, preceded by their 8-byte length.
pub fn put_bytes(bytes: &mut Vec<u8>, content: &[u8]) {
    put_with(bytes, |bytes| bytes.extend_from_slice(content));
}

/// Like [`put_bytes`], for the bytes that `write` appends. This saves a copy of a large state.
pub fn put_with(bytes: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; 8]);
    write(bytes);
    let length = (bytes.len() - start - 8) as u64;
    bytes[start..start + 8].copy_from_slice(&length.to_le_bytes());
}

/// Reads the bytes that [`put_bytes`] wrote, and advances `bytes` past them.
///
/// # Errors
/// [`Malformed`], if `bytes` ends too early.
pub fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let (length, rest) = bytes.split_first_chunk::<8>().ok_or(Malformed)?;
    let length = usize::try_from(u64::from_le_bytes(*length)).map_err(|_| Malformed)?;
    let (content, rest) = rest.split_at_checked(length).ok_or(Malformed)?;
    *bytes = rest;
    Ok(content)
}

/// Reads the value that [`put`] wrote, and advances `bytes` past it.
///
/// # Errors
/// [`Malformed`], if `bytes` ends too early, or if the value does not decode.
pub fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, Malformed> {
    let (length, rest) = bytes.split_first_chunk::<4>().ok_or(Malformed)?;
    let length = u32::from_le_bytes(*length) as usize;
    let (value, rest) = rest.split_at_checked(length).ok_or(Malformed)?;
    *bytes = rest;
    labgob::decode(value).map_err(|_| Malformed)
}
