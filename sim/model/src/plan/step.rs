//! The script of a plan: actions and expectations, step by step.
//!
//! The course's tests react to the run: "wait for a leader, disconnect it, and expect the others to
//! elect a new one". Here [`Action`]s and [`Step`]s express such reactions as data, which can be
//! printed, saved, edited, and shrunk.

use super::kv::KvOp;
use super::selector::Selector;
use crate::plan::MessageClass;
use labrpc::sim::{CrashTiming, DiskConditions, DurationRange, Effect, NetConditions, SimDuration};
use serde::{Deserialize, Serialize};

/// The pattern that matches all files in [`Action::Corrupt`] and [`Action::Truncate`].
pub const ANY_FILE: &str = "*";

/// An action on the simulated world or its clients. Only requests to servers take virtual time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Action {
    /// Cut the links from one set of servers to another, in one direction.
    Cut {
        /// Senders.
        from: Selector,
        /// Receivers.
        to: Selector,
    },
    /// Restore the links from one set of servers to another, in one direction.
    Restore {
        /// Senders.
        from: Selector,
        /// Receivers.
        to: Selector,
    },
    /// Cut the links between a client and these servers, in both directions and for the rest of the
    /// run.
    CutClient {
        /// Number of the client, from 1.
        client: u32,
        /// The servers.
        from: Selector,
    },
    /// Isolate each of these servers from every other server, selected or not: the course's
    /// `disconnect`.
    #[serde(rename = "disconnect")]
    DisconnectFromServers(Selector),
    /// Connect these servers to each other and to every server that is not disconnected: the
    /// course's `connect`.
    Connect(Selector),
    /// Partition the network: servers in different parts cannot communicate. The servers that no
    /// selector matches form one more part.
    Partition(Vec<Selector>),
    /// Restore every link.
    Heal,
    /// Crash servers. With `power`, their disks may also lose or tear unsynced writes.
    Crash {
        /// The servers that crash.
        who: Selector,
        /// Whether the power fails. Unsynced writes may then be lost or torn.
        #[serde(default)]
        power: bool,
    },
    /// Start the selected servers that are down.
    Restart(Selector),
    /// Start servers of each group, picked by the seed, until at least this many of the group are
    /// running.
    KeepRunning {
        /// Number of running servers in each group.
        at_least: u32,
    },
    /// Connect servers of each group, picked by the seed, until at least this many of the group are
    /// connected.
    KeepConnected {
        /// Number of connected servers in each group.
        at_least: u32,
    },
    /// Pause servers: they execute nothing until resumed.
    Pause(Selector),
    /// Resume paused servers.
    Resume(Selector),
    /// Arm a crash point: crash each server at its nth matching effect from now on.
    CrashAt {
        /// The servers that crash.
        who: Selector,
        /// The kind of effect.
        effect: Effect,
        /// Only effects whose subject starts with this prefix: a message kind, an event name, or a
        /// file name.
        #[serde(default)]
        on: String,
        /// Which matching effect triggers the crash, from 1.
        nth: u32,
        /// Whether the server crashes before or after the effect.
        edge: CrashTiming,
        /// Whether the power fails. Unsynced writes may then be lost or torn.
        #[serde(default)]
        power: bool,
        /// Restart the server after this delay, unless it has started meanwhile.
        #[serde(default)]
        back_after: Option<SimDuration>,
    },
    /// Set the rate of clocks.
    ClockRate {
        /// The servers whose clocks change.
        who: Selector,
        /// Local time per virtual time, in parts per million. 1,000,000 is a correct clock.
        ppm: u32,
    },
    /// Move clocks forward.
    ClockJump {
        /// The servers whose clocks jump.
        who: Selector,
        /// Length of the jump.
        by: SimDuration,
    },
    /// Replace the disk model of servers.
    Disk {
        /// The servers whose disks change.
        who: Selector,
        /// The new disk model.
        conditions: DiskConditions,
    },
    /// Stall disks: no operation completes for some time.
    StallDisk {
        /// The servers whose disks stall.
        who: Selector,
        /// Duration of the stall.
        span: SimDuration,
    },
    /// Override `Knobs::apply_lag`, the time that services need to apply an entry. Has no effect on
    /// systems with their own state machine.
    SlowService {
        /// The servers whose services slow down.
        who: Selector,
        /// Time to apply one entry.
        lag: DurationRange,
    },
    /// Process messages sequentially, each with a fixed cost. A server under more load becomes
    /// slower.
    Busy {
        /// The servers that slow down.
        who: Selector,
        /// Processing time of each message.
        each: SimDuration,
        /// Only messages of these classes. Empty: all messages.
        #[serde(default)]
        classes: Vec<MessageClass>,
    },
    /// Make all writes of a server that is down durable, and then flip a bit in one of its files.
    /// If the server can detect the damage, it must repair the file or refuse to start. Damage to
    /// the last write of a log looks like a torn write. So the server starts, but has forgotten the
    /// damaged data.
    Corrupt {
        /// The servers whose files are damaged. Running servers are skipped.
        who: Selector,
        /// Prefix of the file name. Only the first file that matches is damaged. If it contains
        /// `*`, it is a pattern instead, and the byte is chosen as for [`Action::Truncate`].
        file: String,
        /// Offset of the damaged byte.
        offset: u64,
        /// Skip a server unless its files are intact, its log is committed, and the others are a
        /// majority of its group. Use this only for damage that the server can detect. A system
        /// with engines must then repair a damaged log by the end of the run.
        #[serde(default)]
        safely: bool,
    },
    /// Replace the network model.
    Net(NetConditions),
    /// Add a rule that acts on certain messages from now on.
    Rule {
        /// Name by which other actions remove the rule, and release or drop the messages that it
        /// holds.
        name: String,
        /// Senders. Ignored for `client-request`: all clients are senders.
        from: Selector,
        /// Receivers. Ignored for `client-reply`: all clients are receivers.
        to: Selector,
        /// Message classes. Empty: all messages.
        #[serde(default)]
        classes: Vec<MessageClass>,
        /// Share of the matching messages, in parts per million. `None`: all.
        #[serde(default)]
        chance: Option<u32>,
        /// Number of matching messages to ignore first.
        #[serde(default)]
        skip: u32,
        /// Maximum number of messages to act on. `None`: no limit.
        #[serde(default)]
        take: Option<u32>,
        /// What the rule does to a message.
        action: RuleAction,
    },
    /// Remove a rule. Messages that it holds stay held.
    RemoveRule(String),
    /// Deliver the messages that a rule holds.
    Release(String),
    /// Drop the messages that a rule holds.
    DropHeld(String),
    /// Propose commands to each of these servers that believes it is the leader. Do not wait until
    /// the commands are committed.
    Propose {
        /// The servers that receive the proposals.
        to: Selector,
        /// Number of commands.
        count: u32,
        /// Size of each command in bytes. Sizes below 16 count as 16.
        #[serde(default)]
        size: u32,
        /// Tag under which later steps refer to these commands.
        #[serde(default)]
        tag: String,
    },
    /// Ask the leader to transfer its leadership.
    Transfer {
        /// The new leader. If several servers match, the first one of each group.
        to: Selector,
    },
    /// Set the desired voters of each group in which the selector matches a server. An
    /// administrator then requests one membership change after another from a server that claims to
    /// lead the group, until exactly these servers are the voters of the group or the plan sets
    /// other voters. `none` stops the administrator in all groups. Requires
    /// [`Plan::voters`](super::Plan::voters).
    Reconfigure {
        /// The desired voters. The selector is evaluated once, when the action runs.
        voters: Selector,
    },
    /// Request a read index from each of these servers that believes it is the leader. The oracle
    /// checks the replies.
    Read {
        /// The servers to ask.
        from: Selector,
    },
    /// Queue an operation at a client that has no operations of its own. The client runs it after
    /// the operations that were queued earlier. Do not wait for the result.
    Invoke {
        /// Number of the client, from 1.
        client: u32,
        /// The operation.
        op: KvOp,
    },
    /// Pause clients: for this long, no client starts the next of its own operations. Pending
    /// operations and those of [`Action::Invoke`] continue.
    PauseClients(SimDuration),
    /// Bind a name to the servers that match now. Later changes do not affect the binding.
    Bind {
        /// The name.
        name: String,
        /// The servers.
        who: Selector,
    },
    /// Start counting messages and bytes under a name.
    Count(String),
    /// Make all writes of a server that is down durable, and then cut off the end of one of its
    /// files.
    Truncate {
        /// The servers whose files are truncated. Running servers are skipped.
        who: Selector,
        /// Pattern for the path from `/`, in which `*` stands for any characters.
        file: String,
        /// Any number. It selects a kind of file among those that match, a file of that kind, and
        /// the first byte that is lost. Paths that differ only in numbers are of one kind.
        offset: u64,
    },
    /// Truncate the log files of servers that are down: the last records are gone, although they
    /// were durable. Such a server starts, but has forgotten entries, its vote or its term.
    TruncateLog {
        /// The servers whose logs are truncated. Running servers are skipped.
        who: Selector,
        /// Number of records to remove. An entry is one record, and so is a change to the term or
        /// the vote.
        records: u32,
        /// Skip a server unless it loses only committed entries that a majority still stores.
        #[serde(default)]
        safely: bool,
    },
    /// Take an image of everything that is durable on the disks of servers.
    TakeImage {
        /// The servers whose disks are copied.
        who: Selector,
        /// Name by which other actions refer to the image. Each server has its own image of this
        /// name. The script, the faults and the triggers share the images.
        name: String,
    },
    /// Restore an earlier image on the disks of servers that are down. The servers lose everything
    /// that became durable after the image.
    RollBack {
        /// The servers whose disks are replaced. Running servers are skipped.
        who: Selector,
        /// Name of the image.
        to: String,
        /// Skip a server if its group may still need the disk: see [`Action::Wipe`].
        #[serde(default)]
        safely: bool,
    },
    /// Remove all files of servers that are down.
    Wipe {
        /// The servers whose disks are emptied. Running servers are skipped.
        who: Selector,
        /// Skip a server if its group may still need the disk. The group does not need it if all
        /// other servers would refuse the server, all entries on the disk are committed, and the
        /// healthy servers among the others are a majority.
        #[serde(default)]
        safely: bool,
    },
    /// Start a second process under the id of a server, on an image of its disk. Nothing happens
    /// unless each other server remembers a later boot than that of the image: otherwise it could
    /// take the second process for the restarted server. Only one second process can run at a time.
    Clone {
        /// The server. If several match, the first one.
        who: Selector,
        /// Name of the image.
        from: String,
        /// The servers that exchange messages with the second process. Their messages to the server
        /// reach the second process instead of the first.
        near: Selector,
        /// How long the second process runs, unless another server refuses it earlier.
        lasts: SimDuration,
    },
}

