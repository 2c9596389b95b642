//! The names that the adapter of a system and its scenarios need: `use sim::prelude::*`.

pub use history::{Call, Expect, Reply};
pub use labrpc::persister::Directory;
pub use labrpc::sim::{DurationRange, NodeSet, Observed, SimDuration, View};
pub use labrpc::{Direction, Env, Index, Kind, NodeId, Term, Time};
pub use sim_model::checks::CheckInfo;
pub use sim_model::plan::{Action, Knobs, KvOp, MessageClass, Plan, Selector};
pub use sim_model::system::black_box::{
    BlackBox, BlackBoxClient, BlackBoxRun, BlackBoxUnderTest, LeaderProbe, Referee,
};
pub use sim_model::system::kv::{CallError, ClerkReply, ClerkSetup, KvClerk, KvSystem};
pub use sim_model::system::{
    ApplyMsg, Booted, BugInfo, Capabilities, CheckFailures, LogStep, MessageSummary, PeerSetup,
    RaftPeer, Recovered, RunChecker, System, SystemOptions, SystemUnderTest,
};
pub use sim_runner::replicated_log::{LogChecker, ReplicatedLog, StoredSlots};
pub use sim_scenarios::{PlanBuilder, Scenario, Suite};
