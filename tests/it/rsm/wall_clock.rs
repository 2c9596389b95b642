//! A node reads the clocks of its group while it is paused again and again.

use super::{idle_node, ms, simulate};
use futures::channel::oneshot;
use labrpc::sim::{SimCommand, SimHandle};
use labrpc::{Env, NodeId};
use shardlab::rsm::wall_clock::{OwnTime, WallTime};
use std::time::Duration;

/// Answers the next request, with a clock that is this many microseconds ahead.
async fn answer(server: &Env, ahead: u64) {
    let request = server.accept().await;
    server.reply(&request, (OwnTime::now(server).wall + ahead).to_be_bytes().to_vec());
}

async fn pause_reader(lab: &SimHandle, span: Duration) {
    lab.execute(SimCommand::Pause { node: NodeId(1) });
    lab.sleep(span).await;
    lab.execute(SimCommand::Resume { node: NodeId(1) });
}

/// Pauses the reader once for each of `pauses`, each time with a reply on its way. Returns by how
/// much the earliest possible time of its reading lags the true time.
async fn lag_after(lab: &SimHandle, pauses: &[Duration]) -> Duration {
    let reader = idle_node(lab, NodeId(1)).await;
    let other = idle_node(lab, NodeId(2)).await;
    let (sender, mut reading) = oneshot::channel();
    let read = WallTime::of_majority(reader.clone(), vec![reader.id(), other.id()]);
    reader.spawn(async move { _ = sender.send(read.await) });
    for pause in pauses.iter().chain([&Duration::ZERO]) {
        answer(&other, 0).await;
        pause_reader(lab, *pause).await;
        lab.sleep(ms(1)).await;
        if let Some(time) = reading.try_recv().unwrap() {
            let time = time.expect("the other server knows the request");
            return Duration::from_micros(time.at.wall - time.earliest);
        }
    }
    panic!("the reading has not ended");
}

#[test]
fn a_reply_that_has_waited_through_a_pause_is_not_taken_for_the_present() {
    for pause in [ms(300), ms(1_500), ms(10_000)] {
        simulate(move |lab| async move {
            let lag = lag_after(&lab, &[pause]).await;
            assert!(lag < ms(5), "{lag:?} after a pause of {pause:?}");
        });
    }
}

#[test]
fn a_node_that_is_always_late_still_gets_a_lower_bound() {
    simulate(|lab| async move {
        let lag = lag_after(&lab, &[ms(300); 2]).await;
        assert!((ms(300)..ms(305)).contains(&lag), "{lag:?}");
    });
}

#[test]
fn a_reading_that_starts_again_still_waits_for_the_clock_that_settles_a_tie() {
    simulate(|lab| async move {
        let reader = idle_node(&lab, NodeId(1)).await;
        let ahead = idle_node(&lab, NodeId(2)).await;
        let third = idle_node(&lab, NodeId(3)).await;
        let (sender, reading) = oneshot::channel();
        let read = WallTime::of_majority(reader.clone(), [1, 2, 3].map(NodeId).into());
        reader.spawn(async move { _ = sender.send(read.await) });
        answer(&ahead, 3_600_000_000).await;
        lab.sleep(ms(1)).await;
        answer(&third, 0).await;
        pause_reader(&lab, ms(1_000)).await;
        answer(&third, 0).await;
        let time = reading.await.unwrap().expect("the servers know the request");
        assert!(time.latest - time.earliest < 5_000, "{time:?}");
    });
}
