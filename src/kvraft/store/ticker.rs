//! The leader measures the passing time and proposes it to the log, so that keys expire.
//!
//! This is the only place where a clock affects the keys. A key must never expire early, so the
//! ticks in a log must measure separate intervals of time:
//!
//! * A leader begins to measure when it sees a new value of the store's clock. The tick that set
//!   this value was proposed before, and covers only earlier time.
//! * After its own tick, the leader continues from the moment of the proposal. Otherwise each tick
//!   would lose the time that its commit takes. If the tick must wait for room in the log, that
//!   moment is the end of the wait: a key that is written meanwhile can get its deadline from it.
//! * A tick names the value of the clock that it continues, and has no effect on any other value.
//!
//! A shard also counts the time that no leader has measured: see `shardkv/migration/clocks.rs`.

use super::expiry::ClockStatus;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::KvCommand;
use crate::rsm::bugs::bug;
use crate::rsm::wall_clock::{OwnTime, WallTime};
use crate::rsm::{Reconciler, ServiceConfig};
use kvapi::{ClockTick, MAX_TICK, MIN_TICK, TICK_INTERVAL};
use labrpc::{Env, Sleep, Term, Time};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

/// Proposes the ticks of several stores. `S` identifies a store.
pub(crate) struct Ticker<S> {
    env: Env,
    stopwatches: Stopwatches<S>,
    timer: Option<Sleep>,
}

impl<S: Ord + Copy> Ticker<S> {
    pub(crate) fn new(env: Env, config: ServiceConfig) -> Ticker<S> {
        Ticker { env, stopwatches: Stopwatches::new(config), timer: None }
    }

    /// Returns whether a tick is due. `stores` are those that need ticks, in order. The other
    /// arguments are as for [`Reconciler::poll`].
    pub(crate) fn poll_due(
        &mut self,
        context: &mut Context<'_>,
        stores: &[(S, ClockStatus)],
        leader_term: Option<Term>,
        in_log: usize,
    ) -> bool {
        let due = self.stopwatches.align(stores, leader_term, in_log, || OwnTime::now(&self.env));
        let Some(due) = due else { return false };
        let timer = match &mut self.timer {
            Some(timer) if timer.deadline() == due => timer,
            timer => timer.insert(self.env.sleep_until(due)),
        };
        Pin::new(timer).poll(context).is_ready()
    }

    /// Returns the ticks to propose now. With `time`, they also cover the time since the stamps.
    pub(crate) fn tick(
        &mut self,
        stores: &[(S, ClockStatus)],
        time: Option<WallTime>,
    ) -> Vec<(S, ClockTick)> {
        let now = time.map_or_else(|| OwnTime::now(&self.env), |time| time.at);
        let bounds = |store: &S| {
            let nth = stores.binary_search_by_key(store, |it| it.0).ok()?;
            let (time, stamp) = time.zip(stores[nth].1.stamp)?;
            bug!(in self.env.tuning(), DowntimeNotCounted => return None);
            bug!(in self.env.tuning(), OwnWallClockTrusted => let time = WallTime { earliest: now.wall, ..time });
            Some((time.earliest.saturating_sub(stamp), time.latest.saturating_sub(stamp)))
        };
        self.stopwatches.tick(now, bounds)
    }

    /// Whether a tick of this leader has just advanced the store.
    pub(crate) fn has_just_ticked(&self, store: S, now: OwnTime) -> bool {
        let applied = self.stopwatches.running.get(&store).and_then(|it| it.applied);
        applied.is_some_and(|at| now.since(at).1 <= MAX_TICK.as_micros() as u64)
    }

    /// See [`Reconciler::on_delay`].
    pub(crate) fn skip_delay(&mut self) {
        self.stopwatches.skip_until(OwnTime::now(&self.env));
    }
}

/// Decides when to tick, and by how much. It reads no clock itself.
struct Stopwatches<S> {
    /// Only planted bugs read these settings.
    config: ServiceConfig,
    /// This server's term if it is the leader.
    term: Option<Term>,
    /// The stores in which some key has a time to live.
    running: BTreeMap<S, Stopwatch>,
}

