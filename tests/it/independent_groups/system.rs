//! A system of independent groups for tests. Each group is a cluster that knows nothing of the
//! others. A [`Flaw`] affects one group.

use futures::future::BoxFuture;
use futures::stream::pending;
use labrpc::persister::Directory;
use labrpc::sim::{DurationRange, SimDuration};
use labrpc::{Direction, Env, Kind, NodeId};
use sim::system::kv::KvSystem;
use sim::system::{
    Booted, BugInfo, Capabilities, DiskTracker, MessageClass, MessageSummary, PeerSetup, Recovered,
    System, SystemOptions, SystemUnderTest,
};
use std::sync::Arc;
use std::time::Duration;

/// A deliberate mistake, and the group or server that has it.
#[derive(Clone, Copy, Debug)]
pub enum Flaw {
    None,
    /// The group runs with this planted bug.
    Bug(u32, &'static str),
    /// The group never starts an election.
    NoElections(u32),
    /// The service of this server never applies an entry.
    NeverApplies(NodeId),
    /// Each server of the group sends a message to every server of the other groups each
    /// millisecond.
    Storm(u32),
    /// The server behaves as a member of the first group.
    WrongGroup(NodeId),
}

/// A system of independent groups, with a flaw in one group.
pub struct Groups<S> {
    inner: Arc<S>,
    flaw: Flaw,
}

impl<S: SystemUnderTest> Groups<S> {
    pub fn of(inner: S, flaw: Flaw) -> System {
        System::Raft(Arc::new(Groups { inner: Arc::new(inner), flaw }))
    }
}

impl<S: SystemUnderTest> SystemUnderTest for Groups<S> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn boot(&self, env: Env, mut setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        let own = &setup.groups[setup.group as usize - 1];
        assert!(own.contains(&setup.me) && own == &setup.servers, "{setup:?}");
        let (me, group, mut applies) = (setup.me, setup.group, true);
        match self.flaw {
            Flaw::Bug(of, name) if of == group => setup.bug = Some(name.into()),
            Flaw::NoElections(of) if of == group => {
                setup.knobs.election =
                    DurationRange::of(SimDuration::secs(3_000), SimDuration::secs(3_001));
            }
            Flaw::NeverApplies(node) if node == me => applies = false,
            Flaw::Storm(of) if of == group => storm(&env, &setup),
            Flaw::WrongGroup(node) if node == me => {
                setup.servers = setup.groups[0].clone();
                setup.servers.push(me);
                setup.voters = setup.servers.clone();
            }
            _ => {}
        }
        let booting = self.inner.boot(env, setup);
        Box::pin(async move {
            let booted = booting.await?;
            Ok(if applies { booted } else { Booted { applies: Box::pin(pending()), ..booted } })
        })
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        self.inner.recover(node, disk)
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        self.inner.clone().follow(node)
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        self.inner.decode(kind, direction, body)
    }

    fn kinds(&self, part: MessageClass) -> &'static [Kind] {
        self.inner.kinds(part)
    }

    fn options(&self) -> SystemOptions {
        let inner = self.inner.options();
        let mut options = SystemOptions::default();
        options.capabilities = Capabilities { groups: true, ..inner.capabilities };
        options.decodes_messages = inner.decodes_messages;
        options
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        self.inner.as_kv()
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.inner.bugs()
    }
}

fn storm(env: &Env, setup: &PeerSetup) {
    let others = setup.groups.iter().filter(|group| !group.contains(&setup.me)).flatten();
    let others: Vec<NodeId> = others.copied().collect();
    let sender = env.clone();
    env.spawn(async move {
        loop {
            for &other in &others {
                sender.send(other, Kind::new("storm"), Vec::new());
            }
            sender.sleep(Duration::from_millis(1)).await;
        }
    });
}
