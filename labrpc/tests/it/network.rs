//! Tests of the simulated network from the point of view of a node.

use crate::world::{S1, S2, boot_fn, start, world};
use labrpc::sim::{
    DurationRange, LatencyTail, MessageAction, NetConditions, NodeSet, Rule, SimCommand,
    SimDuration,
};
use labrpc::{CallError, Env, Kind, NodeId, Time, Tuning};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PING: Kind = Kind::new("ping");
const PONG: Kind = Kind::new("pong");

/// S1 sends `n` pings, one every millisecond. The commands `before` are executed before that, and
/// `after` 20 seconds later. Returns the numbers that S2 received, with the times.
fn pings(
    seed: u64,
    n: u8,
    net: NetConditions,
    before: Vec<SimCommand>,
    after: Vec<SimCommand>,
) -> Vec<(u8, Time)> {
    tuned_pings(Tuning::default(), seed, n, net, before, after)
}

fn tuned_pings(
    tuning: Tuning,
    seed: u64,
    n: u8,
    net: NetConditions,
    before: Vec<SimCommand>,
    after: Vec<SimCommand>,
) -> Vec<(u8, Time)> {
    let received = Arc::new(Mutex::new(Vec::new()));
    let sink = received.clone();
    world(seed, net, move |sim| async move {
        sim.tune(tuning);
        let listen = boot_fn(move |env| {
            let sink = sink.clone();
            async move {
                loop {
                    let message = env.recv().await;
                    sink.lock().unwrap().push((message.body[0], env.now()));
                }
            }
        });
        let send = boot_fn(move |env| async move {
            for n in 0..n {
                env.send(S2, PING, vec![n]);
                env.sleep(Duration::from_millis(1)).await;
            }
        });
        start(&sim, S2, listen);
        sim.sleep(Duration::from_millis(1)).await;
        before.into_iter().for_each(|command| sim.execute(command));
        start(&sim, S1, send);
        sim.sleep(Duration::from_secs(20)).await;
        after.into_iter().for_each(|command| sim.execute(command));
        sim.sleep(Duration::from_secs(1)).await;
    });
    let mut received = received.lock().unwrap();
    std::mem::take(&mut received)
}

fn numbers(received: &[(u8, Time)]) -> Vec<u8> {
    received.iter().map(|(n, _)| *n).collect()
}

fn constant() -> NetConditions {
    NetConditions {
        delay: DurationRange::exactly(SimDuration::millis(5)),
        ..NetConditions::default()
    }
}

#[test]
fn without_faults_all_messages_arrive_in_order() {
    let received = pings(1, 50, constant(), vec![], vec![]);
    assert_eq!(numbers(&received), (0..50).collect::<Vec<_>>());
}

#[test]
fn jitter_reorders_messages_and_rates_of_loss_and_duplication_are_accurate() {
    let jitter = NetConditions { delay: DurationRange::millis(1, 20), ..NetConditions::default() };
    let received = numbers(&pings(1, 100, jitter, vec![], vec![]));
    assert_eq!(received.len(), 100);
    assert!(!received.is_sorted(), "20 ms of jitter must reorder messages sent 1 ms apart");

    let lossy = NetConditions { drop: 300_000, ..constant() };
    let arrived: usize =
        (0..10).map(|seed| pings(seed, 100, lossy.clone(), vec![], vec![]).len()).sum();
    assert!((600..800).contains(&arrived), "{arrived} of 1000 at 30 % loss");

    let doubled = NetConditions { duplicate: 200_000, ..constant() };
    let arrived: usize =
        (0..10).map(|seed| pings(seed, 100, doubled.clone(), vec![], vec![]).len()).sum();
    assert!((1_130..1_270).contains(&arrived), "{arrived} of 1000 at 20 % duplication");
}

#[test]
fn a_latency_tail_delays_a_few_messages_by_a_long_time() {
    let tail = LatencyTail { ppm: 100_000, delay: DurationRange::millis(1_000, 2_000) };
    let received = pings(2, 100, NetConditions { tails: vec![tail], ..constant() }, vec![], vec![]);
    let first = received[0].1;
    let late =
        received.iter().filter(|(_, at)| at.since(first) > Duration::from_millis(500)).count();
    assert_eq!(received.len(), 100);
    assert!((3..25).contains(&late), "{late} of 100 fell into a tail of 10 %");
}

