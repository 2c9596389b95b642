//! Causal consistency and the session guarantees, by the patterns of Bouajjani et al., 2017.
//!
//! The *causal order* joins the order of each session with an edge from each write to its reads. A
//! history is causal unless a read has no write, the order has a cycle, or a write lies between a
//! read and the write that it returns. This needs the write of each read, so values must be unique.
//!
//! One more pattern breaks the guarantees of Terry et al.: a session sees a value, then another
//! one, and then the first again. That is wrong in whichever order two concurrent writes count.

use super::ConsistencyLevel::*;
use super::access::{Accesses, KeyValue, RegisterAccess, predecessors};
use super::{ConsistencyLevel, LevelVerdict, LevelVerdicts};
use crate::SearchWatch;
use crate::lin::Limits;
use std::collections::{BTreeMap, VecDeque};

/// The write whose value a read returns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadSource {
    /// The access does not read, or several writes have its value.
    Undefined,
    InitialState,
    Write(usize),
}

/// Accesses are named by their positions in `list`.
struct CausalOrder<'a> {
    list: &'a [RegisterAccess],
    predecessors: Vec<Option<usize>>,
    sources: Vec<ReadSource>,
    /// Each session is a chain, and so is each write with an unknown outcome.
    chains: Vec<usize>,
    /// Vector clocks: for each access and chain, 1 + the last access in its past, or else 0.
    clocks: Vec<Vec<u32>>,
}

pub fn check(accesses: &Accesses, limits: Limits, watch: &SearchWatch) -> LevelVerdicts {
    let all = |verdict: LevelVerdict| -> LevelVerdicts {
        ConsistencyLevel::ALL[1..].iter().map(|level| (*level, verdict.clone())).collect()
    };
    let list = &accesses.list;
    let sources = match sources(list) {
        Ok(sources) => sources,
        Err(at) => {
            return all(LevelVerdict::Violated("No client wrote this value", vec![list[at].op]));
        }
    };
    let mut order = CausalOrder::new(list, sources);
    let chains = order.chains.iter().max().map_or(0, |last| last + 1);
    if list.len().saturating_mul(4 * chains) > limits.memory {
        return all(LevelVerdict::Unknown("the causal order needs more `--memory`"));
    }
    if let Err(cycle) = order.compute_clocks(chains) {
        let mut verdicts = all(LevelVerdict::Unknown("the causal order has a cycle"));
        let why = "Each of these operations depends on the previous one, and the first on the last";
        verdicts.insert(Causal, order.violation(why, cycle));
        return verdicts;
    }
    let is_ambiguous =
        |at: usize| list[at].reads.is_some() && order.sources[at] == ReadSource::Undefined;
    let mut verdicts = all(match (0..list.len()).any(is_ambiguous) {
        true => LevelVerdict::Unknown(
            "the write of a read is unknown: values repeat, or a `cas` has timed out",
        ),
        false => LevelVerdict::Holds,
    });
    let mut found = order.find_returning_values();
    if order.find_missed_writes(&mut found, limits.memory / 16, watch).is_none() {
        verdicts = all(super::gave_up(watch));
    }
    verdicts.extend(found);
    verdicts
}

/// The source of each access, or else a read that has none.
fn sources(list: &[RegisterAccess]) -> Result<Vec<ReadSource>, usize> {
    let mut writers: BTreeMap<KeyValue, Vec<usize>> = BTreeMap::new();
    for (at, access) in list.iter().enumerate() {
        access.writes.into_iter().for_each(|written| writers.entry(written).or_default().push(at));
    }
    let source = |(at, access): (usize, &RegisterAccess)| {
        // A compare-and-set with an unknown outcome need not have found its value.
        let Some(read) = access.reads.filter(|_| access.is_certain) else {
            return Ok(ReadSource::Undefined);
        };
        match (read.value, writers.get(&read).map_or(&[][..], Vec::as_slice)) {
            (0, []) => Ok(ReadSource::InitialState),
            (_, []) => Err(at),
            (1.., [write]) => Ok(ReadSource::Write(*write)),
            _ => Ok(ReadSource::Undefined),
        }
    };
    list.iter().enumerate().map(source).collect()
}

