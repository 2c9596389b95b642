//! The memory of a guest. No address is trusted.

use crate::errors::{CallResult, Errno};

/// As `IOV_MAX` on Linux.
const MAX_LIST: u32 = 1024;

pub struct GuestMemory<'a> {
    bytes: &'a mut [u8],
    /// How many bytes the host has touched, for which the guest pays with fuel.
    pub touched: u64,
}

impl<'a> GuestMemory<'a> {
    pub fn new(bytes: &'a mut [u8]) -> GuestMemory<'a> {
        GuestMemory { bytes, touched: 0 }
    }

    pub fn size(&self) -> u64 {
        self.bytes.len() as u64
    }

    pub fn slice(&mut self, at: u32, len: u32) -> CallResult<&mut [u8]> {
        self.touched += u64::from(len);
        self.free_slice(at, len)
    }

    /// A slice that costs no fuel, because the guest has not asked the host to touch it.
    pub fn free_slice(&mut self, at: u32, len: u32) -> CallResult<&mut [u8]> {
        self.bytes.get_mut(at as usize..at as usize + len as usize).ok_or(Errno::Fault)
    }

    pub fn put(&mut self, at: u32, bytes: &[u8]) -> CallResult {
        self.slice(at, bytes.len() as u32).map(|place| place.copy_from_slice(bytes))
    }

    pub fn put_size(&mut self, at: u32, size: usize) -> CallResult {
        self.put(at, &(size as u32).to_le_bytes())
    }

    /// Writes a structure whose fields are aligned to 8 bytes.
    pub fn put_words<const N: usize>(&mut self, at: u32, words: [u64; N]) -> CallResult {
        self.put(at, words.map(u64::to_le_bytes).as_flattened())
    }

    /// The first buffer of a list that is not empty. A read or a write may stop after it.
    pub fn buffer(&mut self, list: u32, count: u32) -> CallResult<&mut [u8]> {
        let (entries, _) = self.slice(list, count.min(MAX_LIST) * 8)?.as_chunks();
        let entry = entries.iter().map(|it| u64::from_le_bytes(*it)).find(|it| it >> 32 != 0);
        let entry = entry.unwrap_or(0);
        self.slice(entry as u32, (entry >> 32) as u32)
    }

    pub fn put_string_sizes(&mut self, strings: &[String], count: u32, size: u32) -> CallResult {
        self.put_size(count, strings.len())?;
        self.put_size(size, strings.iter().map(|it| it.len() + 1).sum())
    }

    pub fn put_strings(&mut self, strings: &[String], mut list: u32, mut at: u32) -> CallResult {
        for string in strings {
            self.put_size(list, at as usize)?;
            self.put(at, &[string.as_bytes(), &[0]].concat())?;
            (list, at) = (list + 4, at + string.len() as u32 + 1);
        }
        Ok(())
    }
}
