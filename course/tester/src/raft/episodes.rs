//! Short periods of one fault each, from which the unreliable scenarios and the swarms are made.
//!
//! An episode ends its own fault, and expects nothing. The rules judge each step meanwhile. Times
//! are shares of the election timeout, so that an episode has its effect with all knobs.

use labrpc::Rng;
use labrpc::sim::{CrashTiming, DurationRange, Effect, SimDuration};
use sim::plan::MessageClass::{Append, AppendReply, Install, InstallReply, VoteReply, VoteRequest};
use sim::plan::Selector::{All, Followers, Leader};
use sim::plan::{Action, MessageClass, Plan, RuleAction, Selector};
use std::ops::RangeInclusive;

pub type Episode = fn(&mut EpisodeScript<'_>);

/// Each episode with the first part that can survive it, and its name.
pub const EPISODES: &[(&str, &str, Episode)] = &[
    ("3A", "isolated leaders", isolated_leader),
    ("3A", "partitions", partition),
    ("3A", "one-way links", one_way_links),
    ("3A", "split votes", split_vote),
    ("3A", "late votes", late_votes),
    ("3A", "lost heartbeats", lost_heartbeats),
    ("3A", "late requests", late_requests),
    ("3A", "pauses", pause),
    ("3B", "late acknowledgements", late_acknowledgements),
    ("3B", "lagging followers", lagging_follower),
    ("3C", "crashes within a step", crash_within_step),
    ("3C", "power failures", power_failure),
    ("3D", "late snapshots", late_snapshot),
    ("3D", "snapshots for candidates", snapshot_to_rival),
    ("3D", "slow services", slow_service),
];

/// A plan to which episodes add their steps.
pub struct EpisodeScript<'a> {
    pub plan: Plan,
    pub rng: &'a mut Rng,
    /// The most commands that a leader gets at once. 0 in part 3A.
    pub burst: u64,
}

impl EpisodeScript<'_> {
    /// A share of the longest election timeout.
    pub fn timeout(&self, percent: u64) -> SimDuration {
        SimDuration::micros(self.plan.knobs.election.max.nanos() / 100_000 * percent)
    }

    pub fn wait(&mut self, percent: RangeInclusive<u64>) {
        let percent = self.rng.in_range(percent);
        self.plan.sleep(self.timeout(percent));
    }

    /// Gives commands to each server that believes that it leads, and waits.
    pub fn work(&mut self, percent: RangeInclusive<u64>) {
        if self.burst > 0 && self.rng.chance(800_000) {
            self.plan.propose(Selector::Up, self.rng.in_range(1..=self.burst) as u32, "load");
        }
        self.wait(percent);
    }

    /// Makes the timeouts of servers expire now.
    pub fn expire(&mut self, who: Selector) {
        self.plan.act(Action::ClockJump { who, by: self.timeout(100) });
    }

    pub fn choose(&mut self, name: &str, who: Selector) -> Selector {
        self.plan.bind(name, who);
        Selector::bound(name)
    }

    fn delay(&mut self, class: MessageClass, percent: RangeInclusive<u64>) {
        let by = DurationRange::of(self.timeout(*percent.start()), self.timeout(*percent.end()));
        let action = *self.rng.pick(&[RuleAction::Delay(by), RuleAction::Duplicate(by)]);
        self.plan.rule("late", class, All, All, action);
    }
}

pub fn isolated_leader(script: &mut EpisodeScript<'_>) {
    script.plan.disconnect(Leader);
    script.work(80..=140);
    script.work(0..=30);
    script.plan.connect(All);
}

/// The leader keeps at most half of the servers.
pub fn partition(script: &mut EpisodeScript<'_>) {
    let side = match script.plan.servers / 2 - 1 {
        0 => Leader,
        mates => Leader.or(Followers.any(mates)),
    };
    script.plan.act(Action::Partition(vec![side]));
    script.work(80..=160);
    script.work(0..=30);
    script.plan.act(Action::Heal);
}

/// A leader is replaced without hearing of it. Its heartbeats then reach servers of a later term,
/// and only their replies can tell it.
pub fn one_way_links(script: &mut EpisodeScript<'_>) {
    let old = script.choose("old", Leader);
    script.plan.split(old.clone(), All);
    script.work(90..=130);
    script.plan.act(Action::Restore { from: old.clone(), to: All });
    script.work(30..=60);
    script.plan.act(Action::Restore { from: Leader.not(), to: old });
    script.wait(60..=90);
    script.plan.act(Action::Heal);
}

