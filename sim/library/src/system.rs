//! A library with this package's store and service, as a system under test.

use crate::service::{CLIENT, KvClerks, describe_client_message};
use crate::store::{self, StoreTracker};
use futures::future::BoxFuture;
use labrpc::persister::Directory;
use labrpc::{Direction, Env, Kind, NodeId, settings};
use sim_model::UserProgram;
use sim_model::plan::Plan;
use sim_model::system::kv::KvSystem;
use sim_model::system::{
    Booted, DiskTracker, MessageClass, MessageSummary, PeerSetup, Recovered, RunChecker,
    SystemOptions, SystemUnderTest,
};
use sim_scenarios::Suite;
use std::sync::Arc;

/// What differs between libraries whose servers use a [`LogStore`](crate::LogStore) and a
/// [`KvService`](crate::KvService). Each method is that of [`SystemUnderTest`], but never sees the
/// messages of clients.
#[expect(missing_docs, reason = "`SystemUnderTest` documents the methods")]
pub trait RaftLibrary: Send + Sync + 'static {
    /// The names of the suite for Raft alone, and of the suite with a key/value service.
    const SUITES: [&'static str; 2];

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>>;

    fn options(&self) -> SystemOptions {
        SystemOptions::default()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind];

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary>;

    fn describe(&self, _kind: Kind, _direction: Direction, _body: &[u8]) -> Option<String> {
        None
    }

    fn flaw(&self, _kind: Kind, _direction: Direction, _body: &[u8]) -> Option<String> {
        None
    }

    fn adapt_plan(&self, _plan: &mut Plan) {}

    fn module(&self) -> Option<&str> {
        None
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        None
    }

    fn checkers(&self, _plan: &Plan) -> Vec<Box<dyn RunChecker>> {
        Vec::new()
    }
}

/// The two [suites](RaftLibrary::SUITES) of a library.
pub fn suites(library: impl RaftLibrary) -> [Suite; 2] {
    let library = Arc::new(library);
    [false, true].map(|has_clerks| crate::suite(WithStore { library: library.clone(), has_clerks }))
}

struct WithStore<L> {
    library: Arc<L>,
    /// Whether clerks use the service. Otherwise the runner proposes and reads at the servers.
    has_clerks: bool,
}

impl<L: RaftLibrary> SystemUnderTest for WithStore<L> {
    fn name(&self) -> &'static str {
        L::SUITES[usize::from(self.has_clerks)]
    }

    fn as_kv(&self) -> Option<&dyn KvSystem> {
        self.has_clerks.then_some(&KvClerks)
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        store::recover(node, disk)
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        Box::new(StoreTracker::new(node))
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        match class {
            MessageClass::ClientRequest | MessageClass::ClientReply => &[CLIENT],
            _ => self.library.kinds(class),
        }
    }

    fn decode(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        (kind != CLIENT).then(|| self.library.decode(kind, direction, body))?
    }

    fn describe(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        match kind == CLIENT {
            true => describe_client_message(direction, body),
            false => self.library.describe(kind, direction, body),
        }
    }

    fn flaw(&self, kind: Kind, direction: Direction, body: &[u8]) -> Option<String> {
        (kind != CLIENT).then(|| self.library.flaw(kind, direction, body))?
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        self.library.boot(env, setup)
    }

    fn options(&self) -> SystemOptions {
        let mut options = self.library.options();
        options.decodes_messages = true;
        options.supported_settings.push(settings::LOG_REWRITE_BYTES.name);
        options
    }

    fn adapt_plan(&self, plan: &mut Plan) {
        self.library.adapt_plan(plan);
    }

    fn module(&self) -> Option<&str> {
        self.library.module()
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        self.library.program()
    }

    fn checkers(&self, plan: &Plan) -> Vec<Box<dyn RunChecker>> {
        self.library.checkers(plan)
    }
}
