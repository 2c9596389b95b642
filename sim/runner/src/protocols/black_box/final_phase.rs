//! The final phase of a black box.
//!
//! 1. **Converge.** All faults end, and clients begin no new operations. Their open operations must
//!    complete.
//! 2. **Verify.** The system examines itself through a new client.

use super::HostedRun;
use crate::execution::{Cause, PlanRunner, Stop};
use futures::FutureExt;
use labrpc::{Env, lock};
use std::sync::Arc;

pub(super) async fn run(run: Arc<HostedRun>, runner: &mut PlanRunner) -> Result<(), Stop> {
    runner.shared.stop_clients();
    runner.lab.note(None, "PHASE converge: all faults end, clients begin no new operations");
    runner.remove_rules();
    runner.heal();
    runner.restore_servers(runner.all());
    let timeout = runner.plan.final_phase.within;
    let first_open = || {
        let open = lock(&run.open);
        open.first_key_value().map(|(client, op)| format!("`{op}` of client {client}"))
    };
    let deadline = runner.lab.now() + timeout.0;
    runner.wait_until(deadline, |_| first_open().is_none().then_some(())).await;
    if let Some(open) = first_open() {
        let detail = format!("{timeout} after all faults ended, {open} has not returned");
        return runner.violate_for("availability", detail, Cause::unserved_client());
    }
    let verify = move |env: Env| {
        let (system, number) = (run.system.clone(), env.id().0 - run.shared.plan.server_count());
        async move { system.verify(env, number).await }.boxed()
    };
    if runner.plan.final_phase.serve && !runner.run_last_client(verify).await {
        let detail = format!("after all faults, a new client is not served within {timeout}");
        return runner.violate_for("availability", detail, Cause::unserved_client());
    }
    Ok(())
}
