//! The time and the memory that a child process may take: the compiler, or a worker.

use std::fs;
use std::io;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

/// How often [`ChildLimits::wait`] looks at a process. It fills a few MiB in this time.
const POLL: Duration = Duration::from_millis(10);

/// Limits in addition to those that the compiler and the workers always have.
#[derive(Clone, Copy, Default)]
pub struct ChildLimits {
    /// When the process is stopped.
    pub until: Option<Instant>,
    /// Its heap and its stacks, in bytes.
    pub memory: Option<u64>,
}

impl ChildLimits {
    pub fn is_out_of_time(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() >= until)
    }

    /// Makes each allocation fail that would exceed the limit.
    #[cfg(target_os = "linux")]
    pub fn limit_allocations(&self, child: &Child) -> io::Result<()> {
        use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

        volunteer_for_oom_killer(child);
        let Some(memory) = self.memory else { return Ok(()) };
        let limit = Some(memory.min(getrlimit(Resource::Data).maximum.unwrap_or(u64::MAX)));
        let limit = Rlimit { current: limit, maximum: limit };
        prlimit(Some(Pid::from_child(child)), Resource::Data, limit)?;
        Ok(())
    }

    /// Does nothing: workers run only on Linux.
    #[cfg(not(target_os = "linux"))]
    pub fn limit_allocations(&self, _: &Child) -> io::Result<()> {
        Ok(())
    }

    /// Waits for a process, or kills it at a limit and returns `None`. Only the memory that it has
    /// touched counts, because the compiler reserves much more than it uses.
    pub fn wait(&self, mut child: Child) -> io::Result<Option<ExitStatus>> {
        volunteer_for_oom_killer(&child);
        while (self.until.is_some() || self.memory.is_some()) && child.try_wait()?.is_none() {
            let is_too_large = self.memory.is_some() && touched_memory(&child) > self.memory;
            if is_too_large || self.is_out_of_time() {
                child.kill()?;
                return child.wait().map(|_| None);
            }
            std::thread::sleep(POLL);
        }
        child.wait().map(Some)
    }
}

/// If the machine runs out of memory all the same, the kernel then spares the grader.
fn volunteer_for_oom_killer(child: &Child) {
    let _ = fs::write(format!("/proc/{}/oom_score_adj", child.id()), "1000");
}

/// In bytes, without the pages of files, which the kernel can drop.
fn touched_memory(child: &Child) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).ok()?;
    let kib = status.split_once("RssAnon:")?.1.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? << 10)
}
