//! Presents a system of release 220e376 to the runner, which knows only today's traits.

use super::{kv, raft};
use crate::plan::Knobs;
use crate::system::controller::ControllerSystem;
use crate::system::kv::{CallError, ClerkReply, ClerkSetup, KvClerk, KvSystem, LoggedOperation};
use crate::system::{
    Booted, BugInfo, Capabilities, DiskPart, DiskSummary, DiskTracker, DurableChange, MessageClass,
    MessageSummary, PeerSetup, RaftPeer, Recovered, SystemUnderTest,
};
use bytes::Bytes;
use futures::future::BoxFuture;
use history::{Call, Expect};
use labrpc::persister::Directory;
use labrpc::sim::DiskView;
use labrpc::{Direction, Env, Index, Kind, NodeId, Term, Time};
use raft::RaftSystem;
use std::sync::Arc;

#[doc(hidden)]
#[diagnostic::do_not_recommend]
impl<S: RaftSystem> SystemUnderTest for S {
    fn name(&self) -> &'static str {
        RaftSystem::name(self)
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        let PeerSetup { me, servers, voters, group, groups, knobs, bug, observer } = setup;
        let tell = raft::Tell(observer);
        let setup = raft::PeerSetup { me, servers, voters, group, groups, knobs, bug, tell };
        let booting = RaftSystem::boot(self, env, setup);
        Box::pin(async move {
            let raft::Booted { peer, applies } = booting.await?;
            Ok(Booted { peer: Arc::new(OldPeer(peer)), applies })
        })
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        RaftSystem::recover(self, node, disk)
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        Box::new(OldTracker { follow: RaftSystem::follow(self.clone(), node), system: self, node })
    }

    fn decodes_messages(&self) -> bool {
        self.explains()
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        self.inspect(kind, direction, body).map(MessageSummary::from)
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        raft::Part::of(class).map_or(&[], |part| RaftSystem::kinds(self, part))
    }

    fn capabilities(&self) -> Capabilities {
        self.abilities().into()
    }

    fn as_controller(&self) -> Option<&dyn ControllerSystem> {
        self.controller()
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        self.kv().map(|_| self as &dyn KvSystem)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        RaftSystem::bugs(self).into_iter().map(BugInfo::from).collect()
    }

    fn inapplicable_checks(&self) -> Vec<&'static str> {
        let capabilities = self.capabilities();
        let checks = [
            // The release had no event for a transfer that fails.
            ("transfer-ends", capabilities.transfer),
            // It did not ask for the summary of a TimeoutNow request, which permits a campaign.
            ("disruptive-server", capabilities.transfer),
            // It allowed the promotion of a learner at any time.
            ("learner-caught-up", capabilities.membership),
            // It allowed a clerk to give up before its deadline.
            ("availability", self.kv().is_some() || self.controller().is_some()),
        ];
        checks.into_iter().filter_map(|(check, applies)| applies.then_some(check)).collect()
    }
}

struct OldPeer(Arc<dyn raft::RaftPeer>);

impl RaftPeer for OldPeer {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        self.0.start(command)
    }

    fn state(&self) -> (Term, bool) {
        self.0.state()
    }

    fn snapshot(&self, index: Index, content: Bytes) {
        self.0.snapshot(index, content);
    }

    fn applied(&self, index: Index) {
        self.0.applied(index);
    }

    fn transfer(&self, to: NodeId) {
        self.0.transfer(to);
    }

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        self.0.step_towards(voters)
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        self.0.read()
    }
}

struct OldTracker {
    follow: Box<dyn raft::Follow>,
    system: Arc<dyn SystemUnderTest>,
    node: NodeId,
}

impl DiskTracker for OldTracker {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let mut facts = Vec::new();
        let result = self.follow.changed(disk, what, &mut facts);
        changes.extend(facts.into_iter().map(DurableChange::from));
        result
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        self.system.recover(self.node, disk).map(|found| found.summary())
    }
}

/// `as_kv` returns a reference, so the system itself stands in for its service.
#[doc(hidden)]
#[diagnostic::do_not_recommend]
impl<S: RaftSystem> KvSystem for S {
    fn clerk(&self, env: Env, setup: ClerkSetup) -> Box<dyn KvClerk> {
        let service = self.kv().expect("`as_kv` has found the service");
        Box::new(OldClerk(service.clerk(env, setup)))
    }

    fn exposes_log(&self) -> bool {
        self.kv().is_some_and(|service| service.explains())
    }

    fn decode_command(&self, group: u32, command: &[u8]) -> Option<LoggedOperation> {
        let kv::Entry { by, call } = self.kv()?.explain(group, command)?;
        Some(LoggedOperation { id: by, call, has_receipt: false })
    }

    fn decode_query(&self, group: u32, query: &[u8]) -> Option<Call> {
        self.kv()?.explain_read(group, query)
    }

    fn shard_of(&self, knobs: &Knobs, key: &[u8]) -> Option<u32> {
        self.kv()?.shard_of(knobs, key)
    }
}

struct OldClerk(Box<dyn kv::KvClerk>);

impl KvClerk for OldClerk {
    fn call<'a>(
        &'a mut self,
        call: &'a Call,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ClerkReply, CallError>> {
        Box::pin(async move {
            if is_newer(call) {
                return Err(CallError::Unsupported);
            }
            let kv::Told { reply, places } = self.0.call(call, deadline).await?;
            Ok(ClerkReply { reply, positions: places })
        })
    }
}

/// Whether the release had no such call. A clerk that ignores `after` would return the wrong page.
fn is_newer(call: &Call) -> bool {
    matches!(
        call,
        Call::Txn(_)
            | Call::Scan { after: Some(_), .. }
            | Call::Cas { expect: Expect::Present, .. }
    )
}
