//! Shows how to replicate a state machine of your own: a bank account on three simulated servers.
//!
//! ```sh
//! cargo run --example own_state_machine
//! ```
//!
//! The network loses half of all replies. A client without a reply cannot know whether its deposit
//! was executed, so it sends the deposit again. The service must execute each deposit only once.

use labrpc::sim::{DiskConditions, NetConditions, NoObserver, RunLimits, Setup, SimCommand, run};
use labrpc::{Env, Index, Kind, NodeId};
use shardlab::raft;
use shardlab::rsm::{self, Malformed, RetryPolicy, ServerParts, ServiceConfig, StateMachine};
use std::sync::Arc;
use std::time::Duration;

/// The state: the balance of an account.
#[derive(Debug)]
struct Account(u64);

impl StateMachine for Account {
    const TAG: u8 = b'a';
    type Settings = ();
    /// The amount to deposit.
    type Command = u64;
    /// The balance after the deposit.
    type Reply = u64;
    type Query = ();
    type Answer = u64;

    fn new((): &()) -> Account {
        Account(0)
    }
    fn apply(&mut self, _: Index, amount: &u64) -> u64 {
        self.0 += amount;
        self.0
    }
    fn query(&self, (): &()) -> u64 {
        self.0
    }
    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().to_vec()
    }
    fn restore((): &(), bytes: &[u8]) -> Result<Account, Malformed> {
        bytes.try_into().map(|bytes| Account(u64::from_le_bytes(bytes))).map_err(|_| Malformed)
    }
    fn digest(&self) -> u64 {
        rsm::digest::of(&self.0)
    }
}

const SERVERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const CLIENT: NodeId = NodeId(4);
const KINDS: rsm::Kinds = rsm::Kinds {
    register: Kind::new("account session"),
    operate: Kind::new("account deposit"),
    query: Kind::new("account balance"),
};

struct AccountConfig {
    me: NodeId,
    bug: Option<rsm::Bug>,
}

impl rsm::ServerConfig for AccountConfig {
    type Machine = Account;

    fn into_parts(self, _: &Env) -> ServerParts<Account> {
        ServerParts {
            raft: raft::Config::new(self.me, SERVERS),
            options: raft::DriverOptions::new(self.me.to_string()),
            service: ServiceConfig { bug: self.bug, ..ServiceConfig::default() },
            settings: (),
            reconciler: None,
        }
    }
}

async fn server(env: Env, me: NodeId, bug: Option<rsm::Bug>) {
    rsm::Server::boot(env, AccountConfig { me, bug }, None).await.expect("the disk is empty");
}

async fn client(env: Env) {
    let policy = RetryPolicy { attempt_timeout: Duration::from_millis(50), ..Default::default() };
    let mut clerk = rsm::ServiceClerk::<Account>::new(env, SERVERS.to_vec(), KINDS, policy);
    for _ in 0..20 {
        clerk.command(1).await.expect("a majority of the servers runs");
    }
    let (_, balance) = clerk.query(()).await.expect("a majority of the servers runs");
    println!("20 deposits of 1: the balance is {balance}");
}

fn simulate(bug: Option<rsm::Bug>) {
    // In parts per million: half of all replies are lost.
    let net = NetConditions { drop_reply: 500_000, ..NetConditions::default() };
    let (limits, observer) = (RunLimits::default(), Box::new(NoObserver));
    let setup = Setup { seed: 1, schedule: 1, net, limits, observer };
    let finished = run(setup, |lab| async move {
        let start = |node, boot| {
            lab.add_node(node, DiskConditions::default(), boot);
            lab.execute(SimCommand::Boot { node });
        };
        for me in SERVERS {
            start(me, Arc::new(move |env| Box::pin(server(env, me, bug))));
        }
        start(CLIENT, Arc::new(|env| Box::pin(client(env))));
        // Virtual time: the simulation skips from one event to the next.
        lab.sleep(Duration::from_secs(60)).await;
    });
    finished.outcome.expect("no node panics");
}

fn main() {
    for bug in [None, Some(rsm::Bug::NoDedup)] {
        println!("planted bug: {}", bug.map_or("none", rsm::Bug::name));
        // A simulation is repeatable only on a new thread.
        std::thread::spawn(move || simulate(bug)).join().expect("the simulation does not panic");
    }
}
