//! Lab 1: MapReduce with one coordinator and several workers, which share a directory.

mod files;

pub use files::{FileAction, FileUse, SharedFiles};

use crate::{Env, Rpc};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

/// Hands out the tasks of one job. It never crashes, and it handles one request at a time.
pub trait Coordinator: Send + 'static {
    /// What workers send to the coordinator.
    type Request: Rpc;

    /// Creates the coordinator of a job with one map task for each input file.
    fn new(env: Env, inputs: Vec<String>, reduce_tasks: usize) -> Self;

    /// Answers a worker's request.
    fn handle(&mut self, request: Self::Request) -> <Self::Request as Rpc>::Reply;

    /// Whether the job's output is complete. The tester asks once a second. One second after the
    /// answer is `true`, the coordinator stops answering requests.
    fn is_done(&self) -> bool;
}

/// Asks the coordinator for tasks, and executes them.
pub trait Worker: 'static {
    /// Returns when the job is done. Implement it as an `async fn`.
    fn run(
        env: Env,
        coordinator: NodeId,
        files: SharedFiles,
        app: Application,
    ) -> impl Future<Output = ()> + Send;
}

/// One result of the map function. Neither text contains white space.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyValue {
    /// All values with the same key go to one call of the reduce function.
    pub key: String,
    /// The value.
    pub value: String,
}

impl KeyValue {
    /// Creates a pair, for example from a line of an intermediate file.
    pub fn new(key: impl Into<String>, value: impl Into<String>) -> KeyValue {
        KeyValue { key: key.into(), value: value.into() }
    }
}

/// The number of the reduce task that is responsible for a key, from 0 to `reduce_tasks - 1`.
///
/// # Panics
/// If `reduce_tasks` is 0.
pub fn partition(key: &str, reduce_tasks: usize) -> usize {
    // FNV-1a, as in the Go skeleton.
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    (key.bytes().fold(0x811c_9dc5, step) & 0x7fff_ffff) as usize % reduce_tasks
}

/// The tester's side of one worker.
pub trait WorkerHost: Send + Sync {
    /// Returns the result of the map function, and the time that it takes.
    fn map(&self, input: &str, contents: &str, line: Option<&str>) -> (Vec<KeyValue>, Duration);

    /// Likewise for the reduce function.
    fn reduce(&self, key: &str, values: &[String], line: Option<&str>) -> (String, Duration);

    /// The worker has just used a file.
    fn record(&self, used: FileUse<'_>);
}

/// The map and reduce functions of a job. Each test brings its own, and a call may take seconds.
#[derive(Clone)]
pub struct Application {
    env: Env,
    host: Arc<dyn WorkerHost>,
}

impl Application {
    /// For the tester, which passes the result to a worker.
    pub fn new(env: Env, host: Arc<dyn WorkerHost>) -> Application {
        Application { env, host }
    }

    /// Runs the map function on the name and the contents of an input file.
    #[track_caller]
    pub fn map(&self, input: &str, contents: &str) -> impl Future<Output = Vec<KeyValue>> + Send {
        let line = caller_line();
        async move { self.after(self.host.map(input, contents, Some(&line))).await }
    }

    /// Runs the reduce function on a key and all its values, which may be in any order.
    #[track_caller]
    pub fn reduce(&self, key: &str, values: &[String]) -> impl Future<Output = String> + Send {
        let line = caller_line();
        async move { self.after(self.host.reduce(key, values, Some(&line))).await }
    }

    async fn after<T>(&self, (result, duration): (T, Duration)) -> T {
        self.env.sleep(duration).await;
        result
    }
}

#[track_caller]
fn caller_line() -> String {
    let place = Location::caller();
    format!("{}:{}", place.file(), place.line())
}

#[test]
fn keys_have_the_partitions_of_the_go_skeleton() {
    // The published test vectors of FNV-1a are 0xe40c292c and 0xbf9cf968.
    assert_eq!(partition("a", 1 << 31), 0x640c_292c);
    assert_eq!(partition("foobar", 10), 0x3f9c_f968 % 10);
}
