//! Tests of the clerks that a client keeps.

use crate::client::{Client, ClientOptions, Consistency};
use crate::cluster::config::ClusterConfig;
use crate::cluster::registry::NodeInfo;
use futures::FutureExt;
use tokio::runtime::Builder;

/// The cluster is unreachable, so each operation waits until it is cancelled.
#[test]
fn only_concurrent_writes_need_further_clerks_with_sessions() {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut config = ClusterConfig::new(7);
        // Port 1 is closed on this machine.
        config.add_named("m1", "127.0.0.1:1", "m1".into(), false).unwrap();
        let nodes = NodeInfo::all_from_config(&config);
        let client = Client::for_gateways(7, nodes, &ClientOptions::default()).unwrap();
        let idle = || {
            let idle = client.clerks.lock();
            (idle.readers.len(), idle.writers.len())
        };
        for _ in 0..2 {
            assert!(client.get("a").now_or_never().is_none());
            assert!(client.scan("a", 1).now_or_never().is_none());
            assert!(client.read_with("a", Consistency::Stale).now_or_never().is_none());
        }
        assert_eq!(idle(), (1, 0));
        for _ in 0..2 {
            assert!(client.put("a", "1").now_or_never().is_none());
        }
        assert_eq!(idle(), (1, 1));
        let concurrent = [client.put("a", "1"), client.put("b", "1"), client.put("c", "1")];
        assert!(futures::future::join_all(concurrent).now_or_never().is_none());
        assert_eq!(idle(), (1, 3));
    });
}
