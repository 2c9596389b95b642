//! What a node offers to programs that do not speak the protocol of the nodes. Such a program can
//! use any node, because each node has a client that finds the group of a key.
//!
//! A gateway knows this client and nothing below it.

pub mod dashboard;
pub mod grpc;
pub mod http;
mod stream;
pub(crate) mod tcp;

pub use crate::cluster::{load, top_keys};

use crate::client::Client;
use crate::cluster::registry::NodeInfo;
use crate::metrics::Metrics;
use axum::Router;
use http::{Access, Listener, WatchSeats, WriteTurns};
use labrpc::Env;
use load::LoadRecorder;
use std::sync::Arc;
use std::time::Duration;
use tcp::Ports;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long requests in progress may continue when the node stops.
const GRACE: Duration = Duration::from_secs(2);

/// What all gateways of a node share.
pub struct Context {
    /// A client of the whole cluster.
    pub client: Client,
    /// The node itself.
    pub own: NodeInfo,
    pub metrics: Arc<Metrics>,
    /// What the gateways of this node have seen.
    pub load: LoadRecorder,
    /// Who may use HTTP.
    pub access: Access,
    pub turns: WriteTurns,
    /// One permit for each scan in progress: see [`http::ClientLimits::scans`].
    pub scans: Semaphore,
}

/// The bound ports of a node's gateways.
pub struct Listeners {
    pub(crate) http: Option<Listener>,
    pub(crate) grpc: Option<(Listener, Access)>,
    pub(crate) tcp: Option<Ports>,
}

/// The running gateways of a node. Dropping this value closes all connections.
pub struct Gateway {
    /// Dropping this sender tells all tasks to finish.
    stopping: watch::Sender<()>,
    tasks: JoinSet<()>,
}

impl Gateway {
    /// Serves clients on the current tokio runtime.
    pub fn start(listeners: Listeners, context: Context) -> Gateway {
        let (stopping, stopped) = watch::channel(());
        let (context, mut tasks) = (Arc::new(context), JoinSet::new());
        let watchers = WatchSeats::default();
        if let Some(port) = listeners.grpc {
            tasks.spawn(grpc::serve(port, context.clone(), watchers.clone(), stopped.clone()));
        }
        if let Some(listener) = listeners.http {
            let router = http::router(context.clone(), listener.limits, watchers, stopped.clone());
            let node = (context.own.id, context.client.env());
            tasks.spawn(listener.serve(router, node, stopped.clone()));
        }
        if let Some(ports) = listeners.tcp {
            tasks.spawn(ports.serve(context, stopped));
        }
        Gateway { stopping, tasks }
    }

    /// Serves only HTTP, with these routes, on the current tokio runtime.
    pub(crate) fn start_http(listener: Listener, router: Router, env: Env) -> Gateway {
        let ((stopping, stopped), mut tasks) = (watch::channel(()), JoinSet::new());
        tasks.spawn(listener.serve(router, (env.id(), env), stopped));
        Gateway { stopping, tasks }
    }

    /// Accepts no further request, and waits a moment for those in progress.
    pub async fn stop(self) {
        let Gateway { stopping, mut tasks } = self;
        drop(stopping);
        // What has not finished by then ends with `tasks`.
        let _ = timeout(GRACE, async { while tasks.join_next().await.is_some() {} }).await;
    }
}