#[test]
fn a_cut_affects_one_direction_and_can_be_healed() {
    let (one, two) = (NodeSet::from(S1), NodeSet::from(S2));
    let cut = SimCommand::Cut { from: one, to: two };
    assert!(pings(1, 5, constant(), vec![cut.clone()], vec![]).is_empty());
    let other_way = SimCommand::Cut { from: two, to: one };
    assert_eq!(pings(1, 5, constant(), vec![other_way], vec![]).len(), 5);
    let mend = SimCommand::Heal { from: NodeSet::ALL, to: NodeSet::ALL };
    assert_eq!(pings(1, 5, constant(), vec![cut, mend], vec![]).len(), 5);
}

#[test]
fn a_rule_holds_messages_until_it_is_released() {
    let hold = Rule { skip: 1, take: Some(2), ..Rule::new("hold", MessageAction::Hold) };
    let release = SimCommand::Release { rule: "hold".into(), deliver: true };
    let received = pings(1, 5, constant(), vec![SimCommand::AddRule(hold.clone())], vec![release]);
    assert_eq!(numbers(&received), [0, 3, 4, 1, 2]);
    let lose = SimCommand::Release { rule: "hold".into(), deliver: false };
    let received = pings(1, 5, constant(), vec![SimCommand::AddRule(hold)], vec![lose]);
    assert_eq!(numbers(&received), [0, 3, 4]);
}

#[test]
fn removing_a_fault_does_not_change_the_outcomes_of_other_messages() {
    let weather = NetConditions {
        drop: 300_000,
        delay: DurationRange::millis(1, 20),
        ..NetConditions::default()
    };
    let all = pings(3, 100, weather.clone(), vec![], vec![]);
    let dropped = Rule { take: Some(10), ..Rule::new("first ten", MessageAction::Drop) };
    let rest = pings(3, 100, weather, vec![SimCommand::AddRule(dropped)], vec![]);
    let all: Vec<u8> = numbers(&all).into_iter().filter(|&n| n >= 10).collect();
    assert_eq!(numbers(&rest), all);
}

#[test]
fn bandwidth_makes_large_messages_slow() {
    let narrow = NetConditions { bandwidth: Some(1_000), ..constant() };
    let received = pings(1, 10, narrow, vec![], vec![]);
    let spread = received[9].1.since(received[0].1);
    assert!(spread >= Duration::from_millis(9), "1 byte each at 1,000 bytes a second: {spread:?}");
}

#[test]
fn a_link_drops_new_messages_until_its_queue_has_room_again() {
    let narrow = NetConditions { bandwidth: Some(10), ..constant() };
    let tuning = Tuning::new(vec![("link_queue_bytes", 3)], None);
    let received = numbers(&tuned_pings(tuning, 1, 150, narrow, vec![], vec![]));
    assert!(matches!(received[..], [0, 1, 2, 3, 90..=101]), "a byte takes 100 ms: {received:?}");
}

#[test]
fn a_node_with_a_service_time_handles_messages_sequentially() {
    let gaps = |kinds| {
        let busy = SimCommand::ServiceTime { node: S2, span: SimDuration::millis(10), kinds };
        let received = pings(1, 10, constant(), vec![busy], vec![]);
        received.windows(2).map(|pair| pair[1].1.since(pair[0].1)).collect::<Vec<_>>()
    };
    for kinds in [vec![], vec![PING.name().to_string()]] {
        let gaps = gaps(kinds);
        assert!(gaps.iter().all(|gap| *gap >= Duration::from_micros(9_990)), "{gaps:?}");
    }
    let others = gaps(vec!["another kind".into()]);
    assert!(others.iter().all(|gap| *gap < Duration::from_millis(9)), "{others:?}");
}

