//! Snapshots keep logs short, and the number of messages stays in proportion to time and work.

use crate::ghost::{CheckResult, Fact, GhostState, GroupLoad, Invariant};
use labrpc::{EntryPayload, Index, NodeId, Time};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};
use sim_model::plan::Plan;
use sim_model::system::DurableChange;
use std::collections::VecDeque;
use std::time::Duration;

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "resources",
    property: "Snapshots keep the log within a small multiple of the snapshot threshold, and the \
               number of messages stays in proportion to time and committed entries",
    source: "§7; the course's tests of log size and message counts",
    lesson: "A log that is never compacted fills the disk, and retries without a limit flood the \
             network. Find out what stopped the snapshots, or which message repeats in the trace.",
    watches: &[
        FactKind::Booting,
        FactKind::Applied,
        FactKind::DurableEntry,
        FactKind::DurableTruncation,
        FactKind::DurableSnapshot,
        FactKind::DataLost,
    ],
    when: When::After,
    needs: Needs::Nothing,
};

/// Limit for the old entries of a log, as a multiple of the snapshot threshold. An old entry was
/// applied some time ago ([`RECENT`]), and no snapshot covers it yet. [`SLACK_ENTRIES`] more old
/// entries are allowed; no log needed them in 6,800 passing runs.
const MAX_THRESHOLDS: u64 = 2;
const SLACK_ENTRIES: u64 = 20;

/// Entries applied within this span are not old yet, however many there are: a snapshot takes time
/// to write.
///
/// Time counts only while the disk works. While the disk of a leader stalls, the copies on its
/// followers suffice to commit entries. When the disk works again, the leader applies all those
/// entries at once, and their number has no fixed bound. A second is several times what the slowest
/// simulated disk needs for two snapshots: the one being written and the next.
const RECENT: Duration = Duration::from_secs(1);

/// Entries applied this long ago are old in any case: no simulated disk stalls for longer.
const LONG_AGO: Duration = Duration::from_secs(10);

/// A disk that makes no write durable for longer than this may be stalled. The rest of the pause
/// does not count as working time.
const MAX_DISK_PAUSE: Duration = Duration::from_millis(50);

/// Messages allowed between a server and each of its peers and clients, per second and per
/// committed entry.
///
/// With a heartbeat every 100 ms, a leader and a follower exchange 20 heartbeats and replies a
/// second. Elections, retries and snapshot chunks take the rest. The worst of 8,400 passing runs
/// reached 38 % of the limit.
const PER_PAIR_AND_SECOND: f64 = 120.0;
const PER_PAIR_AND_ENTRY: f64 = 12.0;

// Where there are several groups, each has its own limits, so that quiet groups cannot hide a
// storm:
//
// - Messages among its servers and with its clients are compared with its own pairs and its own
//   committed entries. A client counts only if it exchanged messages with the group.
// - Messages to other groups have a separate limit. Otherwise the many pairs across groups would
//   make room for a storm inside the group. Each group answers for what it sends, not for what it
//   receives. The entries of all groups count as work: often it is the receiver that commits an
//   entry, not the sender.

/// [`SLACK_ENTRIES`] for services with a snapshot threshold in bytes.
const SLACK_BYTES: u64 = 1_000;

/// The sizes of the commands in the log on a disk, and of the latest snapshot.
#[derive(Clone, Default)]
struct LogBytes {
    commands: VecDeque<(Index, u64)>,
    bytes: u64,
    snapshot: u64,
}

impl LogBytes {
    fn learn(&mut self, change: &DurableChange) {
        match change {
            DurableChange::Entry { index, content: EntryPayload::Command(command), .. } => {
                self.commands.push_back((*index, command.len() as u64));
                self.bytes += command.len() as u64;
            }
            DurableChange::Truncated { from } => {
                let kept = self.commands.partition_point(|(index, _)| index < from);
                self.bytes -= self.commands.drain(kept..).map(|(_, bytes)| bytes).sum::<u64>();
            }
            DurableChange::Snapshot { index, content, .. } => {
                let covered = self.commands.partition_point(|(at, _)| at <= index);
                self.bytes -= self.commands.drain(..covered).map(|(_, bytes)| bytes).sum::<u64>();
                self.snapshot = content.len() as u64;
            }
            DurableChange::Entry { .. } | DurableChange::HardState { .. } => {}
        }
    }

