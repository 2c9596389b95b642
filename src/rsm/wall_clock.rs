//! Reads the wall clocks of several servers, so that one wrong clock does not decide the time.

use super::message::CLOCK;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use labrpc::{Env, NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// The interval at which a silent server is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A reply that takes longer than this is lost.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// If a round of requests lasts for more microseconds than this, the node that asks was paused.
const LONGEST_ROUND: u64 = 2 * RETRY_INTERVAL.as_micros() as u64;
/// If two clocks differ by more microseconds than this, a third one is worth a short wait.
const DISAGREEMENT: u64 = 100_000;

/// Bounds on the true time at one instant, in microseconds since 1970. They hold if at most one of
/// the clocks is wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WallTime {
    pub earliest: u64,
    pub latest: u64,
    /// The instant, by both clocks of the node that has asked.
    pub at: OwnTime,
}

/// An instant by a node's monotonic clock, and by its wall clock in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OwnTime {
    pub monotonic: Time,
    pub wall: u64,
}

impl OwnTime {
    pub fn now(env: &Env) -> OwnTime {
        OwnTime { monotonic: env.now(), wall: env.wall_time().as_micros() as u64 }
    }

    /// The microseconds since an earlier instant: the shorter and the longer of the two clocks'.
    pub fn since(self, earlier: OwnTime) -> (u64, u64) {
        let monotonic = self.monotonic.since(earlier.monotonic).as_micros() as u64;
        let wall = self.wall.saturating_sub(earlier.wall);
        (monotonic.min(wall), monotonic.max(wall))
    }
}

impl WallTime {
    /// The bounds at a later instant.
    pub fn at(self, now: OwnTime) -> WallTime {
        let (least, most) = now.since(self.at);
        let earliest = self.earliest.saturating_add(least);
        WallTime { earliest, latest: self.latest.saturating_add(most), at: now }
    }

    /// The median of the clocks, or both medians of an even number.
    fn median(clocks: impl Iterator<Item = WallTime>, now: OwnTime) -> WallTime {
        let bounds = clocks.map(|clock| clock.at(now)).map(|it| (it.earliest, it.latest));
        let (mut earliest, mut latest): (Vec<u64>, Vec<u64>) = bounds.unzip();
        earliest.sort_unstable();
        latest.sort_unstable();
        let count = earliest.len();
        WallTime { earliest: earliest[(count - 1) / 2], latest: latest[count / 2], at: now }
    }

    /// Asks until a majority of the servers has replied. `None` if one does not know the request.
    pub async fn of_majority(env: Env, servers: Vec<NodeId>) -> Option<WallTime> {
        let majority = servers.len() / 2 + 1;
        WallTime::ask(env, servers, majority).await
    }

    /// Like [`WallTime::of_majority`], for any positive number of replies.
    pub async fn ask(env: Env, servers: Vec<NodeId>, needed: usize) -> Option<WallTime> {
        let mut clocks = BTreeMap::new();
        let mut calls = FuturesUnordered::new();
        if servers.contains(&env.id()) {
            let at = OwnTime::now(&env);
            clocks.insert(env.id(), WallTime { earliest: at.wall, latest: at.wall, at });
        }
        let mut next_round = env.sleep(Duration::ZERO);
        let mut round_start = OwnTime::now(&env);
        let mut is_first_round = true;
        let mut may_start_again = true;
        let mut has_waited = false;
        loop {
            if clocks.len() >= needed {
                let time = WallTime::median(clocks.values().copied(), OwnTime::now(&env));
                let is_tie = clocks.len() == 2 && time.latest - time.earliest > DISAGREEMENT;
                if !is_tie || has_waited || servers.len() == 2 {
                    return Some(time);
                }
            }
            let has_asked = !std::mem::take(&mut is_first_round);
            let reply = if !has_asked {
                None
            } else if calls.is_empty() {
                (&mut next_round).await;
                None
            } else {
                match select(calls.select_next_some(), &mut next_round).await {
                    Either::Left((reply, _)) => Some(reply),
                    Either::Right(_) => None,
                }
            };
            // A reply that has waited through a pause of this node tells the time before the pause.
            // An overloaded node is late in every round, so it starts again only once.
            let now = OwnTime::now(&env);
            if now.since(round_start).1 > LONGEST_ROUND && std::mem::take(&mut may_start_again) {
                calls.clear();
                is_first_round = true;
                continue;
            }
            match reply {
                Some((server, ClockReply::Time(clock))) => _ = clocks.insert(server, clock),
                Some((_, ClockReply::Unsupported)) => return None,
                Some((_, ClockReply::Lost)) => {}
                None => {
                    has_waited = has_asked && clocks.len() >= needed;
                    let silent = servers.iter().filter(|server| !clocks.contains_key(*server));
                    calls.extend(silent.map(|server| ask_server(env.clone(), *server)));
                    round_start = now;
                    next_round = env.sleep(RETRY_INTERVAL);
                }
            }
        }
    }
}

enum ClockReply {
    Time(WallTime),
    /// The server runs the previous release.
    Unsupported,
    Lost,
}

async fn ask_server(env: Env, server: NodeId) -> (NodeId, ClockReply) {
    let sent = OwnTime::now(&env);
    let reply = env.call(server, CLOCK, Bytes::new(), sent.monotonic + REPLY_TIMEOUT).await;
    let at = OwnTime::now(&env);
    let reply = reply.map_or(ClockReply::Lost, |reply| {
        <[u8; 8]>::try_from(&reply[..]).map_or(ClockReply::Unsupported, |bytes| {
            // The server has read its clock at some time during the round trip.
            let earliest = u64::from_be_bytes(bytes);
            ClockReply::Time(WallTime {
                earliest,
                latest: earliest.saturating_add(at.since(sent).1),
                at,
            })
        })
    });
    (server, reply)
}

/// Answers a request of the kind [`CLOCK`].
pub(super) fn report(env: &Env, request: &labrpc::Request) {
    env.reply(request, OwnTime::now(env).wall.to_be_bytes().to_vec());
}

#[test]
fn one_wrong_clock_moves_neither_bound_past_the_true_time() {
    let now = OwnTime { monotonic: Time::ZERO, wall: 0 };
    let median = |clocks: &[u64]| {
        let clocks = clocks.iter().map(|&it| WallTime { earliest: it, latest: it, at: now });
        let WallTime { earliest, latest, .. } = WallTime::median(clocks, now);
        (earliest, latest)
    };
    assert_eq!([median(&[50, 900, 50]), median(&[1, 50, 50])], [(50, 50); 2]);
    assert_eq!([median(&[900, 50]), median(&[50, 1])], [(50, 900), (1, 50)]);
}