/// S1 calls S2 once, and S2 replies to each request. Returns the outcome and the number of requests
/// that S2 received.
fn call(net: NetConditions, rules: Vec<Rule>) -> (Result<Vec<u8>, CallError>, u32) {
    let outcome = Arc::new(Mutex::new((None, 0)));
    let shared = outcome.clone();
    world(1, net, move |sim| async move {
        let served = shared.clone();
        let serve = boot_fn(move |env| {
            let served = served.clone();
            async move {
                loop {
                    let request = env.accept().await;
                    served.lock().unwrap().1 += 1;
                    env.reply(&request, [&request.body[..], b"!"].concat());
                }
            }
        });
        let call = boot_fn(move |env| {
            let shared = shared.clone();
            async move {
                let deadline = env.now() + Duration::from_millis(100);
                let answer = env.call(S2, PING, &b"hi"[..], deadline).await;
                shared.lock().unwrap().0 = Some(answer.map(|bytes| bytes.to_vec()));
            }
        });
        rules.into_iter().for_each(|rule| sim.execute(SimCommand::AddRule(rule)));
        start(&sim, S2, serve);
        sim.sleep(Duration::from_millis(1)).await;
        start(&sim, S1, call);
        sim.sleep(Duration::from_secs(20)).await;
    });
    let (answer, served) = outcome.lock().unwrap().clone();
    (answer.expect("the call returned"), served)
}

#[test]
fn a_caller_cannot_distinguish_a_lost_request_from_a_lost_reply() {
    let lost_request = NetConditions { drop: 1_000_000, ..constant() };
    assert_eq!(call(lost_request, vec![]), (Err(CallError::Deadline), 0));
    let lost_reply = NetConditions { drop_reply: 1_000_000, ..constant() };
    assert_eq!(call(lost_reply, vec![]), (Err(CallError::Deadline), 1));
}

#[test]
fn late_and_duplicate_replies_are_ignored() {
    let late = Rule {
        directions: vec![labrpc::Direction::Reply],
        ..Rule::new("late", MessageAction::Delay(DurationRange::millis(500, 500)))
    };
    assert_eq!(call(constant(), vec![late]), (Err(CallError::Deadline), 1));
    let twice = NetConditions { duplicate: 1_000_000, ..constant() };
    assert_eq!(call(twice, vec![]), (Ok(b"hi!".to_vec()), 2));
}

#[test]
fn a_message_to_an_unknown_node_is_dropped() {
    let (_, log, _) = world(1, constant(), |sim| async move {
        start(&sim, S1, boot_fn(|env| async move { env.send(NodeId(9), PONG, vec![1]) }));
        sim.sleep(Duration::from_millis(50)).await;
    });
    assert!(
        log.iter().any(|line| line.contains("Sent") && line.contains("Lost(Down)")),
        "{log:#?}"
    );
}

/// The arrival times of pings that a rule delays. `others` messages are sent on another link before
/// each ping.
fn delayed(others: u32) -> Vec<(u8, Time)> {
    let received = Arc::new(Mutex::new(Vec::new()));
    let sink = received.clone();
    world(5, constant(), move |sim| async move {
        let listen = boot_fn(move |env: Env| {
            let sink = sink.clone();
            async move {
                loop {
                    let message = env.recv().await;
                    sink.lock().unwrap().push((message.body[0], env.now()));
                }
            }
        });
        let send = boot_fn(move |env: Env| async move {
            for n in 0..20 {
                (0..others).for_each(|_| env.send(NodeId(3), PING, vec![n]));
                env.send(S2, PING, vec![n]);
                env.sleep(Duration::from_millis(1)).await;
            }
        });
        start(&sim, S2, listen);
        start(
            &sim,
            NodeId(3),
            boot_fn(|env: Env| async move { while !env.recv().await.body.is_empty() {} }),
        );
        sim.execute(SimCommand::AddRule(Rule::new(
            "slow",
            MessageAction::Delay(DurationRange::millis(1, 500)),
        )));
        start(&sim, S1, send);
        sim.sleep(Duration::from_secs(2)).await;
    });
    let mut received = received.lock().unwrap();
    std::mem::take(&mut received)
}

#[test]
fn the_delays_of_a_rule_do_not_depend_on_other_links() {
    let alone = delayed(0);
    assert_eq!(alone.len(), 20);
    assert_ne!(numbers(&alone), (0..20).collect::<Vec<u8>>(), "the delays differ");
    assert_eq!(delayed(3), alone);
}
