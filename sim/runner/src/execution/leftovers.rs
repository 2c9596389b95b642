//! The check `leftovers`: what a server still keeps after a quiet period.

use super::plan_runner::{PlanRunner, Stop};
use labrpc::NodeId;
use labrpc::settings::EXPECT_REST;
use labrpc::sim::{DiskVersion, SimDuration};
use sim_model::plan::Selector;

impl PlanRunner {
    /// Waits until these servers have nothing left over, if the plan asks for that.
    pub(super) async fn expect_rest(
        &mut self,
        on: &Selector,
        within: SimDuration,
    ) -> Result<(), Stop> {
        if self.shared.spec.settings.get(EXPECT_REST.name) != Some(&1) {
            return Ok(());
        }
        let (on, deadline) = (self.resolve_and_log(on), self.lab.now() + within.0);
        let find =
            |runner: &PlanRunner| on.iter().find_map(|node| Some((node, runner.leftover(node)?)));
        self.wait_until(deadline, |runner| find(runner).is_none().then_some(())).await;
        let Some((node, what)) = find(self) else { return Ok(()) };
        self.violate("leftovers", format!("{node} still has {what} after {within} without work"))
    }

    fn leftover(&self, node: NodeId) -> Option<String> {
        let queue = self.protocol.queue_lengths(node).into_iter().find(|(_, length)| *length > 0);
        queue.map(|(name, length)| format!("{length} of its {name}")).or_else(|| {
            self.lab.view(|view| {
                let files = Vec::from_iter(view.disk(node, DiskVersion::Current).files());
                let pair = files.windows(2).find(|pair| kind_of(pair[0]) == kind_of(pair[1]))?;
                Some(format!("the files `{}` and `{}`", pair[0], pair[1]))
            })
        })
    }
}

/// The first word of a file's name.
fn kind_of(file: &str) -> &str {
    file.split(['-', '.']).next().unwrap_or(file)
}
