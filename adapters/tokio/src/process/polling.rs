//! Waits for descriptors: `epoll`, `poll`, and the calls that block.

use super::Process;
use super::calls::duration_at;
use super::errors::{Answer, CallError};
use super::objects::{Description, Epoll, Interest, Object};
use crate::os::SystemCall;
use labrpc::{Time, lock};
use libc::{EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLONESHOT, EPOLLOUT, c_int, epoll_event};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::Duration;

/// These are reported whether or not they are wanted.
const FAILURES: c_int = EPOLLERR | EPOLLHUP;

impl Process {
    /// The bits of `epoll`, which are also those of `poll`. The watchers learn of the next change.
    pub(super) fn readiness(&self, description: &Description) -> c_int {
        match &description.object {
            Object::Socket(socket) => self.socket_readiness(socket, &description.waker),
            Object::Pipe(end) => end.readiness(),
            Object::Counter(count) => EPOLLOUT | (EPOLLIN * c_int::from(count.load(Relaxed) > 0)),
            Object::Epoll(epoll) => EPOLLIN * c_int::from(!lock(&epoll.changed.queue).is_empty()),
            Object::File(_) | Object::Device(_) => EPOLLIN | EPOLLOUT,
            // A read tells whether there is something.
            Object::RealSocket(_) => EPOLLIN,
        }
    }

    /// Repeats an attempt while it fails with `EAGAIN`, until the deadline if there is one.
    pub(super) async fn when_ready<T>(
        &self,
        description: &Description,
        deadline: Option<Time>,
        mut attempt: impl FnMut() -> Answer<T>,
    ) -> Answer<T> {
        let poll = |context: &mut Context<'_>| match attempt() {
            Err(CallError::Errno(libc::EAGAIN)) => {
                // The attempt has taken the place of the watchers.
                self.readiness(description);
                match deadline {
                    Some(_) => description.watchers.add(context),
                    None => return Poll::Ready(Err(libc::EAGAIN.into())),
                }
                Poll::Pending
            }
            result => Poll::Ready(result),
        };
        let result = self.wait_until(deadline.unwrap_or(Time::NEVER), poll).await;
        result.unwrap_or(Err(libc::EAGAIN.into()))
    }

    /// A call here may take less than it could. A caller that waits for edges would then wait for
    /// the rest, so this gives it another edge.
    pub(super) fn repeat_edge(&self, description: &Description, event: c_int) {
        if self.readiness(description) & event != 0 {
            description.waker.wake_by_ref();
        }
    }

    pub(super) fn epoll_create(self: &Arc<Self>) -> usize {
        self.open(Object::Epoll(Arc::default()), libc::O_RDWR)
    }

    fn epoll(&self, descriptor: c_int) -> Answer<Arc<Epoll>> {
        match &self.description(descriptor)?.ok_or_else(waits_for_real)?.object {
            Object::Epoll(epoll) => Ok(epoll.clone()),
            _ => Err(libc::EINVAL.into()),
        }
    }

    pub(super) fn epoll_control(&self, call: &SystemCall) -> Answer {
        let epoll = self.epoll(call.int(0))?;
        let descriptor = call.int(2);
        let description = self.description(descriptor)?.ok_or_else(waits_for_real)?;
        let interests = &mut *lock(&epoll.interests);
        match (call.int(1), interests.contains_key(&descriptor)) {
            _ if matches!(description.object, Object::File(_)) => return Err(libc::EPERM.into()),
            (libc::EPOLL_CTL_ADD, true) => return Err(libc::EEXIST.into()),
            (libc::EPOLL_CTL_ADD, false) => {
                description.watchers.add_epoll(&epoll.changed, descriptor)
            }
            (_, false) => return Err(libc::ENOENT.into()),
            (libc::EPOLL_CTL_DEL, true) => {
                description.watchers.remove_epoll(&epoll.changed, descriptor);
                interests.remove(&descriptor);
                return Ok(0);
            }
            (_, true) => {}
        }
        let epoll_event { events, u64: data } = call.address(3).read()?;
        let description = Arc::downgrade(&description);
        interests.insert(descriptor, Interest { description, events: Some(events as c_int), data });
        epoll.changed.note(descriptor);
        Ok(0)
    }

    pub(super) async fn epoll_wait(&self, call: &SystemCall) -> Answer {
        self.take_turns(1).await;
        let epoll = self.epoll(call.int(0))?;
        let timeout = match call.number {
            libc::SYS_epoll_pwait2 => duration_at(call.address(3)),
            _ => u64::try_from(call.int(3)).ok().map(Duration::from_millis),
        };
        let poll = |context: &mut Context<'_>| match self.report_events(&epoll, call) {
            Ok(0) if timeout != Some(Duration::ZERO) => {
                epoll.changed.watchers.add(context);
                Poll::Pending
            }
            result => Poll::Ready(result),
        };
        self.wait_until(self.deadline_after(timeout), poll).await.unwrap_or(Ok(0))
    }

    fn report_events(&self, epoll: &Epoll, call: &SystemCall) -> Answer {
        let mut reported = 0;
        let changes = lock(&epoll.changed.queue).len();
        let interests = &mut *lock(&epoll.interests);
        for _ in 0..changes {
            let has_room = reported < call.int(2) as usize;
            let Some(descriptor) = lock(&epoll.changed.queue).pop_front_if(|_| has_room) else {
                break;
            };
            let Some(interest) = interests.get_mut(&descriptor) else { continue };
            let (Some(description), Some(wanted)) =
                (interest.description.upgrade(), interest.events)
            else {
                continue;
            };
            let events = (self.readiness(&description) & (wanted | FAILURES)) as u32;
            if events == 0 {
                continue;
            }
            let place = call.address(1).plus(reported * size_of::<epoll_event>());
            place.write(epoll_event { events, u64: interest.data })?;
            reported += 1;
            if wanted & EPOLLONESHOT != 0 {
                interest.events = None;
            } else if wanted & EPOLLET == 0 {
                lock(&epoll.changed.queue).push_back(descriptor);
            }
        }
        Ok(reported)
    }

    pub(super) async fn poll(&self, call: &SystemCall) -> Answer {
        self.take_turns(1).await;
        let report = |context: &mut Context<'_>| {
            let mut reported = 0;
            for nth in 0..call.size(1) {
                let place = call.address(0).plus(nth * size_of::<libc::pollfd>());
                let mut entry = libc::pollfd { revents: 0, ..place.read()? };
                if entry.fd >= 0 {
                    let description = self.description(entry.fd)?.ok_or_else(waits_for_real)?;
                    description.watchers.add(context);
                    let wanted = c_int::from(entry.events) | FAILURES;
                    entry.revents = (self.readiness(&description) & wanted) as libc::c_short;
                }
                place.write(entry)?;
                reported += usize::from(entry.revents != 0);
            }
            Ok(reported)
        };
        let timeout = duration_at(call.address(2));
        let poll = |context: &mut Context<'_>| match report(context) {
            Ok(0) if timeout != Some(Duration::ZERO) => Poll::Pending,
            result => Poll::Ready(result),
        };
        self.wait_until(self.deadline_after(timeout), poll).await.unwrap_or(Ok(0))
    }
}

fn waits_for_real() -> CallError {
    CallError::unsupported("waits for a descriptor that was opened before the run")
}
