//! Makes the choices of `tokio::select!` follow the seed of a run.
//!
//! Without `biased`, the macro begins with a random branch. tokio seeds its generator from a
//! counter of the process, so a run would depend on the runs before it. Only a runtime can set the
//! seed.

#[cfg(not(tokio_unstable))]
compile_error!(
    "the feature `tokio` needs `--cfg tokio_unstable`: run cargo inside the directory `adapters`, \
     or copy its `.cargo/config.toml`"
);

use std::future::poll_fn;
use std::pin::pin;
use tokio::runtime::{Builder, RngSeed, Runtime};

/// Runs a task with a generator from this seed. Wrap each task once, where you spawn it. The task
/// must get its timers and further tasks from [`labrpc::Env`].
///
/// # Panics
/// Inside another call of this function, and if the task uses the tasks or timers of tokio, which
/// would never run.
pub async fn seeded_select<T>(seed: u64, task: impl Future<Output = T>) -> T {
    let runtime = Builder::new_current_thread()
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .on_task_spawn(|task| {
            panic!("`tokio::spawn` at {} would never run; use `env.spawn`", task.spawned_at())
        })
        // tokio asks for the name just before it starts a thread.
        .thread_name_fn(|| {
            panic!("`spawn_blocking` would leave the simulation; use `env.run_blocking`")
        })
        .build();
    let runtime = runtime.expect("a runtime without drivers needs no resources");
    let (handle, _runtime) = (runtime.handle().clone(), IdleRuntime(Some(runtime)));
    let mut task = pin!(task);
    // The inner future is ready at once, so nothing blocks.
    poll_fn(|context| handle.block_on(async { task.as_mut().poll(context) })).await
}

/// A runtime that may be dropped inside another task.
struct IdleRuntime(Option<Runtime>);

impl Drop for IdleRuntime {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