/// Measures the time that a store's clock does not show yet.
#[derive(Clone, Copy)]
struct Stopwatch {
    /// The value of the store's clock that corresponds to `since`.
    clock: u64,
    since: OwnTime,
    /// When this leader last saw its own tick applied. `None` if that tick was out of date by then.
    applied: Option<OwnTime>,
    /// The microseconds from the proposal of that tick until it was applied.
    commit_time: u64,
    /// Whether the tick to `clock` is neither applied nor lost yet.
    is_proposed: bool,
}

impl<S: Ord + Copy> Stopwatches<S> {
    fn new(config: ServiceConfig) -> Stopwatches<S> {
        Stopwatches { config, term: None, running: BTreeMap::new() }
    }

    /// Starts and stops the stopwatches as the state requires. Returns when the next tick is due.
    /// `None`: this server has nothing to measure, or its ticks are still in the log.
    fn align(
        &mut self,
        stores: &[(S, ClockStatus)],
        leader_term: Option<Term>,
        in_log: usize,
        now: impl FnOnce() -> OwnTime,
    ) -> Option<Time> {
        if std::mem::replace(&mut self.term, leader_term) != leader_term {
            self.running.clear();
        }
        if leader_term.is_none() && !bug!(self, LocalClockExpiry) {
            return None;
        }
        self.running.retain(|store, _| stores.binary_search_by_key(store, |it| it.0).is_ok());
        // With overlapping entries, `in_log` might never be 0, and lost commands would go
        // unnoticed.
        let is_proposed = |(store, status): &(S, ClockStatus)| {
            self.running.get(store).is_some_and(|stopwatch| stopwatch.clock > status.clock)
        };
        if stores.is_empty() || in_log > 0 && stores.iter().any(is_proposed) {
            return None;
        }
        let now = now();
        let due = stores.iter().map(|&(store, ClockStatus { clock, due, stamp })| {
            let started =
                Stopwatch { clock, since: now, applied: None, commit_time: 0, is_proposed: false };
            let stopwatch = self.running.entry(store).or_insert(started);
            // The proposed tick was lost, or a tick of an earlier leader came first.
            if stopwatch.clock != clock {
                *stopwatch = started;
            }
            if std::mem::take(&mut stopwatch.is_proposed) {
                // A tick from before a pause says nothing about the present. But if all commits
                // are that slow, no better tick will come.
                let (_, took) = now.since(stopwatch.since);
                let usual = std::mem::replace(&mut stopwatch.commit_time, took);
                let is_current = took <= (2 * usual).max(MAX_TICK.as_micros() as u64);
                stopwatch.applied = is_current.then_some(now);
            }
            // A store with a stamp may have missed any amount of time before this stopwatch began.
            let may_lag = stamp.is_some() && stopwatch.applied.is_none();
            let wait = Duration::from_micros(if may_lag { 0 } else { due.saturating_sub(clock) });
            stopwatch.since.monotonic + wait.clamp(MIN_TICK, TICK_INTERVAL)
        });
        due.min()
    }

    /// The tick after a proposed one will not cover the time until now.
    fn skip_until(&mut self, now: OwnTime) {
        self.running.values_mut().filter(|it| it.is_proposed).for_each(|it| it.since = now);
    }

    /// The ticks for the time that has passed. All stores tick together, so that one log entry
    /// serves them. `bounds` are the least and the most microseconds since a store's last tick, by
    /// the wall clocks of the group.
    fn tick(
        &mut self,
        now: OwnTime,
        bounds: impl Fn(&S) -> Option<(u64, u64)>,
    ) -> Vec<(S, ClockTick)> {
        // A long interval may be a jump of this server's clock, unless the wall clocks confirm it.
        let longest = MAX_TICK;
        bug!(self, ClockJumpCounted => let longest = Duration::MAX);
        let tick = |(store, stopwatch): (&S, &mut Stopwatch)| {
            let measured = now.monotonic.since(stopwatch.since.monotonic).min(longest);
            let (by_both_clocks, _) = now.since(stopwatch.since);
            let confirmed =
                bounds(store).map_or(0, |(least, most)| least.max(by_both_clocks.min(most)));
            let from = stopwatch.clock;
            let to = from.saturating_add(confirmed.max(measured.as_micros() as u64));
            (to > from).then(|| {
                *stopwatch = Stopwatch { clock: to, since: now, is_proposed: true, ..*stopwatch };
                (*store, ClockTick { from, to })
            })
        };
        self.running.iter_mut().filter_map(tick).collect()
    }
}

