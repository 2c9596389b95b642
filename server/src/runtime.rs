//! Runs the main task of a process. The scheduler of a runtime with one thread is generic code, so
//! the command would otherwise compile it without optimization.

use futures::future::LocalBoxFuture;
use tokio::runtime::Runtime;

/// Like [`Runtime::block_on`].
pub fn block_on<T>(runtime: &Runtime, task: impl Future<Output = T>) -> T {
    let mut result = None;
    block_on_boxed(runtime, Box::pin(async { result = Some(task.await) }));
    result.expect("the task has ended")
}

#[inline(never)]
fn block_on_boxed(runtime: &Runtime, task: LocalBoxFuture<'_, ()>) {
    runtime.block_on(task);
}
