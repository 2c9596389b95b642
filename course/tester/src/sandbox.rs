//! Confines the process of a worker before it runs submitted code.
//!
//! The compiler already keeps a submission away from the operating system. This is the second line
//! of defence. It needs no privileges, and it also holds for the user root.

/// The address space of a worker, in bytes.
pub const MEMORY_LIMIT: u64 = 2 << 30;

/// Limits the resources and the system calls of this process and of its future threads.
#[cfg(target_os = "linux")]
pub fn confine(cpu_seconds: u64) -> Result<(), Box<dyn std::error::Error>> {
    use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};

    set_parent_process_death_signal(Some(Signal::KILL))?;
    // At the soft limit the kernel sends SIGXCPU, which tells the grader why the worker has ended.
    let cpu = Rlimit { current: Some(cpu_seconds), maximum: Some(cpu_seconds + 1) };
    setrlimit(Resource::Cpu, cpu)?;
    // The limit on processes is missing: it counts all threads of the user, and does not apply to
    // root. The filter refuses new processes instead.
    let limits = [
        (Resource::As, MEMORY_LIMIT),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Nofile, 3),
    ];
    for (resource, limit) in limits {
        // Only root could raise a lower limit that the grader has inherited.
        let limit = limit.min(rustix::process::getrlimit(resource).maximum.unwrap_or(limit));
        setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) })?;
    }
    Ok(seccompiler::apply_filter(&filter()?)?)
}

/// Fails: the grader runs no submission without its sandbox.
#[cfg(not(target_os = "linux"))]
pub fn confine(_: u64) -> Result<(), Box<dyn std::error::Error>> {
    Err("it needs Linux".into())
}

/// Allows memory, threads and the three standard streams.
#[cfg(target_os = "linux")]
fn filter() -> Result<seccompiler::BpfProgram, seccompiler::BackendError> {
    use seccompiler::SeccompCmpOp::{Eq, Le, MaskedEq};
    use seccompiler::{
        SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
    };

    let always = [
        libc::SYS_brk,
        libc::SYS_clock_gettime,
        libc::SYS_exit,
        libc::SYS_exit_group,
        libc::SYS_futex,
        libc::SYS_getpid,
        libc::SYS_getrandom,
        libc::SYS_gettid,
        libc::SYS_madvise,
        libc::SYS_mprotect,
        libc::SYS_mremap,
        libc::SYS_munmap,
        libc::SYS_rseq,
        libc::SYS_rt_sigaction,
        libc::SYS_rt_sigprocmask,
        libc::SYS_rt_sigreturn,
        libc::SYS_sched_getaffinity,
        libc::SYS_sched_yield,
        libc::SYS_set_robust_list,
        libc::SYS_sigaltstack,
    ];
    let (thread, anonymous) = (libc::CLONE_THREAD as u64, libc::MAP_ANONYMOUS as u64);
    // The call, the position of an argument, and the condition on it. The worker may have inherited
    // other open files than the standard streams.
    let conditional = [
        (libc::SYS_read, 0, Eq, 0),
        (libc::SYS_write, 0, Le, 2),
        (libc::SYS_mmap, 3, MaskedEq(anonymous), anonymous),
        // Each run needs a new thread.
        (libc::SYS_clone, 0, MaskedEq(thread), thread),
        // `abort` signals the own process.
        (libc::SYS_tgkill, 0, Eq, u64::from(std::process::id())),
    ];
    let mut rules = std::collections::BTreeMap::from(always.map(|call| (call, Vec::new())));
    for (call, argument, comparison, value) in conditional {
        let condition =
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value)?;
        rules.insert(call, vec![SeccompRule::new(vec![condition])?]);
    }
    // With this error, the C library falls back from `clone3` to `clone`. A filter cannot read the
    // flags of `clone3`.
    let refuse = SeccompAction::Errno(libc::ENOSYS as u32);
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(rules, refuse, SeccompAction::Allow, architecture)?.try_into()
}
