//! The leader measures the passing time and proposes it to the log, so that keys expire.
//!
//! This is the only place where a clock affects the keys. A key must never expire early, so the
//! ticks in a log must measure separate intervals of time:
//!
//! * A leader begins to measure when it sees a new value of the store's clock. The tick that set
//!   this value was proposed before, and covers only earlier time.
//! * After its own tick, the leader continues from the moment of the proposal. Otherwise each tick
//!   would lose the time that its commit takes.
//! * A tick names the value of the clock that it continues, and has no effect on any other value.
//!
//! The clocks of two servers are never compared.

use super::machine::{ClockStatus, Kv};
use super::operation::KvCommand;
use crate::rsm::bugs::bug;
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
    /// Only planted bugs read these settings.
    config: ServiceConfig,
    /// This server's term if it is the leader.
    term: Option<Term>,
    /// The stores in which some key has a time to live.
    stopwatches: BTreeMap<S, Stopwatch>,
    timer: Option<Sleep>,
}

/// Measures the time that a store's clock does not show yet.
#[derive(Clone, Copy)]
struct Stopwatch {
    /// The value of the store's clock that corresponds to `since`.
    clock: u64,
    /// By the clock of this server.
    since: Time,
}

impl<S: Ord + Copy> Ticker<S> {
    pub fn new(env: Env, config: ServiceConfig) -> Ticker<S> {
        Ticker { env, config, term: None, stopwatches: BTreeMap::new(), timer: None }
    }

    /// Returns the ticks to propose now. `stores` are those that need ticks, in order. The other
    /// arguments are as for [`Reconciler::poll`].
    pub fn poll_ticks(
        &mut self,
        context: &mut Context<'_>,
        stores: &[(S, ClockStatus)],
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<(S, ClockTick)> {
        if std::mem::replace(&mut self.term, leader_term) != leader_term {
            self.stopwatches.clear();
        }
        let is_idle = stores.is_empty() || leader_term.is_none() && !bug!(self, LocalClockExpiry);
        if is_idle {
            self.stopwatches.clear();
            return Vec::new();
        }
        let Some(due) = self.align(stores, in_log) else { return Vec::new() };
        let timer = match &mut self.timer {
            Some(timer) if timer.deadline() == due => timer,
            timer => timer.insert(self.env.sleep_until(due)),
        };
        if Pin::new(timer).poll(context).is_pending() {
            return Vec::new();
        }
        // All stores tick together, so that one log entry serves them.
        stores.iter().filter_map(|(store, _)| self.tick(*store)).collect()
    }

    /// Starts and stops the stopwatches as the state requires. Returns when the next tick is due;
    /// `None` while ticks are in the log.
    fn align(&mut self, stores: &[(S, ClockStatus)], in_log: usize) -> Option<Time> {
        self.stopwatches.retain(|store, _| stores.binary_search_by_key(store, |it| it.0).is_ok());
        // With overlapping entries, `in_log` might never be 0, and lost commands would go
        // unnoticed.
        let is_proposed = |(store, status): &(S, ClockStatus)| {
            self.stopwatches.get(store).is_some_and(|stopwatch| stopwatch.clock > status.clock)
        };
        if in_log > 0 && stores.iter().any(is_proposed) {
            return None;
        }
        let now = self.env.now();
        let due = stores.iter().map(|&(store, ClockStatus { clock, due })| {
            let started = Stopwatch { clock, since: now };
            let stopwatch = self.stopwatches.entry(store).or_insert(started);
            // The proposed tick was lost, or a tick of an earlier leader came first.
            if stopwatch.clock != clock {
                *stopwatch = started;
            }
            let wait = Duration::from_micros(due.saturating_sub(clock));
            stopwatch.since + wait.clamp(MIN_TICK, TICK_INTERVAL)
        });
        due.min()
    }

    /// The tick for the time that has passed; `None` if there is none.
    fn tick(&mut self, store: S) -> Option<(S, ClockTick)> {
        let stopwatch = self.stopwatches.get_mut(&store)?;
        let (from, now) = (stopwatch.clock, self.env.now());
        // A long interval may be a jump of this server's clock.
        let longest = if bug!(self, ClockJumpCounted) { Duration::MAX } else { MAX_TICK };
        let to = from + now.since(stopwatch.since).min(longest).as_micros() as u64;
        (to > from).then(|| {
            *stopwatch = Stopwatch { clock: to, since: now };
            (store, ClockTick { from, to })
        })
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
        let ticks = self.poll_ticks(context, store.as_slice(), leader_term, in_log);
        ticks.into_iter().map(|((), tick)| KvCommand::Tick(tick)).collect()
    }
}
