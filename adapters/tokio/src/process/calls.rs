//! The table of system calls, and those that concern only the process itself.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::Process;
use super::errors::{Answer, CallError, from_linux};
use crate::os::{Address, SignalHandler, SystemCall};
use labrpc::{NodeId, Time, lock};
use libc::*;
use sim_streams::{Ipv4Addr, host_name};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const MEMORY_BYTES: u64 = 4 << 30;
/// A thread that yields is waiting for something, so that counts as this many calls.
const CALLS_OF_YIELD: u32 = 50;

// tidy: allow(pure): libraries register a handler only once in the real process.
static SIGTERM_HANDLER: Mutex<Option<SignalHandler>> = Mutex::new(None);

pub(crate) fn sigterm_handler() -> Option<SignalHandler> {
    *lock(&SIGTERM_HANDLER)
}

pub(super) fn refusal(call: &SystemCall) -> CallError {
    let name = syscalls::Sysno::new(call.number as usize);
    let name = name.map_or(call.number.to_string(), |it| format!("`{it}`"));
    CallError::Unsupported(format!("makes the system call {name}, which is not simulated"))
}

/// `None` if the pointer is null.
pub(super) fn duration_at(address: Address) -> Option<Duration> {
    let timespec { tv_sec, tv_nsec } = address.read().ok()?;
    Some(Duration::from_secs(tv_sec.max(0) as u64) + Duration::from_nanos(tv_nsec as u64))
}

impl Process {
    pub(super) async fn system_call(self: &Arc<Self>, call: SystemCall) -> Answer {
        match call.number {
            SYS_futex => self.futex(&call).await,
            SYS_epoll_pwait | SYS_epoll_pwait2 => self.epoll_wait(&call).await,
            SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_recvfrom | SYS_recvmsg
            | SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_sendto | SYS_sendmsg => {
                self.transfer(&call).await
            }
            // The future of any other call would make that of each call larger.
            _ => Box::pin(self.rare_call(call)).await,
        }
    }

    async fn rare_call(self: &Arc<Self>, call: SystemCall) -> Answer {
        match call.number {
            SYS_newfstatat | SYS_statx if call.address(1).text().is_ok_and(|it| !it.is_empty()) => {
                self.path_call(&call).await
            }
            SYS_utimensat if !call.address(1).is_null() => self.path_call(&call).await,
            SYS_openat | SYS_mkdirat | SYS_unlinkat | SYS_renameat | SYS_renameat2
            | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat | SYS_fchmodat | SYS_statfs
            | SYS_chdir => self.path_call(&call).await,
            SYS_close | SYS_dup | SYS_fcntl | SYS_ioctl | SYS_fstat | SYS_newfstatat
            | SYS_statx | SYS_lseek | SYS_fsync | SYS_fdatasync | SYS_ftruncate | SYS_fallocate
            | SYS_flock | SYS_getdents64 | SYS_fchmod | SYS_fchown | SYS_utimensat
            | SYS_fstatfs | SYS_fadvise64 | SYS_sync_file_range | SYS_bind | SYS_listen
            | SYS_accept | SYS_accept4 | SYS_connect | SYS_getsockname | SYS_getpeername
            | SYS_setsockopt | SYS_getsockopt | SYS_shutdown => self.descriptor_call(&call).await,
            SYS_mmap | SYS_munmap | SYS_msync | SYS_madvise | SYS_mprotect => {
                self.mapping_call(&call).await
            }
            SYS_socket => self.socket(call.int(0), call.int(1)),
            SYS_socketpair => self.socket_pair(call.int(1), call.address(3)),
            SYS_pipe2 => self.pipe(call.address(0), call.int(1)),
            SYS_eventfd2 => self.counter(call.int(0) as u32, call.int(1)),
            SYS_epoll_create1 => Ok(self.epoll_create()),
            SYS_epoll_ctl => self.epoll_control(&call),
            SYS_ppoll => self.poll(&call).await,
            SYS_nanosleep => self.sleep(self.deadline_after(duration_at(call.address(0)))).await,
            SYS_clock_nanosleep if call.int(1) & TIMER_ABSTIME == 0 => {
                self.sleep(self.deadline_after(duration_at(call.address(2)))).await
            }
            SYS_clock_nanosleep => {
                let is_wall = call.int(0) == CLOCK_REALTIME;
                self.sleep(self.deadline_at(duration_at(call.address(2)), is_wall)).await
            }
            SYS_sched_yield => {
                self.take_turns(CALLS_OF_YIELD).await;
                Ok(0)
            }
            _ => self.instant_call(&call),
        }
    }