impl Reconciler<Kv> for Ticker<()> {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &Kv,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<KvCommand> {
        let store = machine.clock_status().map(|status| ((), status));
        if !self.poll_due(context, store.as_slice(), leader_term, in_log) {
            return Vec::new();
        }
        self.tick(store.as_slice(), None)
            .into_iter()
            .map(|((), tick)| KvCommand::Tick(tick))
            .collect()
    }

    fn on_delay(&mut self) {
        self.skip_delay();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADS: Option<Term> = Some(Term(1));
    /// A store whose clock is at 0, and which needs a tick after 50 ms.
    const STATUS: ClockStatus = ClockStatus { clock: 0, due: 50_000, stamp: None };

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn own(millis: u64) -> OwnTime {
        OwnTime { monotonic: at(millis), wall: millis * 1_000 }
    }

    /// A leader that has measured the time of store `a` since time 0.
    fn started() -> Stopwatches<char> {
        let mut stopwatches = Stopwatches::new(ServiceConfig::default());
        assert_eq!(stopwatches.align(&[('a', STATUS)], LEADS, 0, || own(0)), Some(at(50)));
        stopwatches
    }

    #[test]
    fn a_long_interval_counts_only_as_far_as_the_wall_clocks_confirm_it() {
        let advance = |now, bounds| started().tick(now, |_| bounds)[0].1.to;
        assert_eq!(advance(own(10), Some((9_000_000, 9_001_000))), 9_000_000, "a downtime");
        assert_eq!(advance(own(900), Some((0, 2_000_000))), 900_000, "a slow round trip");
        assert_eq!(advance(own(900), Some((0, 1_000))), 250_000, "a jump of both own clocks");
        assert_eq!(advance(own(900), None), 250_000);
    }

    #[test]
    fn a_tick_that_is_applied_late_is_current_only_if_that_is_usual() {
        let mut stopwatches = started();
        let mut is_current = |proposed, applied| {
            let clock = stopwatches.tick(own(proposed), |_| None)[0].1.to;
            stopwatches.align(&[('a', ClockStatus { clock, ..STATUS })], LEADS, 0, || own(applied));
            stopwatches.running[&'a'].applied.is_some()
        };
        assert!(is_current(50, 55));
        assert!(!is_current(100, 3_100));
        assert!(is_current(3_100, 6_100));
    }

    #[test]
    fn only_a_leader_ticks() {
        assert_eq!(started().align(&[('a', STATUS)], None, 0, || own(1)), None);
    }

    #[test]
    fn other_commands_in_the_log_do_not_delay_a_tick() {
        assert_eq!(started().align(&[('a', STATUS)], LEADS, 1, || own(1)), Some(at(50)));
    }

    #[test]
    fn the_next_tick_waits_until_the_last_one_is_applied_or_lost() {
        let mut stopwatches = started();
        assert_eq!(stopwatches.tick(own(50), |_| None), [('a', ClockTick { from: 0, to: 50_000 })]);
        assert_eq!(stopwatches.align(&[('a', STATUS)], LEADS, 1, || own(60)), None);
        assert_eq!(stopwatches.align(&[('a', STATUS)], LEADS, 0, || own(70)), Some(at(120)));
    }

    #[test]
    fn the_time_in_which_a_tick_waits_for_the_log_does_not_count() {
        let mut stopwatches = started();
        stopwatches.skip_until(own(20));
        assert_eq!(stopwatches.tick(own(50), |_| None), [('a', ClockTick { from: 0, to: 50_000 })]);
        stopwatches.skip_until(own(200));
        stopwatches.align(
            &[('a', ClockStatus { clock: 50_000, due: 0, stamp: None })],
            LEADS,
            0,
            || own(205),
        );
        assert_eq!(
            stopwatches.tick(own(210), |_| None),
            [('a', ClockTick { from: 50_000, to: 60_000 })]
        );
    }

    #[test]
    fn a_stopwatch_that_has_just_started_adds_no_empty_tick() {
        let mut stopwatches = started();
        stopwatches.align(&[('a', STATUS), ('b', STATUS)], LEADS, 0, || own(50));
        assert_eq!(stopwatches.tick(own(50), |_| None), [('a', ClockTick { from: 0, to: 50_000 })]);
    }
}
