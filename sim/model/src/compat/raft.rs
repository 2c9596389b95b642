//! The module `sim::raft`: the traits that a Raft of release 220e376 implements.

pub use super::items::raft::*;
pub use super::raft_data::*;

use super::kv::KvSystem;
use crate::plan::Knobs;
use crate::system::controller::ControllerSystem;
use crate::system::{ServiceObserver, SystemUnderTest};
use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use labrpc::persister::Directory;
use labrpc::sim::DiskView;
use labrpc::{Direction, Env, Index, Kind, NodeId, Term};
use std::pin::Pin;
use std::sync::Arc;

/// The adapter implements the supertrait for each type that implements this trait. As a supertrait,
/// it lets an `Arc<dyn RaftSystem>` coerce to the argument of `scenario::raft::suite`.
#[deprecated(note = "implement `sim::system::SystemUnderTest`")]
pub trait RaftSystem: SystemUnderTest {
    fn name(&self) -> &'static str;

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>>;

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String>;

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn Follow> {
        Box::new(RereadDisk { system: self, node, last: Recovered::default() })
    }

    fn explains(&self) -> bool {
        false
    }

    fn inspect(&self, _kind: Kind, _direction: Direction, _body: &[u8]) -> Option<WireFacts> {
        None
    }

    fn kinds(&self, _part: Part) -> &'static [Kind] {
        &[]
    }

    fn abilities(&self) -> Abilities {
        Abilities::default()
    }

    fn controller(&self) -> Option<&dyn ControllerSystem> {
        None
    }

    fn kv(&self) -> Option<&dyn KvSystem> {
        None
    }

    fn bugs(&self) -> Vec<BugCard> {
        Vec::new()
    }
}

/// The trait and its supertrait both have methods with these names, so a call on a trait object
/// would be ambiguous. The compiler finds a method of the `Arc` before it looks at either trait.
#[doc(hidden)]
impl dyn RaftSystem {
    pub fn name(self: &Arc<Self>) -> &'static str {
        RaftSystem::name(&**self)
    }

    pub fn boot(
        self: &Arc<Self>,
        env: Env,
        setup: PeerSetup,
    ) -> BoxFuture<'static, Result<Booted, String>> {
        RaftSystem::boot(&**self, env, setup)
    }

    pub fn recover(
        self: &Arc<Self>,
        node: NodeId,
        disk: &dyn Directory,
    ) -> Result<Recovered, String> {
        RaftSystem::recover(&**self, node, disk)
    }

    pub fn kinds(self: &Arc<Self>, part: Part) -> &'static [Kind] {
        RaftSystem::kinds(&**self, part)
    }

    pub fn bugs(self: &Arc<Self>) -> Vec<BugCard> {
        RaftSystem::bugs(&**self)
    }
}

#[deprecated(note = "use `sim::system::PeerSetup`")]
#[derive(Clone, Debug)]
pub struct PeerSetup {
    pub me: NodeId,
    pub servers: Vec<NodeId>,
    pub voters: Vec<NodeId>,
    pub group: u32,
    pub groups: Vec<Vec<NodeId>>,
    pub knobs: Knobs,
    pub bug: Option<String>,
    pub tell: Tell,
}

#[deprecated(note = "use `sim::system::ServiceObserver`")]
#[derive(Clone, Debug)]
pub struct Tell(pub(super) ServiceObserver);

impl Tell {
    pub fn say(&self, done: Done<'_>) {
        self.0.notify(done.into());
    }
}

#[deprecated(note = "use `sim::system::Booted`")]
pub struct Booted {
    pub peer: Arc<dyn RaftPeer>,
    pub applies: Pin<Box<dyn Stream<Item = ApplyMsg> + Send>>,
}

#[deprecated(note = "implement `sim::system::RaftPeer`")]
pub trait RaftPeer: Send + Sync {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>>;

    fn state(&self) -> (Term, bool);

    fn snapshot(&self, index: Index, content: Bytes);

    fn applied(&self, _index: Index) {}

    fn transfer(&self, _to: NodeId) {}

    fn step_towards(&self, _voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        Box::pin(std::future::ready(None))
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(std::future::ready(None))
    }
}

#[deprecated(note = "implement `sim::system::DiskTracker`")]
pub trait Follow: Send {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: Change<'_>,
        facts: &mut Vec<DiskFact>,
    ) -> Result<(), String>;
}

/// Reads the whole disk after each change.
struct RereadDisk<S: ?Sized> {
    system: Arc<S>,
    node: NodeId,
    last: Recovered,
}

impl<S: RaftSystem + ?Sized> Follow for RereadDisk<S> {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        _: Change<'_>,
        facts: &mut Vec<DiskFact>,
    ) -> Result<(), String> {
        let found = RaftSystem::recover(&*self.system, self.node, disk)?;
        difference(&self.last, &found, facts);
        self.last = found;
        Ok(())
    }
}

#[deprecated(note = "use `sim::system::append_changes`")]
pub fn difference(old: &Recovered, new: &Recovered, facts: &mut Vec<DiskFact>) {
    let mut changes = Vec::new();
    crate::system::append_changes(old, new, &mut changes);
    facts.extend(changes.into_iter().map(DiskFact::from));
}
