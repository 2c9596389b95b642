//! A system call, and the memory that its arguments point to.
//!
//! The methods here trust those pointers as far as the guest's own `unsafe` call has vouched for
//! them. They are sound only if the host uses each as the manual of that call describes it, and
//! only until it answers.

use super::RealFunction;
use libc::{c_int, c_long};
use std::ffi::CStr;
use std::ops::Range;

/// The addresses of the mapped files of one process.
const MAPPING_BYTES: usize = u32::MAX as usize;

#[derive(Clone, Copy)]
pub(crate) struct SystemCall {
    pub(crate) number: c_long,
    pub(super) arguments: [usize; 6],
    pub(crate) origin: CallOrigin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallOrigin {
    Program,
    /// The C library, which also has locks that it shares with real threads.
    Library,
}

/// The C library's function `syscall`. The filter lets only its calls through.
pub(super) fn gate() -> usize {
    static GATE: RealFunction = RealFunction::new();
    GATE.get("syscall\0")
}

pub(crate) fn close_real(descriptor: c_int) {
    SystemCall::new(libc::SYS_close, [descriptor as usize]).on_real_machine();
}

impl SystemCall {
    #[inline]
    pub(super) fn new<const N: usize>(number: c_long, given: [usize; N]) -> SystemCall {
        let mut arguments = [0; 6];
        arguments[..N].copy_from_slice(&given);
        SystemCall { number, arguments, origin: CallOrigin::Program }
    }

    pub(crate) fn int(&self, nth: usize) -> c_int {
        self.arguments[nth] as c_int
    }

    pub(crate) fn size(&self, nth: usize) -> usize {
        self.arguments[nth]
    }

    pub(crate) fn address(&self, nth: usize) -> Address {
        Address(self.arguments[nth])
    }

    /// The same call with another value for an argument.
    pub(crate) fn with(mut self, nth: usize, value: usize) -> SystemCall {
        self.arguments[nth] = value;
        self
    }

    /// x86-64 also has the older forms of many calls, which this replaces.
    pub(crate) fn in_current_form(self) -> SystemCall {
        #[cfg(target_arch = "x86_64")]
        #[allow(non_upper_case_globals, reason = "the names of the calls are those of C")]
        {
            use libc::*;
            const HERE: usize = AT_FDCWD as usize;
            let [a, b, c, d, ..] = self.arguments;
            let (number, arguments) = match self.number {
                SYS_open => (SYS_openat, [HERE, a, b, c]),
                SYS_stat | SYS_lstat => (SYS_newfstatat, [HERE, a, b, 0]),
                SYS_access => (SYS_faccessat, [HERE, a, b, 0]),
                SYS_mkdir => (SYS_mkdirat, [HERE, a, b, 0]),
                SYS_unlink => (SYS_unlinkat, [HERE, a, 0, 0]),
                SYS_rmdir => (SYS_unlinkat, [HERE, a, AT_REMOVEDIR as usize, 0]),
                SYS_rename => (SYS_renameat, [HERE, a, HERE, b]),
                SYS_readlink => (SYS_readlinkat, [HERE, a, b, c]),
                SYS_chmod => (SYS_fchmodat, [HERE, a, b, 0]),
                SYS_pipe => (SYS_pipe2, [a, 0, 0, 0]),
                SYS_eventfd => (SYS_eventfd2, [a, 0, 0, 0]),
                SYS_epoll_create => (SYS_epoll_create1, [0; 4]),
                SYS_epoll_wait => (SYS_epoll_pwait, [a, b, c, d]),
                _ => return self,
            };
            SystemCall::new(number, arguments)
        }
        #[cfg(not(target_arch = "x86_64"))]
        self
    }

