//! A follower has accepted its leader's snapshot, and then another program takes the room for it.

use crate::kvraft_basic::KvService;
use crate::world::{Cluster, run};
use labrpc::sim::{
    DiskConditions, DiskVersion, NetConditions, NodeSet, SimCommand, SimDuration, SimHandle,
};
use labrpc::{NodeId, Tuning, settings};
use shardlab::rsm::{EngineConfig, EngineKind};
use std::time::Duration;

/// What the other program leaves, in bytes. That is enough for headers, but not for the state.
const ROOM_LEFT: u64 = 64 << 10;

/// With the small buffer, the follower lacks room for a part of the snapshot, and further chunks
/// wait behind that part.
fn engines() -> [EngineConfig; 3] {
    let memory = EngineConfig::default();
    let disk = EngineConfig { kind: EngineKind::Disk, ..memory };
    [memory, disk, EngineConfig { buffer_bytes: 400_000, ..disk }]
}

/// Returns at the moment at which the follower has lost the room.
async fn lose_the_room(lab: &SimHandle, engine: EngineConfig) -> (Cluster<KvService>, NodeId) {
    lab.tune(Tuning::new(vec![(settings::DISK_ROOM_LEFT.name, ROOM_LEFT)], None));
    let mut cluster = Cluster::<KvService>::of(lab, 3);
    (cluster.service.engine, cluster.service.snapshot_after) = (engine, Some(10_000));
    cluster.start();
    lab.sleep(Duration::from_secs(3)).await;
    let node = cluster.ids().into_iter().find(|&node| Some(node) != cluster.leader()).unwrap();
    let others: NodeSet = cluster.ids().into_iter().filter(|&other| other != node).collect();
    lab.execute(SimCommand::Cut { from: others, to: node.into() });
    let writes = cluster.client_with_defaults(|mut clerk| async move {
        for key in 0..20 {
            clerk.put(format!("k{key}"), "v".repeat(30_000)).await.unwrap();
        }
    });
    writes.await;
    lab.sleep(Duration::from_secs(20)).await;
    lab.execute(SimCommand::StallDisk { node, span: SimDuration::millis(3_000) });
    lab.execute(SimCommand::Heal { from: others, to: node.into() });
    lab.sleep(Duration::from_millis(2_500)).await;
    set_capacity(lab, node, Some(0));
    (cluster, node)
}

fn set_capacity(lab: &SimHandle, node: NodeId, capacity: Option<u64>) {
    let conditions = DiskConditions { capacity, ..DiskConditions::default() };
    lab.execute(SimCommand::Disk { node, conditions });
}

fn restores(cluster: &Cluster<KvService>, node: NodeId) -> u32 {
    cluster.seen(|seen| seen[node.0 as usize - 1].restores)
}

#[test]
fn a_follower_saves_an_accepted_snapshot_when_the_room_returns() {
    for engine in engines() {
        run(1, NetConditions::default(), move |lab| async move {
            let (cluster, node) = lose_the_room(&lab, engine).await;
            let before = restores(&cluster, node);
            lab.sleep(Duration::from_secs(10)).await;
            let disk_ops = lab.view(|it| it.counters().disk_ops);
            lab.sleep(Duration::from_secs(10)).await;
            assert_eq!(lab.view(|it| it.counters().disk_ops), disk_ops, "{engine:?}");
            assert!(lab.view(|it| it.is_up(node)), "{engine:?}: {node} has stopped");
            assert_eq!(restores(&cluster, node), before, "{engine:?}");
            set_capacity(&lab, node, None);
            lab.sleep(Duration::from_secs(5)).await;
            assert_eq!(restores(&cluster, node), before + 1, "{engine:?}");
            assert!(cluster.seen(|all| all.iter().all(|it| it.digest == all[0].digest)));
        });
    }
}

#[test]
fn a_follower_deletes_an_accepted_snapshot_and_stops_if_the_room_does_not_return() {
    for engine in engines() {
        run(1, NetConditions::default(), move |lab| async move {
            let (_cluster, node) = lose_the_room(&lab, engine).await;
            lab.sleep(Duration::from_secs(40)).await;
            assert!(!lab.view(|it| it.is_up(node)), "{engine:?}: {node} still waits");
            let files: Vec<String> = lab
                .view(|it| it.disk(node, DiskVersion::Current).files().map(Into::into).collect());
            let is_draft = |name: &String| name.ends_with(".tmp") || name == "state.incoming";
            assert!(!files.iter().any(is_draft), "{engine:?}: {files:?}");
            lab.execute(SimCommand::Boot { node });
            lab.sleep(Duration::from_secs(40)).await;
            assert!(lab.view(|it| it.is_up(node)), "{engine:?}: {node} does not start again");
        });
    }
}
