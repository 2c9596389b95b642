//! Starts a node, and starts it again within the same boot when its checkpoint is damaged.

use super::config::RingConfig;
use super::core::{RingEvent, RingNode};
use super::driver::{DriverEnd, RingDriver};
use super::storage::{RingLog, RingStart, RingStorage};
use super::store::ObjectStore;
use crate::engine::EngineError;
use crate::rsm::EngineConfig;
use crate::rsm::storage::{REPAIR_ADVICE, ScrubReport, Storage};
use futures::FutureExt;
use futures::channel::{mpsc, oneshot};
use futures::future::{Either, Shared, select};
use labrpc::{Env, lock};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

const SELF_REPAIR: &str = "the node repairs it by itself, so scrub again later";

/// Receives the events of a node, before their effects leave it.
pub type RingObserver = Box<dyn Fn(RingEvent) + Send + Sync>;

/// A running node of the ring.
#[derive(Clone)]
pub struct RingServer {
    pub(super) node: Arc<Mutex<RingNode>>,
    /// Reads the time since 1970. Only a real node has such a clock.
    pub(super) wall_clock: Arc<OnceLock<fn() -> Duration>>,
    /// `None` during a repair.
    files: Arc<Mutex<Option<OpenFiles>>>,
}

#[derive(Clone)]
struct OpenFiles {
    checkpoints: Storage,
    /// Tells the driver that a scrub has found damage.
    damage: mpsc::UnboundedSender<()>,
    closed: Shared<oneshot::Receiver<()>>,
}

impl RingServer {
    /// Recovers a node from the disk of `env`, and runs it until the boot ends. `ring` names the
    /// ring: the node refuses a disk that has another name. It keeps all objects in memory.
    ///
    /// # Errors
    /// Why the node cannot use its disk, as a message for an operator.
    pub async fn start(
        env: Env,
        ring: &str,
        config: RingConfig,
        observer: RingObserver,
    ) -> Result<RingServer, String> {
        let owner = RingLog::owner(ring, &config);
        let engine = EngineConfig::default();
        let start = RingStart { env, owner, config: config.into(), engine, has_mirror: true };
        RingServer::launch(start, observer).await
    }

    /// Like [`RingServer::start`], with a choice of the engine. The node converts the files of the
    /// other one. It keeps no copy of its objects for [`RingNode::objects`] and
    /// [`RingEvent::Rehomed`].
    ///
    /// # Errors
    /// As for [`RingServer::start`].
    pub async fn start_with(
        env: Env,
        ring: &str,
        config: RingConfig,
        engine: EngineConfig,
        observer: RingObserver,
    ) -> Result<RingServer, String> {
        let owner = RingLog::owner(ring, &config);
        let start = RingStart { env, owner, config: config.into(), engine, has_mirror: false };
        RingServer::launch(start, observer).await
    }

    pub(super) async fn launch(start: RingStart, observer: RingObserver) -> Result<Self, String> {
        let (node, storage) = start.recover().boxed().await?;
        let (wall_clock, files) = Default::default();
        let server = RingServer { node: Arc::new(Mutex::new(node)), wall_clock, files };
        let running = server.clone();
        let driver = server.open(&start.env, storage);
        start.env.clone().spawn(async move {
            let Err(why) = running.run(&start, driver, observer).await;
            start.env.halt(&why).await;
        });
        Ok(server)
    }

    fn open(&self, env: &Env, storage: RingStorage) -> (RingDriver, oneshot::Sender<()>) {
        let (damage, reports) = mpsc::unbounded();
        let (open, closed) = oneshot::channel();
        let checkpoints = storage.checkpoints.clone();
        *lock(&self.files) = Some(OpenFiles { checkpoints, damage, closed: closed.shared() });
        (RingDriver::new(env, self.clone(), storage, reports), open)
    }

    async fn run(
        &self,
        start: &RingStart,
        (mut driver, mut open): (RingDriver, oneshot::Sender<()>),
        observer: RingObserver,
    ) -> Result<std::convert::Infallible, String> {
        let stop = |error| format!("{error}: the node stops; restart it when the disk works");
        loop {
            let (end, storage) = driver.run(&observer).await;
            drop((lock(&self.files).take(), open));
            match end {
                DriverEnd::Failed(damage @ EngineError::Damaged { .. }) => {
                    // The objects give up their memory, and the file.
                    lock(&self.node).store = ObjectStore::new(false);
                    storage.close(damage).await.map_err(|error| stop(error.into()))?;
                }
                DriverEnd::Failed(error) => return Err(stop(error)),
                DriverEnd::Refused(why) => {
                    // Without the record, the next start finds the same reason.
                    _ = storage.refuse(why).await;
                    return Err(format!("{why}: set them aside (see `ring replace`)"));
                }
            }
            let (node, storage) = start.recover().boxed().await?;
            *lock(&self.node) = node;
            (driver, open) = self.open(&start.env, storage);
        }
    }

    /// Looks at the state of the node, which waits in the meantime.
    pub fn inspect<T>(&self, look: impl FnOnce(&RingNode) -> T) -> T {
        look(&lock(&self.node))
    }

    /// Lets the node read this clock before each step: see [`RingNode::set_wall_clock`]. Only the
    /// first call counts.
    pub fn follow_wall_clock(&self, read: fn() -> Duration) {
        self.wall_clock.get_or_init(|| read);
    }

    /// The checkpoints, for their figures. `None` while the node repairs them, and serves nothing.
    pub fn storage(&self) -> Option<Storage> {
        lock(&self.files).as_ref().map(|files| files.checkpoints.clone())
    }

    /// About how many bytes of new keys and values the node still coordinates. `None` if its disk
    /// tells no size, or while it repairs its files.
    pub fn room_for_data(&self) -> Option<u64> {
        super::storage::room_for_data(&self.storage()?.room)
    }

    /// Verifies all files, as [`Storage::scrub`] does. The node then repairs the damaged ones.
    pub async fn scrub(&self, rate: u64, progress: impl FnMut(&ScrubReport)) -> ScrubReport {
        let files = lock(&self.files).clone();
        if let Some(OpenFiles { checkpoints, damage, closed }) = files
            && let Either::Left((mut report, _)) =
                select(Box::pin(checkpoints.scrub(rate, progress)), closed).await
        {
            for problem in &mut report.problems {
                *problem = problem.replace(REPAIR_ADVICE, SELF_REPAIR);
                _ = damage.unbounded_send(());
            }
            return report;
        }
        let problems = vec![format!("the checkpoint is damaged; {SELF_REPAIR}")];
        ScrubReport { problems, ..ScrubReport::default() }
    }
}