    /// Lets Linux answer. An error is a negative number.
    pub(crate) fn on_real_machine(&self) -> isize {
        type Gate = unsafe extern "C" fn(c_long, ...) -> c_long;
        let [a, b, c, d, e, f] = self.arguments;
        // SAFETY: the maker of the call vouches for its arguments.
        unsafe {
            match std::mem::transmute::<usize, Gate>(gate())(self.number, a, b, c, d, e, f) {
                -1 => -(*libc::__errno_location() as isize),
                result => result as isize,
            }
        }
    }
}

/// A pointer of a guest. Each method fails with `EFAULT` if it is null.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address(usize);

impl Address {
    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn plus(self, bytes: usize) -> Address {
        Address(self.0 + bytes)
    }

    /// A pointer within a structure of the guest.
    pub(crate) fn of<T>(pointer: *const T) -> Address {
        Address(pointer as usize)
    }

    fn pointer<T>(self) -> Result<*mut T, c_int> {
        if self.is_null() { Err(libc::EFAULT) } else { Ok(self.0 as *mut T) }
    }

    pub(crate) fn bytes<'a>(self, len: usize) -> Result<&'a [u8], c_int> {
        // SAFETY: see the head of this file.
        Ok(if len == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.pointer()?, len) } })
    }

    pub(crate) fn buffer<'a>(self, len: usize) -> Result<&'a mut [u8], c_int> {
        if len == 0 {
            return Ok(&mut []);
        }
        // SAFETY: see the head of this file.
        Ok(unsafe { std::slice::from_raw_parts_mut(self.pointer()?, len) })
    }

    pub(crate) fn text<'a>(self) -> Result<&'a [u8], c_int> {
        // SAFETY: see the head of this file.
        Ok(unsafe { CStr::from_ptr(self.pointer()?) }.to_bytes())
    }

    /// Here and below, `T` is a number or a structure of C.
    pub(crate) fn read<T: Copy>(self) -> Result<T, c_int> {
        // SAFETY: see the head of this file.
        Ok(unsafe { self.pointer::<T>()?.read_unaligned() })
    }

    pub(crate) fn write<T: Copy>(self, value: T) -> Result<(), c_int> {
        // SAFETY: see the head of this file.
        unsafe { self.pointer::<T>()?.write_unaligned(value) };
        Ok(())
    }

    /// Writes a structure whose other fields are zero.
    pub(crate) fn fill<T: Copy>(self, set: impl FnOnce(&mut T)) -> Result<(), c_int> {
        // SAFETY: zeros are valid for a structure of C.
        let mut value = unsafe { std::mem::zeroed() };
        set(&mut value);
        self.write(value)
    }

    /// The buffers of a list of `iovec`s.
    pub(crate) fn buffers(self, count: usize) -> Result<Vec<(Address, usize)>, c_int> {
        let nth = |nth| self.plus(nth * size_of::<libc::iovec>()).read::<[usize; 2]>();
        (0..count).map(|it| nth(it).map(|[start, len]| (Address(start), len))).collect()
    }
}

/// The mapping spaces are within these addresses, which Linux hands out last.
pub(super) const MAPPING_SPACES: Range<usize> = 1 << 44..1 << 45;

/// Zeros that take no memory until a file is mapped there. They stay until the real process ends.
pub(crate) struct MappingSpace(usize);

impl MappingSpace {
    pub(crate) fn reserve() -> Result<MappingSpace, c_int> {
        let access = (libc::PROT_READ | libc::PROT_WRITE) as usize;
        let kind = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE) as usize;
        let kind = kind | libc::MAP_FIXED_NOREPLACE as usize;
        let map = |at| SystemCall::new(libc::SYS_mmap, [at, MAPPING_BYTES, access, kind]);
        let mut starts = MAPPING_SPACES.step_by(MAPPING_BYTES + 1);
        let start = starts.find(|at| map(*at).on_real_machine() == *at as isize);
        start.map(MappingSpace).ok_or(libc::ENOMEM)
    }

    pub(crate) fn addresses(&self) -> Range<usize> {
        self.0..self.0 + MAPPING_BYTES
    }

    pub(crate) fn bytes(&mut self) -> &mut [u8] {
        // SAFETY: the memory is never unmapped, and no guest runs while the host has this slice.
        unsafe { std::slice::from_raw_parts_mut(self.0 as *mut u8, MAPPING_BYTES) }
    }
}