    /// The size of the commands up to and including the entry at `applied`.
    fn up_to(&self, applied: Index) -> u64 {
        let waiting = self.commands.iter().rev().take_while(|(index, _)| *index > applied);
        self.bytes - waiting.map(|(_, bytes)| bytes).sum::<u64>()
    }
}

/// Which entries a server has applied, and when, in virtual time and in working time of its disk.
#[derive(Clone, Default)]
struct ApplyHistory {
    /// How long the disk has worked since the beginning of the run.
    disk_time: Duration,
    /// When the disk last made a write durable.
    last_write: Time,
    /// Applied entries, each with the disk's working time and the virtual time at that moment.
    applied: VecDeque<(Index, Duration, Time)>,
}

impl ApplyHistory {
    /// The disk makes a write durable.
    fn disk_wrote(&mut self, now: Time) {
        self.disk_time += now.since(self.last_write).min(MAX_DISK_PAUSE);
        self.last_write = now;
    }

    /// Records that an entry is applied, and returns the last old entry: see [`RECENT`]. `base` is
    /// the last entry that a snapshot covers.
    fn record(&mut self, now: Time, index: Index, base: Index) -> Index {
        self.applied.push_back((index, self.disk_time, now));
        while self.applied.front().is_some_and(|(at, ..)| *at <= base) {
            self.applied.pop_front();
        }
        let is_old = |(_, disk_time, at): &(Index, Duration, Time)| {
            *disk_time + RECENT <= self.disk_time || now.since(*at) >= LONG_AGO
        };
        if !self.applied.front().is_some_and(is_old) {
            return base;
        }
        let old = self.applied.partition_point(is_old);
        old.checked_sub(1).map_or(base, |last| self.applied[last].0)
    }
}

pub struct ResourceBounds {
    threshold: Option<u64>,
    threshold_bytes: Option<u64>,
    /// By server; used only if the threshold is in bytes.
    log_bytes: Vec<LogBytes>,
    /// By server.
    applied: Vec<ApplyHistory>,
}

impl ResourceBounds {
    /// The limits for the snapshot thresholds of a plan.
    pub fn new(plan: &Plan) -> ResourceBounds {
        let servers = plan.server_count() as usize + 1;
        let (log_bytes, applied) =
            (vec![LogBytes::default(); servers], vec![ApplyHistory::default(); servers]);
        let threshold_bytes = plan.knobs.snapshot_bytes.map(u64::from);
        ResourceBounds {
            threshold: plan.knobs.snapshot_every.map(u64::from),
            threshold_bytes,
            log_bytes,
            applied,
        }
    }
}

