//! Mapped files. Each is a copy in ordinary memory, which `sim-posix` keeps equal to its file.

use super::Process;
use super::errors::{Answer, CallError, from_linux};
use super::files::{MappedFiles, ProcessFiles};
use super::objects::Object;
use crate::os::{MappingSpace, SystemCall};
use sim_posix::{Errno, GuestMemory};
use std::sync::atomic::Ordering::Relaxed;

/// At least the size of a page.
const ALIGNMENT: usize = 64 << 10;

impl ProcessFiles {
    pub(super) fn write_mappings_back(&mut self) {
        if let Some(mapped) = &mut self.mapped {
            self.open.write_back(&mut GuestMemory::new(mapped.space.bytes()));
        }
    }

    pub(super) fn refresh_mappings(&mut self) {
        if let Some(mapped) = &mut self.mapped {
            // Each mapping holds its whole part of the file.
            _ = self.open.refresh_mappings(&mut GuestMemory::new(mapped.space.bytes()));
        }
    }

    pub(super) fn prepare_sync(&mut self, name: &str) -> Result<(), Errno> {
        let Some(mapped) = &mut self.mapped else { return Ok(()) };
        self.open.prepare_sync(&mut GuestMemory::new(mapped.space.bytes()), name)
    }

    fn map(&mut self, file: u32, call: &SystemCall) -> Answer {
        if call.int(3) & libc::MAP_FIXED != 0 {
            return Err(CallError::unsupported("maps a file at a fixed address"));
        } else if self.mapped.is_none() {
            self.mapped = Some(MappedFiles { space: MappingSpace::reserve()?, used: 0 });
        }
        let MappedFiles { space, used } = self.mapped.as_mut().expect("it was just set");
        let start = *used;
        let len = call.size(1);
        if len > space.addresses().len().saturating_sub(start) {
            return Err(CallError::unsupported("maps more than 4 GiB of files in one boot"));
        }
        *used = (start + len).next_multiple_of(ALIGNMENT);
        let part = call.size(5) as u64..(call.size(5) + len) as u64;
        let writes = call.int(2) & libc::PROT_WRITE != 0 && call.int(3) & libc::MAP_SHARED != 0;
        let memory = &mut GuestMemory::new(space.bytes());
        self.open.map(memory, file, part, (start as u32, len as u32), writes)?;
        Ok(space.addresses().start + start)
    }

    fn offset_of(&self, address: usize) -> Option<u32> {
        let addresses = self.mapped.as_ref()?.space.addresses();
        addresses.contains(&address).then(|| (address - addresses.start) as u32)
    }
}

impl Process {
    /// Call this before others can notice anything.
    pub(super) async fn write_mappings_back(&self) {
        if self.has_mappings.load(Relaxed) {
            drop(self.files().await);
        }
    }

    pub(super) async fn mapping_call(&self, call: &SystemCall) -> Answer {
        if call.number == libc::SYS_mmap {
            let Some(description) = self.description(call.int(4))? else {
                let writes =
                    call.int(2) & libc::PROT_WRITE != 0 && call.int(3) & libc::MAP_SHARED != 0;
                self.check_real_file(call.int(4), !writes)?;
                return from_linux(call.on_real_machine());
            };
            let Object::File(file) = description.object else { return Err(libc::ENODEV.into()) };
            self.has_mappings.store(true, Relaxed);
            return self.files().await.all.map(file, call);
        }
        let mut files = self.files().await;
        let Some(offset) = files.all.offset_of(call.size(0)) else { return Ok(0) };
        match (call.number, files.name_to_sync(offset)) {
            (libc::SYS_munmap, _) => _ = files.unmap(offset),
            (libc::SYS_msync, Ok(name)) if call.int(2) & libc::MS_SYNC != 0 => {
                return self.sync(files, name).await;
            }
            (libc::SYS_mprotect, _) if call.int(2) & libc::PROT_WRITE != 0 => {
                return Err(CallError::unsupported("makes a mapped file writable"));
            }
            _ => {}
        }
        Ok(0)
    }
}
