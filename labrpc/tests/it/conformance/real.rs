//! The real backend: three hosts in one process on localhost, each with its own directory.

use crate::certificates::{Authority, load};
use crate::conformance::world::{S1, S2, S3, TestWorld};
use futures::future::LocalBoxFuture;
use labrpc::net::{Host, HostConfig};
use labrpc::{Env, NodeId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use tempfile::TempDir;

pub struct Real {
    hosts: RefCell<BTreeMap<NodeId, Host>>,
    home: TempDir,
    /// Signs the certificates, if TLS is used.
    authority: Option<Authority>,
}

/// The real backend with TLS.
pub struct Sealed(Real);

impl TestWorld for Real {
    // More than the queues can hold.
    const BURST: u32 = 40_000;

    fn run<F: Future<Output = ()> + 'static>(body: impl FnOnce(Self) -> F + Send + 'static) {
        run(None, Box::new(|world| Box::pin(body(world))));
    }

    fn env(&self, node: NodeId) -> Env {
        self.hosts.borrow()[&node].env()
    }

    async fn restart(&self, node: NodeId) {
        let host = self.hosts.borrow_mut().remove(&node).expect("the node is running");
        host.stop().await;
        drop(host);
        self.start(node);
    }
}

impl TestWorld for Sealed {
    const BURST: u32 = Real::BURST;

    fn run<F: Future<Output = ()> + 'static>(body: impl FnOnce(Self) -> F + Send + 'static) {
        let body = Box::new(|world| Box::pin(body(Sealed(world))) as LocalBoxFuture<'static, ()>);
        run(Some(Authority::new("the authority")), body);
    }

    fn env(&self, node: NodeId) -> Env {
        self.0.env(node)
    }

    async fn restart(&self, node: NodeId) {
        self.0.restart(node).await;
    }
}

/// A boxed test, so that the runtime is compiled once and not for each test.
type Body = Box<dyn FnOnce(Real) -> LocalBoxFuture<'static, ()>>;

fn run(authority: Option<Authority>, body: Body) {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let home = tempfile::tempdir().unwrap();
        let world = Real { hosts: RefCell::default(), home, authority };
        [S1, S2, S3].into_iter().for_each(|node| world.start(node));
        body(world).await;
    });
}

impl Real {
    /// Starts a node on a free port, and exchanges addresses with all other nodes.
    fn start(&self, node: NodeId) {
        let config = HostConfig {
            listen: Some("127.0.0.1:0".parse().unwrap()),
            tls: self.authority.as_ref().and_then(|authority| load(&authority.of_node(node))),
            dir: Some(self.home.path().join(node.to_string())),
            ..HostConfig::new(node, 7)
        };
        let host = Host::start(config).unwrap();
        let mut hosts = self.hosts.borrow_mut();
        let address = |host: &Host| host.local_addr().unwrap().to_string();
        for (id, other) in hosts.iter() {
            other.set_peer(node, address(&host));
            host.set_peer(*id, address(other));
        }
        hosts.insert(node, host);
    }
}