impl Invariant for ResourceBounds {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    #[inline(always)]
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        if self.threshold.is_none() && self.threshold_bytes.is_none() {
            return Ok(());
        }
        match fact {
            Fact::Durable { node, change } => {
                self.applied[node.slot()].disk_wrote(known.stamp.at);
                if self.threshold_bytes.is_some() {
                    let log = &mut self.log_bytes[node.slot()];
                    log.learn(change);
                    if matches!(change, DurableChange::Snapshot { .. }) {
                        // A snapshot that conflicts with the log also replaces the entries after
                        // it.
                        let from = known.server(*node).durable.log.last().next();
                        log.learn(&DurableChange::Truncated { from });
                    }
                }
                Ok(())
            }
            Fact::DataLost { node, left } => {
                let log = &mut self.log_bytes[node.slot()];
                *log = LogBytes::default();
                left.iter().for_each(|change| log.learn(change));
                Ok(())
            }
            Fact::Booting { node, .. } => {
                self.applied[node.slot()].applied.clear();
                Ok(())
            }
            Fact::Applied { node, index, .. } => {
                let base = known.server(*node).durable.log.base;
                let old = self.applied[node.slot()].record(known.stamp.at, *index, base);
                self.check_entries(*node, old.0.saturating_sub(base.0))
                    .and_then(|()| self.check_bytes(*node, old))
            }
            _ => Ok(()),
        }
    }

    fn at_end(&mut self, known: &GhostState, seconds: f64, load: &GroupLoad) -> CheckResult {
        let servers = known.servers().count() as f64;
        let pairs = servers * ((servers - 1.0).max(1.0) + f64::from(load.clients));
        in_proportion("messages", load.own, pairs, seconds, known.commit_index().0)?;
        let pairs = servers * f64::from(load.others);
        in_proportion("messages to other groups", load.across, pairs, seconds, load.work)
    }
}

/// Checks a number of messages against the pairs that exchange them, the time and the committed
/// entries.
fn in_proportion(what: &str, messages: u64, pairs: f64, seconds: f64, work: u64) -> CheckResult {
    let allowed =
        pairs * (PER_PAIR_AND_SECOND * (seconds + 1.0) + PER_PAIR_AND_ENTRY * work as f64);
    if messages as f64 > allowed {
        return Err(format!(
            "{messages} {what} in {seconds:.1} s for {work} entries; the limit is {allowed:.0}"
        ));
    }
    Ok(())
}

impl ResourceBounds {
    /// `held`: number of old entries in the log.
    fn check_entries(&self, node: NodeId, held: u64) -> CheckResult {
        match self.threshold {
            Some(threshold) if held > MAX_THRESHOLDS * threshold + SLACK_ENTRIES => Err(format!(
                "{node} holds {held} applied entries in its log; a snapshot is due every \
                 {threshold} entries"
            )),
            _ => Ok(()),
        }
    }