impl<'a> CausalOrder<'a> {
    fn new(list: &'a [RegisterAccess], sources: Vec<ReadSource>) -> CausalOrder<'a> {
        let mut unused = list.iter().map(|access| access.session + 1).max().unwrap_or(0)..;
        let chain =
            |it: &RegisterAccess| if it.is_certain { Some(it.session) } else { unused.next() };
        let chains = list.iter().filter_map(chain).collect();
        CausalOrder { list, predecessors: predecessors(list), sources, chains, clocks: Vec::new() }
    }

    fn source(&self, read: usize) -> Option<usize> {
        if let ReadSource::Write(write) = self.sources[read] { Some(write) } else { None }
    }

    fn causes(&self, at: usize) -> impl Iterator<Item = usize> + use<> {
        self.predecessors[at].into_iter().chain(self.source(at))
    }

    /// Computes the clock of each access after those of its causes. Fails with a cycle.
    fn compute_clocks(&mut self, chains: usize) -> Result<(), Vec<usize>> {
        self.clocks = vec![Vec::new(); self.list.len()];
        let mut is_entered = vec![false; self.list.len()];
        for first in 0..self.list.len() {
            let mut path = vec![first];
            while let Some(&at) = path.last() {
                is_entered[at] = true;
                match self.causes(at).find(|cause| self.clocks[*cause].is_empty()) {
                    Some(cause) if is_entered[cause] => {
                        let effects = path.into_iter().rev().take_while(|it| *it != cause);
                        return Err(effects.chain([cause]).collect());
                    }
                    Some(cause) => path.push(cause),
                    None => {
                        let latest = |chain| self.causes(at).map(|it| self.clocks[it][chain]).max();
                        let mut clock =
                            Vec::from_iter((0..chains).map(|it: usize| latest(it).unwrap_or(0)));
                        clock[self.chains[at]] = at as u32 + 1;
                        self.clocks[at] = clock;
                        path.pop();
                    }
                }
            }
        }
        Ok(())
    }

    fn precedes(&self, one: usize, other: usize) -> bool {
        one != other && self.clocks[other][self.chains[one]] as usize > one
    }

    fn precedes_in_session(&self, one: usize, other: usize) -> bool {
        one < other && self.chains[one] == self.list[other].session
    }

    /// Finds reads of a value that their session has already seen replaced.
    fn find_returning_values(&self) -> LevelVerdicts {
        const WHY: &str = "The client reads a value again after it has seen another one replace it";
        let mut found = LevelVerdicts::new();
        // When each session last saw each write. And for each session and key: its last read and
        // its last write, each with the write that it has seen.
        let (mut seen, mut last) = (BTreeMap::new(), BTreeMap::new());
        for (at, access) in self.list.iter().enumerate().filter(|(_, it)| it.is_certain) {
            let Some(KeyValue { key, .. }) = access.reads.or(access.writes) else { continue };
            let last: &mut BTreeMap<ConsistencyLevel, (usize, usize)> =
                last.entry((access.session, key)).or_default();
            if let Some(write) = self.source(at) {
                let first = seen.insert((access.session, write), at).unwrap_or(at);
                for (&broken, &(other, between)) in last.iter().filter(|(_, it)| it.1 > first) {
                    let violation = || self.violation(WHY, vec![write, first, other, between, at]);
                    found.entry(broken).or_insert_with(violation);
                    found.entry(Causal).or_insert_with(violation);
                }
                last.insert(MonotonicReads, (write, at));
            }
            if access.writes.is_some() {
                seen.insert((access.session, at), at);
                last.insert(ReadYourWrites, (at, at));
            }
        }
        found
    }

    /// Finds reads that miss a write in their past. `None` if the budget of steps is spent first.
    fn find_missed_writes(
        &self,
        found: &mut LevelVerdicts,
        mut budget: usize,
        watch: &SearchWatch,
    ) -> Option<()> {
        let mut writes: BTreeMap<usize, BTreeMap<usize, Vec<usize>>> = BTreeMap::new();
        let mut readers = vec![Vec::new(); self.list.len()];
        for (at, access) in self.list.iter().enumerate() {
            if let Some(KeyValue { key, .. }) = access.writes {
                writes.entry(key).or_default().entry(self.chains[at]).or_default().push(at);
            }
            self.source(at).into_iter().for_each(|write| readers[write].push(at));
        }
        // For each session: of each other one, the latest write that it has read, and that read.
        let mut seen: BTreeMap<usize, BTreeMap<usize, (usize, usize)>> = BTreeMap::new();
        for read in (0..self.list.len()).filter(|at| self.sources[*at] != ReadSource::Undefined) {
            let (old, seen) = (self.source(read), seen.entry(self.list[read].session).or_default());
            if let Some(old) = old {
                let latest = seen.entry(self.list[old].session).or_insert((old, read));
                *latest = (old, read).max(*latest);
            }
            let chains = self.list[read].reads.and_then(|it| writes.get(&it.key));
            for chain in chains.into_iter().flat_map(BTreeMap::values) {
                let past = &chain[..chain.partition_point(|new| self.precedes(*new, read))];
                let is_newer = |new: &&usize| old.is_none_or(|old| self.precedes(old, **new));
                for &new in past.iter().rev().take_while(is_newer) {
                    self.classify((new, read), &readers[new], seen, found);
                    budget = budget
                        .checked_sub(1 + readers[new].len())
                        .filter(|_| !watch.is_stopped())?;
                }
            }
        }
        Some(())
    }

    /// `read` has missed the write `new`. Which levels that breaks depends on how it knew of `new`.
    fn classify(
        &self,
        (new, read): (usize, usize),
        readers: &[usize],
        seen: &BTreeMap<usize, (usize, usize)>,
        found: &mut LevelVerdicts,
    ) {
        const WHY: &str =
            "Each operation depends on the previous one, but the last reads an older value";
        let mut report = |level, way: &dyn Fn() -> Vec<usize>| {
            found.entry(level).or_insert_with(|| {
                let before = self.source(read).map(|old| self.path(old, new)).unwrap_or_default();
                self.violation(WHY, [before, vec![new], way(), vec![read]].concat())
            });
        };
        let seen_after = |earlier: usize| {
            let (write, by) = *seen.get(&self.list[earlier].session)?;
            self.precedes_in_session(earlier, write).then_some([write, by])
        };
        report(Causal, &|| self.path(new, read));
        if self.precedes_in_session(new, read) {
            report(ReadYourWrites, &Vec::new);
        }
        if let Some(way) = seen_after(new) {
            report(MonotonicWrites, &|| way.into());
        }
        for &reader in readers {
            if self.precedes_in_session(reader, read) {
                report(MonotonicReads, &|| vec![reader]);
            }
            if let Some([write, by]) = seen_after(reader) {
                report(WritesFollowReads, &|| vec![reader, write, by]);
            }
        }
    }

    /// A way from an access to one that it precedes, with both ends.
    fn path(&self, from: usize, to: usize) -> Vec<usize> {
        let (mut next, mut queue) = (BTreeMap::new(), VecDeque::from([to]));
        while let Some(at) = queue.pop_front() {
            for cause in self.causes(at).filter(|it| *it == from || self.precedes(from, *it)) {
                next.entry(cause).or_insert_with(|| {
                    queue.push_back(cause);
                    at
                });
            }
        }
        let path = Vec::from_iter(std::iter::successors(Some(from), |at| next.get(at).copied()));
        // Within a session, the first and the last step are enough.
        let is_needed = |nth: usize| match (path.get(nth.wrapping_sub(1)), path.get(nth + 1)) {
            (Some(&before), Some(&after)) => {
                !(self.precedes_in_session(before, path[nth])
                    && self.precedes_in_session(path[nth], after))
            }
            _ => true,
        };
        (0..path.len()).filter(|nth| is_needed(*nth)).map(|nth| path[nth]).collect()
    }

    fn violation(&self, why: &'static str, mut accesses: Vec<usize>) -> LevelVerdict {
        accesses.dedup();
        LevelVerdict::Violated(why, accesses.into_iter().map(|at| self.list[at].op).collect())
    }
}
