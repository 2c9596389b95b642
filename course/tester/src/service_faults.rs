//! Faults for the services of labs 2, 4 and 5, and the swarms that mix them.
//!
//! The fault families of the laboratory strike any server, for seconds. These faults stay within
//! one group and are short, because a grading runs each swarm with many seeds.

use labrpc::Rng;
use labrpc::sim::{CrashTiming, DurationRange, Effect, LatencyTail, NetConditions, SimDuration};
use sim::plan::{Action, Plan, RuleAction, Selector};
use sim::scenario::ELECTION_TIMEOUT;
use sim::system::MessageClass::{self, AppendReply};
use std::ops::RangeInclusive;

/// On a good network, a leader replicates an entry or wins an election within this time.
pub const MOMENT: SimDuration = SimDuration::millis(10);

/// Draws a duration from a range of milliseconds.
pub fn millis_in(rng: &mut Rng, range: RangeInclusive<u64>) -> SimDuration {
    SimDuration::millis(rng.in_range(range))
}

/// Delays that outlast the timeout of a clerk, so that a request arrives after its retransmission.
pub fn late_messages(ppm: u32) -> Vec<LatencyTail> {
    vec![LatencyTail { ppm, delay: DurationRange::millis(60, 1_200) }]
}

/// A network without duplicates. Only its late messages are slower than those of the course.
pub fn draw_network(rng: &mut Rng) -> NetConditions {
    let (fastest, slowest) = *rng.pick(&[(1, 1), (1, 3), (1, 3), (1, 10), (1, 27)]);
    NetConditions {
        delay: DurationRange::millis(fastest, slowest),
        drop: *rng.pick(&[0, 0, 20_000, 100_000]),
        drop_reply: *rng.pick(&[0, 20_000, 100_000]),
        tails: if rng.chance(500_000) { late_messages(30_000) } else { Vec::new() },
        ..NetConditions::default()
    }
}

/// The same network, on which servers execute calls but no reply arrives.
pub fn without_replies(net: &NetConditions) -> Action {
    Action::Net(NetConditions { drop_reply: 1_000_000, ..net.clone() })
}

/// Makes the election timeout of a server expire.
pub fn hurry(who: Selector) -> Action {
    Action::ClockJump { who, by: ELECTION_TIMEOUT }
}

/// Calls are spared: see [`crate::workload::check_no_duplicates`].
fn duplicate_raft_messages() -> Action {
    use MessageClass::{Append, Install, InstallReply, VoteReply, VoteRequest};
    Action::Rule {
        name: "duplicates".into(),
        from: Selector::All,
        to: Selector::All,
        classes: vec![VoteRequest, VoteReply, Append, AppendReply, Install, InstallReply],
        chance: Some(50_000),
        skip: 0,
        take: None,
        action: RuleAction::Duplicate(DurationRange::millis(0, 700)),
    }
}

#[derive(Clone, Copy)]
enum GroupFault {
    Isolation,
    OneWayLinks,
    CutLink,
    Crash,
    CrashWithinStep,
    PowerFailure,
    Pause,
    LostReplies,
}

const GROUP_FAULTS: [(&str, GroupFault); 8] = [
    ("partitions", GroupFault::Isolation),
    ("one-way links", GroupFault::OneWayLinks),
    ("single cut links", GroupFault::CutLink),
    ("crashes", GroupFault::Crash),
    ("crashes between two messages", GroupFault::CrashWithinStep),
    ("power failures of a group", GroupFault::PowerFailure),
    ("pauses", GroupFault::Pause),
    ("lost replies", GroupFault::LostReplies),
];

impl GroupFault {
    /// The action that strikes `$victim` in a group, and the action that ends the fault.
    fn draw(self, rng: &mut Rng, group: Selector, net: &NetConditions) -> (Action, Action) {
        let who = Selector::bound("victim");
        let others = group.clone().and(who.clone().not());
        let (restart, is_heads) = (Action::Restart(group.clone()), rng.chance(500_000));
        match self {
            GroupFault::Isolation => (Action::DisconnectFromServers(who), Action::Heal),
            GroupFault::OneWayLinks => {
                let (from, to) = if is_heads { (who, others) } else { (others, who) };
                (Action::Cut { from, to }, Action::Heal)
            }
            GroupFault::CutLink => (Action::Cut { from: who, to: others.any(1) }, Action::Heal),
            GroupFault::Crash => (Action::Crash { who, power: is_heads }, restart),
            GroupFault::CrashWithinStep => {
                let crash = Action::CrashAt {
                    who,
                    effect: Effect::Send,
                    on: String::new(),
                    nth: rng.in_range(1..=4) as u32,
                    edge: if is_heads { CrashTiming::Before } else { CrashTiming::After },
                    power: true,
                    back_after: Some(MOMENT),
                };
                (crash, restart)
            }
            GroupFault::PowerFailure => (Action::Crash { who: group, power: true }, restart),
            GroupFault::Pause => (Action::Pause(who.clone()), Action::Resume(who)),
            GroupFault::LostReplies => (without_replies(net), Action::Net(net.clone())),
        }
    }
}

/// A series of faults. Each seed has its own network, and only some kinds of faults.
pub struct FaultSeries {
    /// The groups that the faults strike.
    pub groups: RangeInclusive<u32>,
    /// The number of faults.
    pub count: u32,
    /// The longest fault, and the longest time between two faults, in milliseconds.
    pub longest: u64,
    /// Whether clocks may jump, so that a leader is replaced before its clients time out.
    pub hurries_elections: bool,
}

impl FaultSeries {
    /// Replaces the network of a plan, and appends the faults to its script.
    pub fn add_to(self, plan: &mut Plan, rng: &mut Rng) {
        plan.net = draw_network(rng);
        let mut kinds = GROUP_FAULTS.to_vec();
        rng.shuffle(&mut kinds);
        kinds.truncate(rng.in_range(1..=4) as usize);
        plan.sampled.extend(kinds.iter().map(|(name, _)| format!("faults: {name}")));
        if rng.chance(400_000) {
            plan.sampled.push("faults: duplicates between servers".into());
            plan.act(duplicate_raft_messages());
        }
        let groups = Vec::from_iter(self.groups.map(Selector::Group));
        for _ in 0..self.count {
            let group = rng.pick(&groups).clone();
            let role = if rng.chance(750_000) { Selector::Leader } else { Selector::Followers };
            let (fault, remedy) = rng.pick(&kinds).1.draw(rng, group.clone(), &plan.net);
            plan.sleep(millis_in(rng, self.longest / 4..=self.longest));
            plan.bind("victim", group.clone().and(role).any(1)).act(fault);
            if self.hurries_elections && rng.chance(600_000) {
                plan.sleep(millis_in(rng, 0..=60));
                plan.act(hurry(group.and(Selector::Followers).any(1)));
            }
            plan.sleep(millis_in(rng, 10..=self.longest)).act(remedy);
        }
    }
}