    /// These never let another thread run, because their callers may hold a lock of the library.
    fn instant_call(&self, call: &SystemCall) -> Answer {
        let [first, second, third] = [0, 1, 2].map(|it| call.address(it));
        match call.number {
            SYS_getrandom => return Ok(self.fill_with_entropy(first.buffer(call.size(1))?)),
            SYS_getpid | SYS_gettid => return Ok(self.id as usize),
            SYS_getppid | SYS_getuid | SYS_geteuid | SYS_getgid | SYS_getegid => return Ok(1),
            SYS_umask => return Ok(0o022),
            SYS_getcwd => return self.working_directory(first.buffer(call.size(1))?),
            SYS_sched_getaffinity => {
                let mask = third.buffer(call.size(1))?;
                mask.fill(0);
                // With more than one processor, libraries would spin while they wait for a thread.
                *mask.first_mut().ok_or(EINVAL)? = 1;
                return Ok(mask.len());
            }
            SYS_uname => first.fill(|it: &mut utsname| {
                let name = self.machine.name().to_lowercase();
                let fields = [&mut it.sysname, &mut it.release, &mut it.nodename];
                for (field, text) in fields.into_iter().zip(["Linux", "6.1.0", &name]) {
                    field.iter_mut().zip(text.bytes()).for_each(|(to, from)| *to = from as c_char);
                }
            })?,
            SYS_sysinfo => first.fill(|it: &mut sysinfo| {
                it.totalram = MEMORY_BYTES;
                it.freeram = MEMORY_BYTES;
                it.mem_unit = 1;
            })?,
            // Computing takes no time.
            SYS_getrusage => second.fill(|_: &mut rusage| {})?,
            // The descriptors of the real process are few, so only its limits matter.
            SYS_prlimit64 => return from_linux(call.with(0, 0).with(2, 0).on_real_machine()),
            SYS_rt_sigaction => {
                _ = third.write([0_usize; 4]);
                if call.int(0) == SIGTERM && !second.is_null() {
                    *lock(&SIGTERM_HANDLER) = SignalHandler::of(second);
                }
            }
            SYS_rt_sigprocmask => _ = third.write(0_u64),
            // All threads have the signal stack of the real one.
            SYS_sigaltstack => _ = second.fill(|_: &mut stack_t| {}),
            SYS_prctl if [PR_SET_NAME, PR_SET_VMA].contains(&call.int(0)) => {}
            SYS_sched_setaffinity | SYS_setpriority | SYS_mlock | SYS_munlock => {}
            // As on an old kernel. Their callers then read and write.
            SYS_copy_file_range | SYS_sendfile | SYS_splice => return Err(ENOSYS.into()),
            SYS_clone => return Err(CallError::unsupported("starts a process")),
            _ => return Err(refusal(call)),
        }
        Ok(0)
    }

    pub(super) fn fill_with_entropy(&self, into: &mut [u8]) -> usize {
        let entropy = &mut *lock(&self.entropy);
        for part in into.chunks_mut(8) {
            part.copy_from_slice(&entropy.below(u64::MAX).to_le_bytes()[..part.len()]);
        }
        into.len()
    }

    /// The time on the node's clock at which a clock of the process shows this time.
    pub(super) fn deadline_at(&self, time: Option<Duration>, is_wall: bool) -> Time {
        let offset = if is_wall { self.clocks.wall_offset.load(Relaxed) } else { 0 };
        let shown = self.clocks.monotonic.load(Relaxed).saturating_add_signed(offset);
        self.deadline_after(time.map(|it| it.saturating_sub(Duration::from_nanos(shown))))
    }

    async fn sleep(&self, deadline: Time) -> Answer {
        self.take_turns(CALLS_OF_YIELD).await;
        self.machine.env.sleep_until(deadline).await;
        Ok(0)
    }

    /// The bits of the address. An error has the number that `getaddrinfo` gives it, negated.
    pub(super) fn resolve(&self, name: &str) -> Answer {
        let machine = &self.machine;
        let is = |known: &str| name.trim_end_matches('.').eq_ignore_ascii_case(known);
        let mut servers = (1..=machine.cluster.servers).map(NodeId);
        let own = is(&machine.name()).then(|| machine.env.id());
        let ip = match servers.find(|it| is(&host_name(*it))).or(own) {
            Some(node) => machine.streams.look_up(node).ok_or_else(|| {
                lock(&machine.cluster.counts).add_fault("failed lookup");
                -EAI_AGAIN
            })?,
            None if is("localhost") => Ipv4Addr::LOCALHOST,
            None => return Err((-EAI_NONAME).into()),
        };
        Ok(ip.to_bits() as usize)
    }
}