pub fn split_vote(script: &mut EpisodeScript<'_>) {
    let rivals = script.rng.in_range(2..=script.plan.servers.into()) as u32;
    script.plan.hold("rivals", VoteRequest, All, All);
    script.expire(All.any(rivals));
    script.wait(2..=10);
    script.plan.release("rivals");
    script.work(10..=60);
}

/// Votes or their requests arrive when their election is over.
pub fn late_votes(script: &mut EpisodeScript<'_>) {
    let class = *script.rng.pick(&[VoteReply, VoteReply, VoteRequest]);
    script.delay(class, 20..=200);
    script.expire(Followers.any(1));
    script.work(150..=250);
    script.plan.remove_rule("late");
}

/// Voters hear nothing from the winner, so their timers run out.
pub fn lost_heartbeats(script: &mut EpisodeScript<'_>) {
    script.plan.lose("silence", Append, All, All);
    script.work(80..=120);
    script.work(50..=120);
    script.plan.remove_rule("silence");
}

pub fn late_requests(script: &mut EpisodeScript<'_>) {
    script.delay(Append, 0..=200);
    script.work(20..=50);
    script.plan.remove_rule("late");
    script.work(10..=50);
}

pub fn pause(script: &mut EpisodeScript<'_>) {
    let who = script.rng.pick(&[Leader, All.any(1)]).clone();
    script.plan.act(Action::Pause(who));
    script.wait(50..=150);
    script.plan.act(Action::Resume(All));
}

pub fn late_acknowledgements(script: &mut EpisodeScript<'_>) {
    script.delay(AppendReply, 0..=250);
    script.work(10..=40);
    script.work(10..=40);
    script.plan.remove_rule("late");
}

pub fn lagging_follower(script: &mut EpisodeScript<'_>) {
    script.plan.disconnect(Followers.any(1));
    script.work(5..=15);
    script.work(5..=60);
    script.plan.connect(All);
}

/// Servers crash between two effects of an election or a command, and return at once.
pub fn crash_within_step(script: &mut EpisodeScript<'_>) {
    script.plan.act(Action::CrashAt {
        who: All.any(2),
        effect: *script.rng.pick(&[Effect::Send, Effect::Write, Effect::Sync]),
        on: String::new(),
        nth: script.rng.in_range(1..=3) as u32,
        edge: *script.rng.pick(&[CrashTiming::Before, CrashTiming::After]),
        power: true,
        back_after: Some(SimDuration::millis(1)),
    });
    if script.rng.chance(500_000) {
        script.expire(Followers.any(2));
    }
    script.work(30..=100);
}

pub fn power_failure(script: &mut EpisodeScript<'_>) {
    script.work(0..=1);
    script.plan.power_off(script.rng.pick(&[All, Leader, All.any(2)]).clone());
    script.wait(0..=30);
    script.plan.restart(All);
    script.wait(60..=110);
}

/// A snapshot or its reply arrives after later entries, or in a later term.
pub fn late_snapshot(script: &mut EpisodeScript<'_>) {
    let class = *script.rng.pick(&[Install, Install, InstallReply]);
    lagging_follower(script);
    script.delay(class, 5..=150);
    script.work(20..=40);
    script.plan.remove_rule("late");
}

/// A snapshot is the first request that the loser of an election gets from the winner.
pub fn snapshot_to_rival(script: &mut EpisodeScript<'_>) {
    script.plan.lose("entries", Append, All, Followers.any(1));
    script.work(5..=10);
    script.expire(Followers);
    script.wait(10..=10);
    script.work(5..=10);
    script.work(20..=40);
    script.plan.remove_rule("entries");
}

/// A snapshot of the leader overtakes the service of a follower.
pub fn slow_service(script: &mut EpisodeScript<'_>) {
    let slow = script.choose("slow", Followers.any(1));
    let lag = DurationRange::of(script.timeout(10), script.timeout(30));
    script.plan.act(Action::SlowService { who: slow.clone(), lag });
    script.work(15..=25);
    script.plan.disconnect(slow.clone());
    script.work(5..=15);
    script.plan.connect(slow.clone());
    script.work(20..=40);
    script.plan.act(Action::SlowService { who: slow, lag: script.plan.knobs.apply_lag });
}
