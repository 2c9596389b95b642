//! The check `leftovers`: what a server still keeps after a quiet period.

use super::plan_runner::{PlanRunner, Stop};
use labrpc::NodeId;
use labrpc::settings::EXPECT_REST;
use labrpc::sim::{DiskVersion, NodeSet, SimDuration};
use std::time::Duration;

/// Longer than the time for which a server keeps an export, even by a clock at half speed.
const QUIET: SimDuration = SimDuration::secs(70);
/// Looking at all servers is expensive. An odd interval avoids the rhythm of their periodic work.
const INTERVAL: Duration = Duration::from_millis(97);
/// The file in which a disk engine receives a snapshot.
const INCOMING: &str = "state.incoming";

impl PlanRunner {
    /// Waits until the running servers have nothing left over, if the plan asks for that.
    pub(super) async fn expect_rest(&mut self) -> Result<(), Stop> {
        if self.shared.plan.settings.get(EXPECT_REST.name) != Some(&1) {
            return Ok(());
        }
        self.wait_for_rest(self.all()).await
    }

    /// Like [`expect_rest`](Self::expect_rest), for servers that may not have shown their queues.
    pub(crate) async fn expect_no_leftovers(&mut self, servers: NodeSet) -> Result<(), Stop> {
        servers.iter().for_each(|node| _ = self.protocol.queue_lengths(node));
        // Until then, a heartbeat has woken each server, and it has shown its queues.
        self.lab.sleep(2 * self.plan.knobs.heartbeat.0).await;
        self.wait_for_rest(servers).await
    }

    async fn wait_for_rest(&mut self, servers: NodeSet) -> Result<(), Stop> {
        let find = |runner: &PlanRunner| {
            runner.up().and(servers).iter().find_map(|node| Some((node, runner.leftover(node)?)))
        };
        let deadline = self.lab.now() + QUIET.0;
        while let Some((node, what)) = find(self) {
            if self.lab.now() >= deadline {
                let detail = format!("{node} still has {what} after {QUIET} without work");
                return self.violate("leftovers", detail);
            }
            self.lab.sleep(INTERVAL).await;
        }
        Ok(())
    }

    fn leftover(&self, node: NodeId) -> Option<String> {
        let queue = self.protocol.queue_lengths(node).into_iter().find(|(_, length)| *length > 0);
        queue.map(|(name, length)| format!("{length} of its {name}")).or_else(|| {
            let mut files = self.lab.view(|view| {
                Vec::from_iter(view.disk(node, DiskVersion::Current).files().map(String::from))
            });
            // A server keeps part of a snapshot so that the transfer can resume. If it has been
            // removed, no leader completes the transfer, or tells it that none will.
            files
                .retain(|file| file != INCOMING || self.configuration(node).members.contains(node));
            let pair = files.windows(2).find(|pair| kind_of(&pair[0]) == kind_of(&pair[1]))?;
            Some(format!("the files `{}` and `{}`", pair[0], pair[1]))
        })
    }
}

/// The first word of a file's name.
fn kind_of(file: &str) -> &str {
    file.split(['-', '.']).next().unwrap_or(file)
}
