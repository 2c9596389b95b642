//! The part of one node in the [rollout](crate::cluster::rollout) of this release.

use crate::cluster::data_dir;
use crate::cluster::registry::Registry;
use crate::cluster::rollout::{RolloutGate, advance};
use futures::lock::Mutex;
use labrpc::net::Host;
use shardlab::operations::RolloutStage;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Timeout for the replies of the nodes, which may sync a file first.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two attempts.
const INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct NodeRollout {
    host: Arc<Host>,
    dir: PathBuf,
    /// The stage in the data directory.
    stage: Mutex<RolloutStage>,
    pub gate: Arc<RolloutGate>,
}

impl NodeRollout {
    /// Continues at the recorded stage. Call this before the node serves anything.
    pub fn resume(host: Arc<Host>, dir: &Path) -> Arc<NodeRollout> {
        let (stage, gate) = (data_dir::read_stage(dir), Arc::default());
        let rollout = NodeRollout { host, dir: dir.into(), stage: Mutex::new(stage), gate };
        rollout.enforce(stage);
        Arc::new(rollout)
    }

    fn enforce(&self, stage: RolloutStage) {
        if stage >= RolloutStage::Fenced {
            self.host.refuse_earlier_releases();
        }
        if stage == RolloutStage::Complete {
            self.gate.open();
        }
    }

    /// Records a stage, unless this node has reached it. Returns the stage of this node.
    pub async fn reach(&self, new: RolloutStage) -> RolloutStage {
        let (env, dir, mut stage) = (self.host.env(), self.dir.clone(), self.stage.lock().await);
        if new <= *stage {
            return *stage;
        }
        let node = env.id();
        if let Err(error) = env.run_blocking(move || data_dir::record_stage(&dir, new)).await {
            tracing::warn!(target: "shardlab::node", %node, "cannot finish the upgrade: {error}");
            return *stage;
        }
        *stage = new;
        self.enforce(new);
        if new == RolloutStage::Complete {
            tracing::info!(target: "shardlab::node", %node, "all nodes run this release");
        }
        new
    }

    /// Drives the rollout until this node has completed it.
    pub async fn drive(self: Arc<Self>, registry: Registry) {
        let (node, mut has_logged) = (self.host.env().id(), false);
        while self.gate.check().is_err() {
            let awaited = advance(&self.host, &registry, TIMEOUT).await;
            self.gate.wait_for(&awaited);
            if !has_logged
                && !awaited.is_empty()
                && let Err(reason) = self.gate.check()
            {
                tracing::info!(
                    target: "shardlab::node", %node,
                    "some Redis commands are unavailable, and an upgraded cluster's ETags are \
                     only versions: {reason}"
                );
                has_logged = true;
            }
            self.host.env().sleep(INTERVAL).await;
        }
    }
}