/// What a rule does to a matching message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RuleAction {
    /// Leave the message to the network model, and skip all later rules.
    Pass,
    /// Drop the message.
    Drop,
    /// Add this delay to the latency of the message.
    Delay(DurationRange),
    /// Deliver the message, and a copy with this additional delay.
    Duplicate(DurationRange),
    /// Hold the message until `release` delivers it or `drop-held` drops it.
    Hold,
}

/// One step of the script.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    /// Run an action.
    Do(Action),
    /// Let time pass.
    Sleep(SimDuration),
    /// Wait until one of these servers is the leader. If they belong to several groups, each of
    /// those groups must have a leader.
    WaitLeader {
        /// The servers that may become the leader.
        of: Selector,
        /// Time limit. Exceeding it violates `progress`.
        within: SimDuration,
    },
    /// Expect that none of these servers is the leader after some time.
    ExpectNoLeader {
        /// The servers to check.
        of: Selector,
        /// Time to wait before the check.
        after: SimDuration,
    },
    /// Expect that the running members of each group are in the same term and stay in it.
    ExpectStableTerm {
        /// Duration of the observation.
        span: SimDuration,
    },
    /// Propose a command, again if necessary, until all these servers have applied it. If the
    /// servers belong to several groups, do so in one group after another.
    Agree {
        /// Number of commands, committed one after another.
        #[serde(default = "one")]
        count: u32,
        /// Size of each command in bytes. Sizes below 16 count as 16.
        #[serde(default)]
        size: u32,
        /// The servers that may receive the proposals. They must include a server of each group
        /// that `on` selects.
        #[serde(default = "all")]
        via: Selector,
        /// The servers that must apply the commands.
        on: Selector,
        /// Time limit of each command. Exceeding it violates `progress`.
        within: SimDuration,
    },
    /// Expect that every command with this tag is applied by the selected servers of its group.
    ExpectCommitted {
        /// Tag of the commands.
        tag: String,
        /// The servers that must apply them.
        on: Selector,
        /// Time limit. Exceeding it violates `agreement`.
        within: SimDuration,
    },
    /// Expect that no command with this tag has been committed.
    ExpectNotCommitted {
        /// Tag of the commands.
        tag: String,
    },
    /// Expect that the numbers of messages and bytes since the start of a count are within these
    /// limits.
    ExpectCount {
        /// Name of the count.
        since: String,
        /// Only messages of these classes. Empty: all messages.
        #[serde(default)]
        classes: Vec<MessageClass>,
        /// Maximum number of messages.
        #[serde(default)]
        at_most: Option<u64>,
        /// Minimum number of messages.
        #[serde(default)]
        at_least: Option<u64>,
        /// Maximum number of bytes.
        #[serde(default)]
        bytes: Option<u64>,
    },
    /// Wait for a condition.
    Await {
        /// The condition.
        condition: Condition,
        /// Time limit. `on_timeout` says what happens when it is exceeded.
        within: SimDuration,
        /// What happens at the time limit.
        #[serde(default)]
        on_timeout: OnTimeout,
    },
    /// Wait until all clients have completed their operations.
    AwaitClients {
        /// Time limit. Exceeding it violates `progress`.
        within: SimDuration,
    },
    /// Expect that at most this many operations of all clients have ended without a reply, since
    /// the start of the run.
    ExpectFailedOperations {
        /// Number of operations. Exceeding it violates `availability`.
        at_most: u32,
    },
    /// Expect that the latest stale read has stated an age in this range. Otherwise the run
    /// violates `read-age`. If that read has failed or stated no age, the rest of the script is
    /// skipped.
    ExpectAge(DurationRange),
    /// Expect that the digest of the state depends on each byte of the durable snapshot of each of
    /// these servers, and on its length. Otherwise the run violates `complete-digest`. If a server
    /// has no snapshot of at most 16 KiB with a digest, the rest of the script is skipped.
    ExpectCompleteDigest(Selector),
    /// Expect that all these servers are down because they refused to recover from their disks.
    ExpectRecoveryRefused(Selector),
    /// Expect that the durable files of each of these servers shrink to a given size or less.
    ExpectDiskUsage {
        /// The servers to check.
        on: Selector,
        /// Maximum size of the log, the snapshots, and all other files together, in bytes.
        at_most: u64,
        /// Time limit. Exceeding it violates `disk-size`.
        within: SimDuration,
    },
    /// Repeat steps.
    Repeat {
        /// Number of repetitions.
        times: u32,
        /// The repeated steps.
        steps: Vec<Step>,
    },
}

