//! Executes the responses to the events of triggers.

use super::plan_runner::PlanRunner;
use crate::monitor::{Fired, Monitored, RunLedger};
use labrpc::sim::NodeSet;
use sim_model::plan::DelayedAction;
use std::future::poll_fn;
use std::task::Poll;

impl PlanRunner {
    /// Starts a task that executes the response to each event.
    pub fn start_triggers(&mut self) {
        if self.plan.triggers.is_empty() {
            return;
        }
        self.lab.with_ledger(|ledger| ledger.triggers.follow(&self.shared.redraw));
        let runner = self.fork();
        self.lab.spawn(async move {
            loop {
                let next = poll_fn(|context| {
                    let next = |ledger: &mut RunLedger| ledger.triggers.next(context.waker());
                    runner.lab.with_ledger(next).map_or(Poll::Pending, Poll::Ready)
                });
                let fired = next.await;
                let responder = runner.responder(fired);
                let then = runner.plan.triggers[fired.trigger].then.clone();
                runner.lab.spawn(async move { responder.respond(then).await });
            }
        });
    }

    fn responder(&self, Fired { trigger, nth, parties }: Fired) -> PlanRunner {
        let mut responder = self.fork();
        responder.rng = self.shared.rng(&format!("answer {trigger} {nth}"));
        // Keeps the commands different from those of the script, the faults and other responses.
        responder.commands = (trigger as u64 + 2) * 1_000_000_000 + u64::from(nth) * 1_000_000;
        responder.bound.insert("it".into(), parties.it.into());
        responder
            .bound
            .insert("other".into(), parties.other.map(NodeSet::from).unwrap_or_default());
        let group = self.plan.group_of(parties.it).map(|group| self.plan.group_servers(group));
        responder.bound.insert("group".into(), group.into_iter().flatten().collect());
        responder
    }

    /// Executes a response, until the final phase disarms the triggers.
    async fn respond(mut self, then: Vec<DelayedAction>) {
        for DelayedAction { after, action } in then {
            let delay = self.rng.duration_between(after.min.0, after.max.0);
            self.lab.sleep_until(self.lab.now() + delay).await;
            if self.shared.triggers_disarmed() {
                return;
            }
            self.execute(&action).await;
        }
    }

    /// Ends all responses, and reports the triggers that never fired.
    pub fn disarm_triggers(&mut self) {
        self.shared.disarm_triggers();
        for event in self.lab.with_ledger(|ledger| ledger.triggers.disarm()) {
            self.report_unreached(format!("a trigger on {} never fired", event.name()));
        }
    }
}
