//! A node reads the clocks of its group while it is paused again and again.

use super::{idle_node, ms, simulate};
use futures::channel::oneshot;
use labrpc::NodeId;
use labrpc::sim::{SimCommand, SimHandle};
use shardlab::rsm::wall_clock::{OwnTime, WallTime};
use std::time::Duration;

/// Pauses the reader once for each of `pauses`, each time with a reply on its way. Returns by how
/// much the earliest possible time of its reading lags the true time.
async fn lag_after(lab: &SimHandle, pauses: &[Duration]) -> Duration {
    let reader = idle_node(lab, NodeId(1)).await;
    let other = idle_node(lab, NodeId(2)).await;
    let (sender, mut reading) = oneshot::channel();
    let read = WallTime::of_majority(reader.clone(), vec![reader.id(), other.id()]);
    reader.spawn(async move { _ = sender.send(read.await) });
    for pause in pauses.iter().chain([&Duration::ZERO]) {
        let request = other.accept().await;
        other.reply(&request, OwnTime::now(&other).wall.to_be_bytes().to_vec());
        lab.execute(SimCommand::Pause { node: reader.id() });
        lab.sleep(*pause).await;
        lab.execute(SimCommand::Resume { node: reader.id() });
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
