//! Keys expire, but not early.
//!
//! [`super::reply_matches_log`] checks that a store follows the ticks in its log. This check
//! compares the ticks with virtual time, by the bound in `kvapi`. A key counts as expired when the
//! first server applies the tick that removes it, and its time to live counts from the invocation
//! of the operation that set it.
//!
//! During faults, a key may expire arbitrarily late. So only the final phase checks that keys
//! expire at all: see [`GRACE`]. But if a plan has only faults that a store can make up for, such
//! as a downtime, no reply may show a key that is overdue.

use super::reference_map::{StorePoint, TimeToLive};
use super::reference_store::{Store, StoreId};
use crate::ghost::CheckResult;
use history::{Call, Key, MAX_TICK, quoted};
use kvapi::{OpKind, Ttl, TxnOp};
use labrpc::Time;
use labrpc::sim::TRUE_RATE;
use sim_model::checks::{CheckInfo, Needs, When};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "expiry",
    property: "A key lives for at least its TTL on the fastest clock, minus 250 ms for each jump \
               in a leader's clock. Without faults, it expires at most a second late on the \
               slowest clock. A store with no TTLs receives no ticks",
    source: "this program: what a time to live promises",
    lesson: "A client may hold a lock for as long as its key lives. Compare the key's deadline \
             with the ticks in the log, and those with the time that has passed.",
    watches: &[],
    when: When::Before,
    needs: Needs::Log,
};

/// How late a key may expire while its group has a stable leader and no faults, by the slowest
/// clock. A new time to live waits for one tick, and its end for another.
const GRACE: Duration = Duration::from_secs(1);
/// Clocks and ticks round to microseconds.
const ROUNDING: Duration = Duration::from_micros(100);
/// How many ticks may advance a store after it has lost its last time to live. A leader proposes
/// one if it has not yet applied the removal. It proposes the next only after it has applied that
/// tick, and so the removal too. Each new time to live can end in the same race, and restarts the
/// count.
const MAX_NEEDLESS_TICKS: u32 = 1;

/// A key that has a time to live.
#[derive(Clone, Debug)]
pub struct ExpiringKey {
    /// The group that owns its store.
    pub group: u32,
    /// The rest of its time to live, by the clock of its store.
    pub remaining: Duration,
    /// The virtual time within which the key must expire if its group works undisturbed.
    pub within: Duration,
    store: StoreId,
    key: Key,
    /// The number of earlier owners of the store, and the entry that set the time to live.
    life: (usize, StorePoint),
}

impl ExpiringKey {
    /// Whether both describe the same time to live at the same owner, perhaps at different times.
    pub fn is_same(&self, other: &ExpiringKey) -> bool {
        (self.store, &self.key, self.life) == (other.store, &other.key, other.life)
    }

    /// Describes the violation if the key exists for longer than [`ExpiringKey::within`].
    pub fn describe_overdue(&self) -> String {
        let ExpiringKey { remaining, within, store, key, .. } = self;
        format!(
            "{} in {store} had {remaining:?} left to live, but still exists after {within:?} \
             without faults",
            quoted(key)
        )
    }
}

/// Compares the ticks of all stores with virtual time.
pub struct ExpiryBounds {
    /// The extreme rates that any clock has had, in parts per million.
    slowest: u32,
    fastest: u32,
    /// When the clock of a store's leader jumped, and how much of the jump the store may count.
    jumps: Vec<(StoreId, Time, Duration)>,
    /// The operations that set a time to live and have no reply, with their clients and the times
    /// of their invocations, in this order.
    open: Vec<(u32, Call, Time)>,
    /// For each entry that set a time to live: the earliest time at which its operation began.
    began: BTreeMap<(StoreId, StorePoint), Time>,
    /// How many entries in a row had needless ticks, and the last of them.
    needless_ticks: BTreeMap<StoreId, (u32, Option<StorePoint>)>,
    /// When the first restore began. It sets TTLs without a client.
    pub first_restore: Option<Time>,
    /// For each entry that set a time to live: when it was first applied.
    started: BTreeMap<(StoreId, StorePoint), Time>,
    /// When each client invoked its current operation.
    invoked: BTreeMap<u32, Time>,
}

