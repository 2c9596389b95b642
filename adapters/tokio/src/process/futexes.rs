//! Futexes, on which all locks, channels and condition variables wait.

use super::Process;
use super::calls::duration_at;
use super::errors::{Answer, CallError};
use crate::os::{Address, CallOrigin, SystemCall};
use futures::FutureExt;
use futures::channel::oneshot;
use labrpc::lock;
use libc::{FUTEX_CLOCK_REALTIME, FUTEX_CMD_MASK, FUTEX_PRIVATE_FLAG};
use libc::{FUTEX_WAIT, FUTEX_WAIT_BITSET, FUTEX_WAKE, FUTEX_WAKE_BITSET};
use sim_triage::worker_process::is_copy_of_process;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;

/// Where a `pthread_mutex_t` has the number of its owner, and the lock of a `FILE` its `pthread_t`.
const OWNER_OFFSET: usize = 8;
/// A real thread holds a lock for at most this long.
const REAL_HOLD: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 500_000_000 };

#[derive(Default)]
pub(super) struct Futexes(Mutex<FutexState>);

#[derive(Default)]
struct FutexState {
    waiters: BTreeMap<Address, VecDeque<oneshot::Sender<()>>>,
    /// Both numbers of each thread of the run.
    owners: BTreeSet<u32>,
    /// The locks that no real thread has released in time.
    own_locks: BTreeSet<Address>,
}

impl Futexes {
    pub(super) fn add_owner(&self, ids: [u32; 2]) {
        lock(&self.0).owners.extend(ids);
    }

    /// Returns how many threads it has woken.
    fn wake(&self, word: Address, most: usize) -> usize {
        let waiters = &mut lock(&self.0).waiters;
        let Some(queue) = waiters.get_mut(&word) else { return 0 };
        let oldest = std::iter::from_fn(|| queue.pop_front());
        let woken = oldest.filter_map(|it| it.send(()).ok()).take(most).count();
        if queue.is_empty() {
            waiters.remove(&word);
        }
        woken
    }

    /// Waits on the real machine if a real thread may hold this lock. The run does not see that,
    /// because it depends on the timing of other threads.
    fn wait_for_real_thread(&self, call: &SystemCall) -> Option<Answer> {
        let word = call.address(0);
        let is_lock_of_library =
            call.origin == CallOrigin::Library && call.int(1) & FUTEX_CMD_MASK == FUTEX_WAIT;
        // The library has locks of its own, such as that of a heap.
        let may_be_real = match is_lock_of_library {
            true => !lock(&self.0).owners.contains(&word.plus(OWNER_OFFSET).read().ok()?),
            false => is_shared(word),
        };
        if !may_be_real || lock(&self.0).own_locks.contains(&word) {
            return None;
        }
        let timeout = std::ptr::from_ref(&REAL_HOLD) as usize;
        let wait = call.with(1, (FUTEX_WAIT | FUTEX_PRIVATE_FLAG) as usize).with(3, timeout);
        if wait.on_real_machine() != -libc::ETIMEDOUT as isize {
            return Some(Ok(0));
        }
        lock(&self.0).own_locks.insert(word);
        None
    }
}

/// Whether other tests may use this word.
fn is_shared(word: Address) -> bool {
    word.is_static() && !is_copy_of_process()
}

impl Process {
    pub(super) async fn futex(&self, call: &SystemCall) -> Answer {
        let futexes = &self.machine.cluster.futexes;
        let word = call.address(0);
        let timeout = || duration_at(call.address(3));
        let deadline = match call.int(1) & FUTEX_CMD_MASK {
            FUTEX_WAKE | FUTEX_WAKE_BITSET => {
                if call.origin == CallOrigin::Library || is_shared(word) {
                    call.on_real_machine();
                }
                let woken = futexes.wake(word, call.int(2) as usize);
                if woken > 0 {
                    self.take_turns(1).await;
                }
                return Ok(woken);
            }
            FUTEX_WAIT => self.deadline_after(timeout()),
            FUTEX_WAIT_BITSET => {
                self.deadline_at(timeout(), call.int(1) & FUTEX_CLOCK_REALTIME != 0)
            }
            other => return Err(CallError::Unsupported(format!("uses the futex command {other}"))),
        };
        if let Some(answer) = futexes.wait_for_real_thread(call) {
            return answer;
        }
        self.take_turns(1).await;
        if word.read::<u32>()? != call.int(2) as u32 {
            return Err(libc::EAGAIN.into());
        }
        let (waiter, mut woken) = oneshot::channel();
        {
            let waiters = &mut lock(&futexes.0).waiters;
            let queue = waiters.entry(word).or_default();
            queue.retain(|it| !it.is_canceled());
            queue.push_back(waiter);
        }
        let outcome = self.wait_until(deadline, |context| woken.poll_unpin(context)).await;
        outcome.map(|_| 0).ok_or(libc::ETIMEDOUT.into())
    }
}