fn one() -> u32 {
    1
}

fn all() -> Selector {
    Selector::All
}

/// A condition to wait for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Condition {
    /// All these servers are down.
    Down(Selector),
    /// All these servers are running.
    Up(Selector),
    /// A rule holds at least this many messages.
    Held {
        /// Name of the rule.
        rule: String,
        /// Number of messages.
        count: u32,
    },
    /// The durable log of each of these servers reaches the commit index of its group.
    CaughtUp(Selector),
    /// Each of these servers has durably stored all commands with this tag that were proposed to
    /// its group. At least one must have been proposed.
    Stored {
        /// Tag of the commands.
        tag: String,
        /// The servers to check.
        on: Selector,
    },
    /// Each of these servers has a durable snapshot.
    Snapshot(Selector),
    /// The desired voters are in force, and the change is committed.
    Reconfigured,
    /// One of these servers is the leader. If they belong to several groups, each of those groups
    /// has a leader.
    LeaderAmong(Selector),
    /// A client has completed this many operations of [`Action::Invoke`], with any outcome.
    Completed {
        /// Number of the client, from 1.
        client: u32,
        /// Number of operations since the start of the run.
        count: u32,
    },
}

/// What happens when a condition does not hold in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnTimeout {
    /// The run fails: `progress` is violated.
    #[default]
    Violation,
    /// The script continues with the next step.
    Continue,
    /// The rest of the script is skipped, because the situation that it tests did not occur.
    SkipRest,
}
