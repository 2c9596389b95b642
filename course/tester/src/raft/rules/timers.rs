//! The rules for election timeouts and heartbeats (§5.2).
//!
//! A deadline need not be the election timeout: a server may also wake up for ticks or retries. So
//! the rules look at when a server campaigns, and at deadlines that are too far away for a tick.

use super::catalog::{ELECTION_TIMER, HEARTBEATS, RANDOM_TIMEOUT};
use super::step::{MessageGist, ServerStep, StepCause, is_from_leader};
use labrpc::Time;
use shardlab_labs::raft::ServerRole::Leader;
use std::time::Duration;

/// Even a server that draws from ten values repeats one so often in only one of 10^7 boots.
const EQUAL_TIMEOUTS: u32 = 8;

#[derive(Default)]
pub struct TimerRules {
    /// When the server last had to reset its election timer, and why.
    reset: Option<(Time, &'static str)>,
    /// When the server last campaigned, and the deadline that it set then.
    campaign: Option<(Time, Time)>,
    /// The first timeout between two elections, and how often it has occurred.
    first_timeout: Option<(Duration, u32)>,
    has_varied: bool,
    /// For each peer: when this leader last sent it a request.
    contacts: Vec<Option<Time>>,
    elected: Time,
}

impl TimerRules {
    pub fn check(&mut self, step: &mut ServerStep<'_>) {
        if step.campaigns() {
            self.check_patience(step);
            self.check_randomness(step);
        }
        if let Some(why) = reason_to_reset(step) {
            self.reset = Some((step.io.now(), why));
        } else if step.after.role != Leader {
            check_timer_kept(step);
        }
        if step.after.role == Leader {
            self.check_heartbeats(step);
        }
    }

    fn check_patience(&self, step: &mut ServerStep<'_>) {
        let Some((at, why)) = self.reset else { return };
        let (waited, least) = (step.io.now().since(at), step.config.min_election_timeout);
        // A server may count from its last tick or heartbeat.
        if waited + step.config.heartbeat < least {
            let detail = format!(
                "starts an election {waited:.0?} after it {why}; the shortest election timeout is \
                 {least:?}"
            );
            step.breaks(&ELECTION_TIMER, detail);
        }
    }

    fn check_randomness(&mut self, step: &mut ServerStep<'_>) {
        let previous = self.campaign.replace((step.io.now(), step.after.deadline));
        let Some((at, deadline)) = previous.filter(|it| it.1 == step.before.deadline) else {
            return;
        };
        let (timeout, times) = self.first_timeout.get_or_insert((deadline.since(at), 0));
        self.has_varied |= *timeout != deadline.since(at);
        *times += 1;
        let has_choice = step.config.min_election_timeout < step.config.max_election_timeout;
        if *times == EQUAL_TIMEOUTS && !self.has_varied && has_choice {
            let detail = format!("has waited exactly {timeout:?} in each of {times} elections");
            step.breaks(&RANDOM_TIMEOUT, detail);
        }
    }

    fn check_heartbeats(&mut self, step: &mut ServerStep<'_>) {
        let (now, config, term) = (step.io.now(), step.config, step.after.term);
        if step.wins() {
            (self.contacts, self.elected) = (vec![None; config.peers.len()], now);
        } else if step.after.deadline != step.before.deadline {
            // A pause or a jump of the clock is not the server's fault. A message or a command can
            // come before the overdue timeout, and move the deadline.
            let late = now.since(step.before.deadline);
            self.contacts
                .iter_mut()
                .flatten()
                .chain([&mut self.elected])
                .for_each(|at| *at += late);
        }
        for (to, _) in step.io.sent().filter(|(_, message)| is_from_leader(message)) {
            if let Some(nth) = config.peers.iter().position(|peer| *peer == to) {
                self.contacts[nth] = Some(now);
            }
        }
        if step.after.deadline == step.before.deadline && !step.wins() {
            return;
        }
        let longest = config.min_election_timeout.max(config.heartbeat);
        for (peer, contact) in config.peers.iter().zip(&self.contacts) {
            let silence = step.after.deadline.since(contact.unwrap_or(self.elected));
            let since = match contact {
                None if silence >= config.heartbeat => "its election",
                Some(_) if silence > longest => "the last one",
                _ => continue,
            };
            let detail = format!(
                "leads {term}, but plans no heartbeat to {peer} for {silence:.0?} after {since}"
            );
            return step.breaks(&HEARTBEATS, detail);
        }
    }
}

fn reason_to_reset(step: &ServerStep<'_>) -> Option<&'static str> {
    let (before, after) = (&step.before, &step.after);
    if step.campaigns() {
        Some("started the previous one")
    } else if step.hears_leader() {
        Some("heard from its leader")
    } else if after.vote.is_some() && (after.term, after.vote) != (before.term, before.vote) {
        Some("granted a vote")
    } else {
        (before.role == Leader && after.role != Leader).then_some("stepped down as the leader")
    }
}

/// Many correct servers reset the timer with each new term, as etcd does. So only steps within a
/// term count.
fn check_timer_kept(step: &mut ServerStep<'_>) {
    let (before, after) = (step.before, step.after);
    let StepCause::Message(from, term, gist) = step.cause else { return };
    let is_reset = after.deadline > before.deadline
        && after.deadline.since(step.io.now()) >= step.config.min_election_timeout;
    if !is_reset || step.is_due() || (before.term, before.role) != (after.term, after.role) {
        return;
    }
    let why = match gist {
        _ if term < after.term => format!("for a message of {term} from {from}"),
        MessageGist::RequestVote { .. } if after.vote != Some(from) => {
            format!("although it denies {from} its vote")
        }
        _ => return,
    };
    step.breaks(&ELECTION_TIMER, format!("resets its election timer in {} {why}", after.term));
}
