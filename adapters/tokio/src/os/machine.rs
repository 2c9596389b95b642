//! The registers that differ between processors.

pub(super) use processor::*;

/// What the kernel has saved for a signal handler.
pub(super) struct Registers {
    pub(super) instruction: usize,
    pub(super) stack: usize,
    /// The number and the arguments, if the signal is that of a system call.
    pub(super) call: (libc::c_long, [usize; 6]),
}

#[cfg(target_arch = "x86_64")]
mod processor {
    use super::Registers;
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RIP, REG_RSI, REG_RSP};
    use std::arch::asm;

    pub(in crate::os) fn can_switch_thread_locals() -> bool {
        const HWCAP2_FSGSBASE: u64 = 2;
        // SAFETY: the call has no preconditions.
        unsafe { libc::getauxval(libc::AT_HWCAP2) & HWCAP2_FSGSBASE != 0 }
    }

    /// The address through which code finds its thread-locals.
    #[inline(always)]
    pub(in crate::os) fn thread_pointer() -> usize {
        let address;
        // SAFETY: the word at this address holds the address.
        unsafe { asm!("mov {}, fs:0", out(reg) address, options(nostack)) };
        address
    }

    /// # Safety
    /// No real thread uses these thread-locals, and the calling function uses none.
    #[inline(always)]
    pub(in crate::os) unsafe fn set_thread_pointer(address: usize) {
        // SAFETY: the caller vouches for it.
        unsafe { asm!("wrfsbase {}", in(reg) address, options(nostack)) };
    }

    pub(in crate::os) fn registers(saved: &libc::mcontext_t) -> Registers {
        let get = |name| saved.gregs[name as usize] as usize;
        let arguments = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(get);
        let call = (get(REG_RAX) as libc::c_long, arguments);
        Registers { instruction: get(REG_RIP), stack: get(REG_RSP), call }
    }

    pub(in crate::os) fn set_result(saved: &mut libc::mcontext_t, result: isize) {
        saved.gregs[REG_RAX as usize] = result as i64;
    }

    /// Chooses whether this thread gets `SIGSEGV` when it reads the counter of the processor.
    pub(in crate::os) fn trap_counter(traps: bool) {
        let mode = if traps { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
        let arguments = [libc::PR_SET_TSC as usize, mode as usize];
        crate::os::SystemCall::new(libc::SYS_prctl, arguments).on_real_machine();
    }

    /// Completes the instruction if it reads that counter. Without a value, it gets the real one.
    ///
    /// # Safety
    /// The signal is that of a privileged instruction.
    pub(in crate::os) unsafe fn read_counter(
        saved: &mut libc::mcontext_t,
        value: impl FnOnce() -> Option<u64>,
    ) -> bool {
        let start = registers(saved).instruction as *const u8;
        // SAFETY: the processor has read these bytes.
        let len = match unsafe { start.cast::<[u8; 2]>().read() } {
            [0x0f, 0x31] => 2,
            // SAFETY: the same.
            [0x0f, 0x01] if unsafe { start.add(2).read() } == 0xf9 => {
                saved.gregs[libc::REG_RCX as usize] = 0;
                3
            }
            _ => return false,
        };
        let value = value().unwrap_or_else(|| {
            trap_counter(false);
            // SAFETY: the instruction has no preconditions.
            let real = unsafe { std::arch::x86_64::_rdtsc() };
            trap_counter(true);
            real
        });
        saved.gregs[REG_RAX as usize] = (value as u32).into();
        saved.gregs[REG_RDX as usize] = (value >> 32) as i64;
        saved.gregs[REG_RIP as usize] += len;
        true
    }
}

#[cfg(target_arch = "aarch64")]
mod processor {
    use super::Registers;
    use std::arch::asm;

    pub(in crate::os) fn can_switch_thread_locals() -> bool {
        true
    }

    #[inline(always)]
    pub(in crate::os) fn thread_pointer() -> usize {
        let address;
        // SAFETY: any code may read this register.
        unsafe { asm!("mrs {}, tpidr_el0", out(reg) address, options(nostack)) };
        address
    }

    /// # Safety
    /// As above.
    #[inline(always)]
    pub(in crate::os) unsafe fn set_thread_pointer(address: usize) {
        // SAFETY: the caller vouches for it.
        unsafe { asm!("msr tpidr_el0, {}", in(reg) address, options(nostack)) };
    }

    pub(in crate::os) fn registers(saved: &libc::mcontext_t) -> Registers {
        let call = (saved.regs[8] as libc::c_long, std::array::from_fn(|it| saved.regs[it] as _));
        Registers { instruction: saved.pc as usize, stack: saved.sp as usize, call }
    }

    pub(in crate::os) fn set_result(saved: &mut libc::mcontext_t, result: isize) {
        saved.regs[0] = result as u64;
    }

    /// Linux cannot hide the counter of this processor.
    pub(in crate::os) fn trap_counter(_: bool) {}

    /// # Safety
    /// As above.
    pub(in crate::os) unsafe fn read_counter(
        _: &mut libc::mcontext_t,
        _: impl FnOnce() -> Option<u64>,
    ) -> bool {
        false
    }
}
