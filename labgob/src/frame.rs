//! Frames: a payload with its length, a checksum and a format version.
//!
//! A bare value is sufficient if bytes arrive completely or not at all, as in the simulated
//! network. A socket splits a stream at arbitrary positions, and a disk may keep half of a write or
//! corrupt it later. There, each payload is framed, so that the reader can distinguish incomplete,
//! damaged and incompatible data.
//!
//! ```text
//! magic "SL" (2)  version (1)  zero (1)  crc32 of the rest, LE (4)  length of payload, LE (4)  payload
//! ```
//!
//! The checksum also covers the length, so a damaged length is detected. The bytes before the
//! checksum are the same in all frames of a version.

/// Version of the frame format and of all framed data. A reader rejects every other version.
pub const VERSION: u8 = 1;
/// Size of the header in bytes.
pub const HEADER: usize = 12;

const MAGIC: [u8; 2] = *b"SL";

/// A complete frame at the start of a byte string.
#[derive(Debug, PartialEq, Eq, Clone, Copy)]
pub struct Frame<'a> {
    /// The framed payload.
    pub payload: &'a [u8],
    /// Size of header and payload in bytes: the offset of the next frame.
    pub size: usize,
}

/// Why a byte string does not start with a frame.
#[derive(Debug, PartialEq, Eq, Clone, Copy, thiserror::Error)]
pub enum FrameError {
    /// The bytes end before the frame does. Read more and try again.
    #[error("incomplete: at least {missing} more bytes are needed")]
    Incomplete {
        /// A lower bound on the number of missing bytes. It is exact once the header is complete.
        missing: usize,
    },
    /// The bytes do not start a frame.
    #[error("not a frame: the bytes do not start with the header of a frame")]
    NotAFrame,
    /// The frame has an incompatible version.
    #[error("frame of version {found}, but this program reads version {VERSION}")]
    Version {
        /// The version of the frame.
        found: u8,
    },
    /// The claimed length exceeds the limit of the reader.
    #[error("frame of {claimed} bytes, but at most {limit} are accepted")]
    TooLong {
        /// The claimed length.
        claimed: usize,
        /// The limit of the reader.
        limit: usize,
    },
    /// The header or the payload is damaged.
    #[error("damaged: the checksum does not match")]
    Damaged,
}

/// Appends a frame. `write` appends its payload.
///
/// # Panics
/// If the payload reaches 4 GiB. Callers must limit the size of payloads.
pub fn append_with(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&[VERSION, 0]);
    out.extend_from_slice(&[0; 8]);
    write(out);
    let length =
        u32::try_from(out.len() - start - HEADER).expect("payloads are smaller than 4 GiB");
    out[start + 8..start + HEADER].copy_from_slice(&length.to_le_bytes());
    let sum = crc32fast::hash(&out[start + 8..]);
    out[start + 4..start + 8].copy_from_slice(&sum.to_le_bytes());
}

/// Appends a frame around `payload`.
///
/// # Panics
/// As for [`append_with`].
pub fn append(out: &mut Vec<u8>, payload: &[u8]) {
    append_with(out, |out| out.extend_from_slice(payload));
}

/// The header of a frame whose payload is the concatenation of `parts`. This avoids the copy that
/// [`append`] needs if the payload is in several buffers.
///
/// # Panics
/// As for [`append_with`].
pub fn header(parts: &[&[u8]]) -> [u8; HEADER] {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let length = u32::try_from(length).expect("payloads are smaller than 4 GiB").to_le_bytes();
    let mut sum = crc32fast::Hasher::new();
    sum.update(&length);
    parts.iter().for_each(|part| sum.update(part));
    let mut header = [0; HEADER];
    header[..2].copy_from_slice(&MAGIC);
    header[2] = VERSION;
    header[4..8].copy_from_slice(&sum.finalize().to_le_bytes());
    header[8..].copy_from_slice(&length);
    header
}

/// Parses the frame at the start of `bytes`, with a payload of at most `limit` bytes.
///
/// The limit is checked first, so a reader can safely allocate the size in
/// [`FrameError::Incomplete`].
///
/// # Errors
/// See [`FrameError`].
#[inline]
pub fn parse(bytes: &[u8], limit: usize) -> Result<Frame<'_>, FrameError> {
    if bytes.first_chunk().map_or_else(|| !MAGIC.starts_with(bytes), |magic| *magic != MAGIC) {
        return Err(FrameError::NotAFrame);
    }
    match *bytes {
        [_, _, VERSION, 0, ..] | [_, _, VERSION] | [_, _] | [_] | [] => {}
        [_, _, VERSION, ..] => return Err(FrameError::NotAFrame),
        [_, _, found, ..] => return Err(FrameError::Version { found }),
    }
    let Some((header, rest)) = bytes.split_at_checked(HEADER) else {
        return Err(FrameError::Incomplete { missing: HEADER - bytes.len() });
    };
    let word = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    let claimed = word(8) as usize;
    if claimed > limit {
        return Err(FrameError::TooLong { claimed, limit });
    }
    let Some(payload) = rest.get(..claimed) else {
        return Err(FrameError::Incomplete { missing: claimed - rest.len() });
    };
    if crc32fast::hash(&bytes[8..HEADER + claimed]) != word(4) {
        return Err(FrameError::Damaged);
    }
    Ok(Frame { payload, size: HEADER + claimed })
}

/// The checksum in the header of a frame; `None` if the bytes end before it.
pub fn stored_checksum(frame: &[u8]) -> Option<u32> {
    let (word, _) = frame.get(4..)?.split_first_chunk()?;
    Some(u32::from_le_bytes(*word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(payload: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        append(&mut out, payload);
        out
    }

    #[test]
    fn a_frame_is_parsed_with_its_size() {
        let mut bytes = framed(b"hello");
        append(&mut bytes, b"");
        let first = parse(&bytes, 100).unwrap();
        assert_eq!(first.payload, b"hello");
        let second = parse(&bytes[first.size..], 100).unwrap();
        assert_eq!((second.payload, first.size + second.size), (&b""[..], bytes.len()));
    }

    #[test]
    fn the_header_of_parts_equals_the_header_of_their_concatenation() {
        for parts in [&[&b"hel"[..], b"", b"lo"][..], &[b"hello"], &[b"h", b"ello"]] {
            assert_eq!(header(parts), framed(b"hello")[..HEADER]);
        }
        assert_eq!(header(&[])[..], framed(b"")[..]);
    }

    #[test]
    fn a_truncated_frame_is_incomplete_and_reports_the_missing_bytes() {
        let bytes = framed(b"hello");
        for cut in 0..bytes.len() {
            let Err(FrameError::Incomplete { missing }) = parse(&bytes[..cut], 100) else {
                panic!("a frame cut at {cut} must be incomplete");
            };
            assert!(missing > 0 && cut + missing <= bytes.len());
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let bytes = framed(b"hello");
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(parse(&damaged, 100).is_err(), "the flip of bit {bit} was not detected");
        }
    }

    #[test]
    fn an_incompatible_version_and_an_excessive_length_are_errors() {
        let mut other = framed(b"x");
        other[2] = 9;
        assert_eq!(parse(&other, 100), Err(FrameError::Version { found: 9 }));
        assert_eq!(
            parse(&framed(&[0; 101]), 100),
            Err(FrameError::TooLong { claimed: 101, limit: 100 })
        );
    }
}
