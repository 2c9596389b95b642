//! A call that can outlast its first deadline, so that a late reply is not wasted.

use crate::message::CallError;
use crate::time::Time;
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The future of [`Env::start_call`](crate::Env::start_call). After [`CallError::Deadline`], it may
/// be awaited again. The reply is discarded only when the future is dropped.
pub struct PendingCall<'a>(
    /// `None` if the boot has ended.
    pub(crate) Option<CallBackend<'a>>,
);

pub(crate) enum CallBackend<'a> {
    #[cfg(feature = "sim")]
    Sim(crate::sim::OpenCall<'a>),
    #[cfg(feature = "net")]
    Net(crate::net::OpenCall<'a>),
}

impl PendingCall<'_> {
    /// Why the simulated network has dropped the request or the reply, if it has. No protocol may
    /// know this. It serves to imitate a network that reports losses, as that of the Go labs does.
    #[cfg(feature = "sim")]
    pub fn loss(&self) -> Option<crate::sim::DropReason> {
        match &self.0 {
            Some(CallBackend::Sim(call)) => call.loss(),
            _ => None,
        }
    }

    /// Changes the deadline. Takes effect when the future is polled again.
    pub fn reset(&mut self, deadline: Time) {
        match &mut self.0 {
            #[cfg(feature = "sim")]
            Some(CallBackend::Sim(call)) => call.deadline = deadline,
            #[cfg(feature = "net")]
            Some(CallBackend::Net(call)) => call.deadline.reset(deadline),
            None => {}
        }
    }
}

impl Future for PendingCall<'_> {
    type Output = Result<Bytes, CallError>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            #[cfg(feature = "sim")]
            Some(CallBackend::Sim(call)) => Pin::new(call).poll(context),
            #[cfg(feature = "net")]
            Some(CallBackend::Net(call)) => Pin::new(call).poll(context),
            None => Poll::Pending,
        }
    }
}
