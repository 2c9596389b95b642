//! Timeouts and instants on the clock of a simulated node.

use futures::FutureExt;
use labrpc::Sleep;
use std::pin::Pin;
use std::task::{Context, Poll};

pub struct WithTimeout<F>(pub Pin<Box<F>>, pub Sleep);

impl<F: Future> Future for WithTimeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.0.poll_unpin(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => self.1.poll_unpin(context).map(|()| Err("the time is over")),
        }
    }
}

/// Implements the operators of an instant for a newtype of `i64` nanoseconds. Each adapter needs a
/// type of its own, to implement the trait of its version.
#[macro_export]
macro_rules! instant_operators {
    ($instant:ident) => {
        impl std::ops::Add<Duration> for $instant {
            type Output = Self;

            fn add(self, span: Duration) -> Self {
                Self(self.0.saturating_add_unsigned(span.as_nanos() as u64))
            }
        }

        impl std::ops::Sub<Duration> for $instant {
            type Output = Self;

            fn sub(self, span: Duration) -> Self {
                Self(self.0.saturating_sub_unsigned(span.as_nanos() as u64))
            }
        }

        impl std::ops::Sub for $instant {
            type Output = Duration;

            fn sub(self, earlier: Self) -> Duration {
                Duration::from_nanos((self.0 - earlier.0).max(0) as u64)
            }
        }

        impl std::ops::AddAssign<Duration> for $instant {
            fn add_assign(&mut self, span: Duration) {
                *self = *self + span;
            }
        }

        impl std::ops::SubAssign<Duration> for $instant {
            fn sub_assign(&mut self, span: Duration) {
                *self = *self - span;
            }
        }
    };
}
