//! Sends several transactions in one request, as the lanes of a real node do.
//!
//! In the history they are concurrent operations, each of its own process. The check of replies
//! demands their order.

use super::{CallResult, Worker, error};
use crate::reports::ClientReport;
use crate::reports::display::describe_call;
use history::Call;
use sim_model::system::kv::CallError;

impl Worker {
    /// Returns the results of the first transactions. The store has left out the others.
    pub(super) async fn call_batch(&mut self, calls: Vec<Call>) -> Vec<CallResult> {
        let (first, clients) = (self.process, self.client.shared.plan.clients.len());
        let processes = || (first..).step_by(clients);
        let has_entry = !calls.iter().all(Call::is_read);
        let mut txns = Vec::new();
        for (nth, (call, process)) in calls.iter().zip(processes()).enumerate() {
            let Call::Txn(txn) = call else { unreachable!("a batch has only transactions") };
            txns.push(txn.clone());
            self.client.lab.report(&ClientReport::Invoked { process, call: call.clone() });
            if has_entry {
                self.client.lab.report(&ClientReport::Batched { process, nth });
            }
        }
        let clerk = self.clerk.as_mut().expect("the plan fits the system under test");
        let deadline = self.client.deadline();
        let outcome = self.client.unless_stopped(clerk.call_batch(txns, deadline)).await;
        let mut results: Vec<CallResult> = match &outcome {
            Some(Ok(replies)) => replies.iter().map(|reply| Some(Ok(reply.clone()))).collect(),
            _ => vec![error(&outcome).map(Err); calls.len()],
        };
        // Without any reply, the client would send the batch forever.
        results.resize(results.len().clamp(1, calls.len()), Some(Err(CallError::Unknown)));
        for (nth, (call, process)) in calls.iter().zip(processes()).enumerate() {
            let result = results.get(nth).cloned().unwrap_or(Some(Err(CallError::Refused)));
            if let Some(Ok(answer)) = &result {
                self.last_seen.update(call, &answer.reply);
            }
            self.client.lab.report(&ClientReport::Returned { process, result });
        }
        if let Some(error) = error(&results[0]) {
            let batch = format!("{} and {} more", describe_call(&calls[0]), calls.len() - 1);
            self.client.failed(batch, has_entry, self.as_claimed(error), deadline);
        }
        results
    }
}
