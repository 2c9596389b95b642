//! Tests of what a host measures: messages by kind, waiting messages, and the latencies of its disk
//! and of its replies.

use crate::machine::{PING, S1, S2, can_talk, config, pair, run, soon, until};
use labrpc::net::{Host, HostConfig, MessageCounters, ReplyObserver};
use labrpc::persister::{Persister, SnapshotId};
use labrpc::{Kind, Request};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[test]
fn messages_are_counted_by_kind_and_unknown_kinds_together() {
    const NEWS: Kind = Kind::new("news");
    run(|_| async {
        let counting = |id| HostConfig { counted_kinds: vec![PING, NEWS], ..config(id) };
        let (one, two) = pair(counting(S1), counting(S2));
        // The request has two bytes, and the reply three.
        assert!(can_talk(&one, &two).await);
        let env = one.env();
        env.send(S2, NEWS, vec![0; 10]);
        env.send(S2, Kind::new("gossip"), vec![0; 3]);
        env.send(S2, Kind::new("rumour"), vec![0; 4]);
        until(&env, "all have arrived", || two.counters().received == 4).await;
        let (ours, theirs) = (one.counters(), two.counters());
        assert_eq!(
            ours.messages["ping"],
            MessageCounters { sent: 1, sent_bytes: 2, received: 1, received_bytes: 3 }
        );
        assert_eq!(
            theirs.messages["ping"],
            MessageCounters { sent: 1, sent_bytes: 3, received: 1, received_bytes: 2 }
        );
        let received = |kind: &str| {
            let counters: MessageCounters = theirs.messages[kind];
            (counters.received, counters.received_bytes)
        };
        assert_eq!((received("news"), received("other")), ((1, 10), (2, 7)));
        assert_eq!(theirs.messages.len(), 3, "{:?}", theirs.messages);
        assert_eq!((theirs.queues.one_way, theirs.queues.requests), (3, 0));
    });
}

#[test]
fn the_latencies_of_the_log_and_of_snapshots_are_measured_separately() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let host = Host::start(HostConfig { dir: Some(home.path().into()), ..config(S1) }).unwrap();
        let (mut persister, _) = Persister::open(host.env().disk(), "S1", None).await.unwrap();
        let before = host.counters().disk_latencies;
        for _ in 0..3 {
            persister.append_and_sync(std::iter::once(&b"a record"[..])).await.unwrap();
        }
        persister.snapshots().write(SnapshotId(3, 1), b"a snapshot").await.unwrap();
        let after = host.counters().disk_latencies;
        assert_eq!(after.log_writes.count(), before.log_writes.count() + 3);
        assert_eq!(after.log_syncs.count(), before.log_syncs.count() + 3);
        assert_eq!(after.snapshot_syncs.count(), before.snapshot_syncs.count() + 1);
        assert!(after.log_syncs.sum > before.log_syncs.sum, "a sync takes time");
    });
}

#[test]
fn opening_a_persister_reads_neither_snapshots_nor_unfinished_files() {
    run(|_| async {
        let home = tempfile::tempdir().unwrap();
        let host = Host::start(HostConfig { dir: Some(home.path().into()), ..config(S1) }).unwrap();
        let disk = host.env().disk();
        let (persister, _) = Persister::open(disk.clone(), "S1", None).await.unwrap();
        persister.snapshots().write(SnapshotId(3, 1), b"a snapshot").await.unwrap();
        disk.append("log-00000002.tmp", "half a rewrite").await.unwrap();
        let before = host.counters().disk.reads;
        Persister::open(disk, "S1", None).await.unwrap();
        assert_eq!(host.counters().disk.reads - before, 3, "the names, the identity and the log");
    });
}

#[derive(Debug, Default)]
struct SeenReplies(Mutex<Vec<(Request, Vec<u8>, Duration)>>);

impl ReplyObserver for SeenReplies {
    fn on_reply(&self, request: &Request, reply: &[u8], elapsed: Duration) {
        self.0.lock().unwrap().push((request.clone(), reply.to_vec(), elapsed));
    }
}

#[test]
fn a_reply_is_observed_with_its_request_and_the_time_since_the_request_arrived() {
    const DELAY: Duration = Duration::from_millis(20);
    run(|_| async {
        let replies = Arc::new(SeenReplies::default());
        let observed = HostConfig { reply_observer: Some(replies.clone()), ..config(S2) };
        let (one, two) = pair(config(S1), observed);
        let (client, server) = (one.env(), two.env());
        let asked = client.call(S2, PING, vec![1], client.now() + Duration::from_secs(10));
        let answered = async {
            let request = server.accept().await;
            server.sleep(DELAY).await;
            server.reply(&request, vec![2]);
        };
        let (answer, ()) = soon(&client, futures::future::join(asked, answered)).await;
        assert_eq!(answer.unwrap(), vec![2]);
        let replies = replies.0.lock().unwrap();
        let [(request, reply, elapsed)] = &replies[..] else {
            panic!("expected one reply, got {replies:?}")
        };
        assert_eq!((request.from, request.kind), (S1, PING));
        assert_eq!((&request.body[..], &reply[..]), (&[1][..], &[2][..]));
        assert!(*elapsed >= DELAY, "{elapsed:?}");
    });
}
