//! A read sees every command that any client could have seen before the read began.
//!
//! A client may have seen a command as soon as any service has applied it. This bound is stricter
//! than "acknowledged before the read began", and a correct system still meets it. A follower
//! applies only what its leader has committed. A leader that a majority confirms, and that has
//! committed an entry of its term, knows every entry that was committed before (§5.4, thesis 6.4).
//!
//! While a leader holds a lease (thesis 6.4.1), it answers reads without asking a majority, because
//! no other server can be elected. So a read under a lease is already a violation if a later term
//! has a leader, even if the read returns current data. A correct system meets this bound:
//!
//! - A majority has answered the heartbeats with which the lease began. Each of these servers
//!   denies its vote until the shortest election timeout has passed on its own clock since then,
//!   also if it restarts. Before that, the lease ends, if all clock rates are in the range that the
//!   lease tolerates.
//! - The next leader needs the vote of one of these servers, or of the old leader, which steps down
//!   when it votes. If the voters have changed since the lease began, the candidate has received
//!   the change from the old leader, and campaigns at the earliest an election timeout later.
//! - Only a transfer of leadership does not wait for that time. It ends the lease for the rest of
//!   the term.

use super::stalemate::removed_leader;
use crate::ghost::{CheckResult, Fact, GhostState, Invariant};
use labrpc::{Event, Index, Role};
use sim_model::checks::{CheckInfo, FactKind, Needs, When};

pub(super) static INFO: CheckInfo = CheckInfo {
    id: "read-index",
    property: "A linearizable read returns the state at an index that its service has applied. No \
               service had applied a later index when the read began. When a leader reads under \
               its lease, no other server has led a later term",
    source: "§8; thesis 6.4, 6.4.1",
    lesson: "Before it answers a read, a leader must confirm with a majority that it is still the \
             leader, and must have committed an entry of its own term. Otherwise its commit index \
             may be out of date. A lease must end before any follower that granted it may vote, \
             even if the follower has the fastest clock or restarts.",
    watches: &[FactKind::Read, FactKind::OtherEvent],
    when: When::Before,
    needs: Needs::Nothing,
};

pub struct ReadIndex;

impl Invariant for ReadIndex {
    fn info(&self) -> &'static CheckInfo {
        &INFO
    }

    fn lesson(&self, _: &GhostState, fact: &Fact<'_>) -> Option<&'static str> {
        Some(match fact {
            Fact::ReadIndexReceived { index, floor, .. } if index < floor => {
                "The commit index of this server was out of date. It must have committed an entry \
                 of its own term, and must know that it still leads: from a lease, or from a \
                 majority that answers after the read began."
            }
            Fact::ReadIndexReceived { .. } => {
                "A read index says only what is committed. Wait until the service has applied that \
                 entry, and answer then."
            }
            _ => {
                "A lease must end before any follower that granted it may vote, even if that \
                 follower has the fastest clock or restarts. It begins when the heartbeat is sent, \
                 and a transfer of leadership ends it."
            }
        })
    }

    #[inline(always)]
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        match fact {
            Fact::Emitted { node, event: Event::LeaseRead { index, left } } => {
                let Some(memory) = known.memory(*node) else { return Ok(()) };
                match known.leaders.range(memory.term.next()..).next() {
                    None => Ok(()),
                    Some((later, leader)) => Err(format!(
                        "{node} leads {} and answers a read at {index} under its lease, which \
                         lasts for another {left:?}, but {leader} already leads {later}",
                        memory.term
                    )),
                }
            }
            Fact::ReadIndexReceived { index, floor, .. } if index < floor => {
                let cause = known.servers().find_map(|(node, _)| removed_leader(known, node));
                let cause = cause.or_else(|| replaced_leader(known, *floor));
                Err(format!(
                    "a read is answered at {index}, but a service had applied {floor} before the \
                     read began{}",
                    cause.map_or_else(String::new, |cause| format!("; {cause}"))
                ))
            }
            Fact::ReadIndexReceived { index, applied, .. } if applied < index => Err(format!(
                "a read is answered at {index}, but its service has applied only up to {applied}"
            )),
            _ => Ok(()),
        }
    }
}

/// Names a server that leads an old term, and does not know that this entry is committed.
fn replaced_leader(known: &GhostState, missed: Index) -> Option<String> {
    let (latest, successor) = known.leaders.last_key_value()?;
    known.servers().find_map(|(node, server)| {
        let memory = server.memory.as_ref().filter(|it| it.role == Role::Leader)?;
        let clock = if server.clock_rate < 1_000_000 { ", whose clock is slow," } else { "" };
        (memory.term < *latest && memory.commit < missed).then(|| {
            format!("{node}{clock} still leads {} after the election of {successor}", memory.term)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{Harness, node};
    use std::time::Duration;

    #[test]
    fn a_read_sees_all_entries_that_were_applied_before_it_began() {
        let mut harness = Harness::new(1, ReadIndex);
        let read = |index, floor, applied| Fact::ReadIndexReceived {
            index: Index(index),
            floor: Index(floor),
            applied: Index(applied),
        };
        assert_eq!(harness.observe(&read(5, 5, 5)), Ok(()));
        assert!(harness.observe(&read(4, 5, 5)).unwrap_err().contains("had applied #5"));
        assert!(harness.observe(&read(5, 5, 4)).unwrap_err().contains("only up to #4"));
    }

    #[test]
    fn a_stale_read_names_a_replaced_leader_and_its_slow_clock() {
        let mut harness = Harness::new(3, ReadIndex);
        let read = Fact::ReadIndexReceived { index: Index(0), floor: Index(1), applied: Index(0) };
        for (n, end) in [(1, "read began"), (2, "; S1 still leads T1 after the election of S2")] {
            harness.enter_term(n, n.into(), Some(n));
            harness.lead(n, n.into()).unwrap();
            assert!(harness.observe(&read).unwrap_err().ends_with(end));
        }
        harness.observe(&Fact::TimersDisturbed { node: node(1), rate: Some(100_000) }).unwrap();
        assert!(harness.observe(&read).unwrap_err().contains("; S1, whose clock is slow, still"));
    }

    #[test]
    fn a_lease_ends_before_another_server_leads() {
        let mut harness = Harness::new(3, ReadIndex);
        let read = || Event::LeaseRead { index: Index(0), left: Duration::from_millis(9) };
        harness.enter_term(1, 1, Some(1));
        harness.lead(1, 1).unwrap();
        assert_eq!(harness.emit(1, read()), Ok(()));
        harness.enter_term(2, 2, Some(2));
        harness.lead(2, 2).unwrap();
        assert_eq!(harness.emit(2, read()), Ok(()));
        assert!(harness.emit(1, read()).unwrap_err().contains("S2 already leads T2"));
    }
}