    /// `old`: the last old entry.
    fn check_bytes(&self, node: NodeId, old: Index) -> CheckResult {
        let Some(threshold) = self.threshold_bytes else { return Ok(()) };
        let held = &self.log_bytes[node.slot()];
        let due = threshold.max(held.snapshot);
        let allowed = MAX_THRESHOLDS * due + SLACK_BYTES;
        // Summing up the newer commands is slow, so it is done only if the whole log is above the
        // limit.
        if held.bytes > allowed && held.up_to(old) > allowed {
            let bytes = held.up_to(old);
            return Err(format!(
                "{node} holds {bytes} bytes of applied commands in its log; a snapshot is due \
                 every {due} bytes"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::Harness;
    use labrpc::Term;

    #[test]
    fn a_log_that_is_never_compacted_is_a_violation() {
        let mut plan = Plan::default();
        plan.knobs.snapshot_every = Some(1);
        let mut harness = Harness::new(1, ResourceBounds::new(&plan));
        let most = MAX_THRESHOLDS + SLACK_ENTRIES;
        let seconds = |harness: &mut Harness<ResourceBounds>| {
            for nth in 0..40 {
                harness.now += MAX_DISK_PAUSE;
                harness.append(1, nth + 1, 1, "a");
            }
        };
        assert_eq!((1..=most).try_for_each(|index| harness.apply(1, index, "a")), Ok(()));
        seconds(&mut harness);
        assert_eq!(harness.apply(1, most + 1, "a"), Ok(()));
        seconds(&mut harness);
        assert!(harness.apply(1, most + 2, "a").unwrap_err().contains("due every 1"));
    }

    /// The disk works for two seconds, stalls for seven, and works again.
    #[test]
    fn entries_become_old_only_while_the_disk_works() {
        let ms = |millis: u64| Time::from_nanos(millis * 1_000_000);
        let none = Index(0);
        let mut history = ApplyHistory::default();
        (0..=20).for_each(|nth| history.disk_wrote(ms(nth * 50)));
        assert_eq!([1, 2].map(|index| history.record(ms(1_000), Index(index), none)), [none; 2]);
        (21..=39).for_each(|nth| history.disk_wrote(ms(nth * 50)));
        assert_eq!(history.record(ms(1_950), Index(3), none), none, "950 ms");
        history.disk_wrote(ms(2_000));
        assert_eq!(history.record(ms(2_000), Index(4), none), Index(2), "a second");
        history.disk_wrote(ms(9_000));
        assert_eq!(
            history.record(ms(9_000), Index(5), none),
            Index(2),
            "seven seconds without a write"
        );
        (0..20).for_each(|nth| history.disk_wrote(ms(9_050 + nth * 50)));
        assert_eq!(history.record(ms(10_000), Index(6), Index(3)), Index(5));
        assert_eq!(
            history.record(ms(10_000), Index(7), Index(6)),
            Index(6),
            "a snapshot covers all old entries"
        );
        assert_eq!(
            history.record(ms(20_000), Index(8), Index(6)),
            Index(7),
            "long ago, whether or not the disk worked"
        );
    }

    #[test]
    fn a_storm_of_messages_is_a_violation_at_the_end() {
        let mut resources = ResourceBounds::new(&Plan::default());
        let known = GhostState::new(3);
        let own = |own| GroupLoad { own, ..GroupLoad::default() };
        assert_eq!(resources.at_end(&known, 10.0, &own(5_000)), Ok(()));
        assert!(resources.at_end(&known, 10.0, &own(10_000)).is_err());
    }

    /// Three servers in the group, six in other groups.
    #[test]
    fn messages_to_other_groups_have_a_separate_limit() {
        let mut resources = ResourceBounds::new(&Plan::default().with(|it| it.groups = 3));
        let known = GhostState::of_group(NodeId(4), 3);
        let load = |own, across| GroupLoad { own, across, others: 6, ..GroupLoad::default() };
        assert_eq!(resources.at_end(&known, 10.0, &load(5_000, 20_000)), Ok(()));
        assert!(
            resources
                .at_end(&known, 10.0, &load(10_000, 0))
                .unwrap_err()
                .contains("10000 messages in")
        );
        let why = resources.at_end(&known, 10.0, &load(0, 30_000)).unwrap_err();
        assert!(why.contains("30000 messages to other groups"), "{why}");
        // Entries of any group count as work for messages between groups.
        let work = GroupLoad { work: 100, ..load(0, 30_000) };
        assert_eq!(resources.at_end(&known, 10.0, &work), Ok(()));
    }

    #[test]
    fn a_threshold_in_bytes_limits_the_bytes_in_the_log() {
        let mut plan = Plan::default();
        plan.knobs.snapshot_bytes = Some(1_000);
        let mut harness = Harness::new(1, ResourceBounds::new(&plan));
        let command = "a".repeat(100);
        let most = (MAX_THRESHOLDS * 1_000 + SLACK_BYTES) / 100;
        for index in 1..=most {
            harness.append(1, index, 1, &command);
            assert_eq!(harness.apply(1, index, &command), Ok(()));
        }
        for index in most + 1..=most + 5 {
            harness.append(1, index, 1, &command);
        }
        assert_eq!(harness.apply(1, most + 1, &command), Ok(()));
        for _ in 0..20 {
            harness.now += MAX_DISK_PAUSE;
            harness.persist(1, DurableChange::Truncated { from: Index(most + 3) }).unwrap();
        }
        assert!(harness.apply(1, most + 2, &command).unwrap_err().contains("due every 1000"));
        let snapshot = DurableChange::Snapshot {
            index: Index(most),
            term: Term(1),
            content: Default::default(),
        };
        harness.persist(1, snapshot).unwrap();
        assert_eq!(harness.apply(1, most + 2, &command), Ok(()));
    }
}
