//! The functions that a user gives to a test, and what they take and return.

use crate::padding::Padding;
use futures::future::{BoxFuture, LocalBoxFuture};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::time::Duration;

/// What a server learns at each boot.
#[derive(Clone, Debug)]
pub struct ServiceNode {
    pub(crate) index: usize,
    pub(crate) hosts: Vec<String>,
    pub(crate) bug: Option<String>,
}

impl ServiceNode {
    /// The position of this server in [`hosts`](Self::hosts).
    pub fn index(&self) -> usize {
        self.index
    }

    /// The names of all servers: `s1`, `s2` and so on.
    pub fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// Whether the run plants this [bug](crate::TokioService::bug).
    pub fn has_bug(&self, name: &str) -> bool {
        self.bug.as_deref() == Some(name)
    }
}

/// The result of a server or of an operation. `?` converts any error.
pub type ServiceResult<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// The error of an operation that has certainly not taken effect, and never will. The test fails if
/// a client sees its effect. After any other error, an operation may take effect at any time.
#[derive(Debug)]
pub struct NotExecuted(Box<dyn Error + Send + Sync>);

impl NotExecuted {
    /// Wraps an error or a message, as in `connect(host).await.map_err(NotExecuted::because)?`.
    pub fn because(why: impl Into<Box<dyn Error + Send + Sync>>) -> NotExecuted {
        NotExecuted(why.into())
    }
}

impl fmt::Display for NotExecuted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for NotExecuted {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

pub(crate) type ServerFn =
    dyn Fn(ServiceNode) -> LocalBoxFuture<'static, ServiceResult> + Send + Sync;

pub(crate) type UserFn<In, Out> =
    Box<dyn Fn(In) -> BoxFuture<'static, ServiceResult<Out>> + Send + Sync>;

/// Takes a key, the value that a swap expects, and a new value. `None`: no such key, or no swap.
type UserMethod<C> = UserFn<(C, [String; 3]), Option<String>>;

pub(crate) struct ClientCode<C> {
    pub(crate) connect: UserFn<Vec<String>, C>,
    pub(crate) methods: BTreeMap<String, UserMethod<C>>,
    pub(crate) timeout: Duration,
    pub(crate) padding: Option<Padding>,
    pub(crate) is_never_replaced: bool,
}
