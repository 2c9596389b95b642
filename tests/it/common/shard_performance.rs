//! Measures runs of many groups in virtual time, for the `groups` benchmark and a test.

use super::throughput::{self, completed};
use labrpc::{Event, ShardChange, Time};
use shardlab::rsm::lab::SimAdapter;
use shardlab::shardkv::lab::ShardlabShards;
use shardlab::shardmaster::{ShardId, shard_of};
use sim::plan::{Knobs, Plan};
use sim::runner::{Record, RunOutcome, RunReport, run_plan};
use sim::scenario::shard::{self, MOVES_AT, one_move};
use sim::system::System;
use std::sync::Arc;
use std::time::Duration;

/// The round-trip time of a message in the runs that measure a move.
pub const ROUND_TRIP: Duration = Duration::from_millis(2);

fn run(plan: &Plan) -> RunReport {
    let system = System::Raft(Arc::new(SimAdapter(ShardlabShards)));
    assert_eq!(plan.check(), Ok(()));
    let report = run_plan(&system, plan, Record::Nothing);
    assert_eq!(report.outcome, RunOutcome::Ok, "{}", plan.scenario);
    report
}

/// Returns the number of completed operations per second with this number of groups.
pub fn operations_per_second(groups: u32) -> f64 {
    throughput::operations_per_second(&run(&shard::throughput(groups, 1)))
}

/// The measurements of one shard's move between groups.
pub struct Move {
    /// Bytes of the shard's keys and values. Versions and lengths add a few more on the wire.
    pub bytes: usize,
    /// The time that these bytes take on one link.
    pub wire: Duration,
    /// From the moment when both groups have the configuration until the new owner serves the
    /// shard.
    pub duration: Duration,
    /// Latencies of operations on other shards during the move, in ascending order.
    pub during: Vec<Duration>,
    /// Latencies of the same operations before and after the move, in ascending order.
    pub baseline: Vec<Duration>,
}

impl Move {
    /// The longest acceptable duration: three round trips, plus the time to send all bytes twice,
    /// to the new leader and from there to its followers.
    pub fn limit(&self) -> Duration {
        ROUND_TRIP * 3 + self.wire * 2
    }

    /// The worst latency during the move, relative to the worst at other times.
    pub fn slowdown(&self) -> f64 {
        let longest =
            |times: &[Duration]| times.last().expect("some operations completed").as_secs_f64();
        longest(&self.during) / longest(&self.baseline)
    }
}

/// The first `count` keys whose shard satisfies the predicate.
fn keys(count: usize, in_shard: impl Fn(ShardId) -> bool) -> Vec<String> {
    let shards = Knobs::default().shards;
    let names = (0..).map(|nth| format!("key-{nth:08}"));
    names.filter(|key| in_shard(shard_of(key.as_bytes(), shards))).take(count).collect()
}

/// Measures the move of a shard with this number of keys.
pub fn measure_move(count: usize) -> Move {
    let (value, heavy) = (100, keys(count, |shard| shard.0 == 0));
    let plan = one_move(&heavy, &keys(40, |shard| shard.0 != 0), value);
    let report = run(&plan);
    let bytes: usize = heavy.iter().map(|key| key.len() + value).sum();
    let wire = Duration::from_secs_f64(
        bytes as f64 / plan.net.bandwidth.expect("the bandwidth is limited") as f64,
    );
    let (from, to) = move_interval(&report);
    let (mut during, mut baseline) = (Vec::new(), Vec::new());
    for (begun, ended) in report.history.operations.iter().filter_map(completed) {
        if begun < MOVES_AT.0 - Duration::from_secs(2) {
            // The clients are still filling the shard.
        } else if begun < to && ended > from {
            during.push(ended - begun);
        } else {
            baseline.push(ended - begun);
        }
    }
    during.sort_unstable();
    baseline.sort_unstable();
    Move { bytes, wire, duration: to - from, during, baseline }
}

/// The times at which both groups had adopted the configuration of the last move, and at which the
/// new owner served shard 0.
fn move_interval(report: &RunReport) -> (Duration, Duration) {
    let last = report.shards.iter().rev().find_map(|(at, event)| match event {
        Event::Shard { shard: 0, config, change: ShardChange::Installed { .. }, .. } => {
            Some((*at, *config))
        }
        _ => None,
    });
    let (served, config) = last.expect("the shard has moved");
    let adopted = report.shards.iter().filter_map(|(at, event)| match event {
        Event::ConfigAdopted { config: adopted_config, .. } if *adopted_config == config => {
            Some(*at)
        }
        _ => None,
    });
    let both = adopted.max().expect("both groups adopted the configuration");
    (both.since(Time::ZERO), served.since(Time::ZERO))
}
