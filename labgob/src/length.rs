//! The length of a string or a blob, which must not exceed the rest of the input.
//!
//! The decoder reserves the claimed length before it looks for the bytes. Its own limit is part of
//! a type, so a second limit for short input would compile each decoder twice.

#![allow(unsafe_code, reason = "the trait is unsafe, although this file has no unsafe operation")]

use serde_wincode::wincode::config::ConfigCore;
use serde_wincode::wincode::io::{Reader, Writer};
use serde_wincode::wincode::len::{BincodeLen, SeqLen};
use serde_wincode::wincode::{ReadResult, WriteResult};

pub struct PresentLength;

// SAFETY: `BincodeLen` reads, writes and measures each length. This type only refuses more input.
unsafe impl<C: ConfigCore> SeqLen<C> for PresentLength {
    #[inline]
    fn read_prealloc_check<'de, T>(mut reader: impl Reader<'de>) -> ReadResult<usize> {
        let length = <BincodeLen as SeqLen<C>>::read_prealloc_check::<T>(reader.by_ref())?;
        #[allow(deprecated, reason = "no other method leaves the bytes in the reader")]
        reader.fill_exact(length)?;
        Ok(length)
    }

    #[inline]
    fn read<'de>(reader: impl Reader<'de>) -> ReadResult<usize> {
        <BincodeLen as SeqLen<C>>::read(reader)
    }

    #[inline]
    fn write(writer: impl Writer, length: usize) -> WriteResult<()> {
        <BincodeLen as SeqLen<C>>::write(writer, length)
    }

    #[inline]
    fn write_bytes_needed(length: usize) -> WriteResult<usize> {
        <BincodeLen as SeqLen<C>>::write_bytes_needed(length)
    }
}