impl Default for ExpiryBounds {
    fn default() -> ExpiryBounds {
        let (jumps, open, began, needless_ticks) = Default::default();
        ExpiryBounds {
            slowest: TRUE_RATE,
            fastest: TRUE_RATE,
            jumps,
            open,
            began,
            needless_ticks,
            first_restore: None,
            started: BTreeMap::new(),
            invoked: BTreeMap::new(),
        }
    }
}

impl ExpiryBounds {
    pub fn rate_changed(&mut self, ppm: u32) {
        (self.slowest, self.fastest) = (self.slowest.min(ppm), self.fastest.max(ppm));
    }

    pub fn leader_jumped(&mut self, store: StoreId, now: Time, by: Duration) {
        self.jumps.push((store, now, by.min(MAX_TICK)));
    }

    pub fn invoked(&mut self, now: Time, client: u32, call: &Call) {
        self.invoked.insert(client, now);
        let gives_ttl = |op: &TxnOp| {
            matches!(
                op.kind,
                OpKind::Set { ttl: Ttl::Millis(_), .. }
                    | OpKind::Touch(Ttl::Millis(_))
                    | OpKind::CopyPrevious
            )
        };
        if matches!(call, Call::Txn(txn) if txn.ops.iter().any(gives_ttl)) {
            self.open.push((client, call.clone(), now));
        }
    }

    /// Records a reply. After an unknown outcome, a client continues under another number, so its
    /// operation stays open.
    pub fn completed(&mut self, client: u32) {
        self.open.retain(|(by, ..)| *by != client);
    }

    /// Records that an entry executes an operation. If several open operations are equal, assumes
    /// the earliest.
    pub fn executed(&mut self, now: Time, point: (StoreId, StorePoint), call: &Call) {
        let invoked = self.open.iter().find(|(_, open, _)| open == call).map(|(.., at)| *at);
        if let Some(invoked) = invoked.or(self.first_restore) {
            self.began_at(invoked, now, point);
        }
    }

    /// Records that an entry executes an operation which had begun by this time.
    pub fn began_at(&mut self, began: Time, now: Time, point: (StoreId, StorePoint)) {
        self.began.insert(point, began);
        self.started.insert(point, now);
    }

    /// Records that some key of a store has a time to live after an operation.
    pub fn needs_ticks(&mut self, store: StoreId) {
        self.needless_ticks.remove(&store);
    }

    /// Checks that a client's operation has not met a key whose time was over when it began.
    pub fn check_punctual(
        &self,
        client: u32,
        store: StoreId,
        key: &Key,
        ttl: TimeToLive,
    ) -> CheckResult {
        let times = self.started.get(&(store, ttl.origin)).zip(self.invoked.get(&client));
        let lived = times.map_or(Duration::ZERO, |(started, invoked)| invoked.since(*started));
        let ttl = Duration::from_millis(ttl.millis);
        if lived > ttl + GRACE {
            return Err(format!(
                "{} in {store} has a time to live of {ttl:?}, but client {client} still finds it \
                 after {lived:?}",
                quoted(key)
            ));
        }
        Ok(())
    }

    /// Checks a tick that has advanced the clock of a store. `has_more`: other keys than the
    /// expired ones have a time to live.
    pub fn ticked(
        &mut self,
        now: Time,
        (store, at): (StoreId, StorePoint),
        expired: &[(Key, TimeToLive)],
        has_more: bool,
    ) -> CheckResult {
        let (needless, last) = self.needless_ticks.entry(store).or_default();
        // A tick may come in two parts, which share an entry.
        let is_new = last.replace(at) != Some(at);
        *needless = if has_more || !expired.is_empty() { 0 } else { *needless + u32::from(is_new) };
        if *needless > MAX_NEEDLESS_TICKS {
            return Err(format!("{store} gets {needless} ticks, but no key has a time to live"));
        }
        for (key, TimeToLive { millis, origin, .. }) in expired {
            let Some(&began) = self.began.get(&(store, *origin)) else {
                let key = quoted(key);
                return Err(format!(
                    "{key} in {store} expires, but no client set its time to live"
                ));
            };
            let jumps = self.jumps.iter().filter(|(of, at, _)| *of == store && *at >= began);
            let skipped: Duration = jumps.map(|(.., by)| *by).sum();
            let ttl = Duration::from_millis(*millis);
            let lived = now.since(began);
            let least = ttl.saturating_sub(skipped) * TRUE_RATE / self.fastest;
            if lived + ROUNDING < least {
                return Err(format!(
                    "{} in {store} has a time to live of {ttl:?}, but expires {lived:?} after its \
                     operation began; with the clocks of this run, it must live {least:?}",
                    quoted(key)
                ));
            }
        }
        Ok(())
    }

    /// The keys of a store that have a time to live. None while the store has no owner. A key
    /// that a transaction has locked is left out, because it must wait for the verdict.
    pub fn expiring_keys(&self, id: StoreId, store: &Store) -> Vec<ExpiringKey> {
        let Some((group, tenure)) = store.owner() else { return Vec::new() };
        let describe = |(key, ttl): (&Key, &TimeToLive)| {
            let remaining = Duration::from_millis(ttl.remaining(store.reference.clock()));
            let within = (remaining + GRACE) * TRUE_RATE / self.slowest;
            let key = key.clone();
            let life = (tenure, ttl.origin);
            ExpiringKey { group, remaining, within, store: id, key, life }
        };
        let is_free = |(key, _): &(&Key, &TimeToLive)| !store.reference.locked.contains(*key);
        store.reference.expiring().iter().filter(is_free).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::reference_map::ReferenceMap;
    use kvapi::ClockTick;
    use labrpc::Index;

    const STORE: StoreId = StoreId::Group(1);

    fn ms(millis: u64) -> Time {
        Time::from_nanos(millis * 1_000_000)
    }

    fn entry(index: u64) -> (StoreId, StorePoint) {
        (STORE, StorePoint { tenure: 0, index: Index(index) })
    }

    /// At 500 ms, a client gives a key a second to live. The key expires at `millis`.
    fn expire_at(millis: u64, faults: impl Fn(&mut ExpiryBounds)) -> CheckResult {
        let set = OpKind::Set { value: "v".into(), flags: 0, ttl: Ttl::Millis(1_000) };
        let call = Call::Txn(TxnOp::new("k", set).into());
        let at = StorePoint::default();
        let mut bounds = ExpiryBounds::default();
        let mut reference = ReferenceMap::default();
        bounds.invoked(ms(500), 1, &call);
        reference.execute(at, &call);
        bounds.executed(ms(500), (STORE, at), &call);
        faults(&mut bounds);
        reference.tick(at, ClockTick { from: 0, to: 1 });
        let expired = reference.tick(at, ClockTick { from: 1, to: 1_000_001 }).unwrap();
        bounds.ticked(ms(millis), (STORE, at), &expired, false)
    }

    #[test]
    fn only_fast_clocks_and_jumps_excuse_an_early_expiry() {
        let earliest = |millis, faults: fn(&mut ExpiryBounds)| {
            assert_eq!(expire_at(millis, faults), Ok(()));
            assert!(expire_at(millis - 1, faults).unwrap_err().contains("must live"));
        };
        earliest(1_500, |_| {});
        earliest(1_500, |bounds| bounds.rate_changed(500_000));
        earliest(1_000, |bounds| bounds.rate_changed(2_000_000));
        earliest(1_500, |bounds| bounds.leader_jumped(STORE, ms(499), Duration::from_secs(9)));
        earliest(1_500, |bounds| bounds.leader_jumped(StoreId::Group(2), ms(600), MAX_TICK));
        earliest(1_250, |bounds| bounds.leader_jumped(STORE, ms(600), Duration::from_secs(9)));
        earliest(1_490, |bounds| bounds.leader_jumped(STORE, ms(600), Duration::from_millis(10)));
    }

    #[test]
    fn a_store_without_a_time_to_live_must_become_quiet() {
        let mut bounds = ExpiryBounds::default();
        let mut tick = |index, has_more| bounds.ticked(ms(0), entry(index), &[], has_more);
        assert_eq!((0..100).try_for_each(|index| tick(index, true)), Ok(()));
        assert_eq!([tick(100, false), tick(100, false)], [Ok(()), Ok(())], "two parts");
        assert!(tick(101, false).is_err());
    }

    #[test]
    fn each_removal_of_the_last_time_to_live_excuses_one_tick() {
        let mut bounds = ExpiryBounds::default();
        for index in 0..10 {
            bounds.needs_ticks(STORE);
            assert_eq!(bounds.ticked(ms(0), entry(index), &[], false), Ok(()));
        }
        bounds.needs_ticks(StoreId::Group(2));
        assert!(bounds.ticked(ms(0), entry(10), &[], false).is_err());
    }
}
