//! gRPC: the service of `proto/shardlab/v1/kv.proto`, and the standard services for health and
//! reflection. It shares the listener, the access rules, the limits and the operations of HTTP.
//!
//! * `connection`: runs the calls of one connection; `cork`: combines their replies;
//! * `wire`: messages, deadlines and status codes in HTTP/2;
//! * `kv` and `health`: the methods; `messages`: their arguments and results.
//!
//! `kv.binpb` is the compiled form of `kv.proto`, for reflection. A test regenerates it.

mod connection;
mod cork;
mod health;
mod kv;
#[doc(hidden)]
pub mod messages;
mod wire;

use super::Context;
use super::http::{Access, ClientLimits, Listener, WatchSeats};
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures::FutureExt;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::codegen::Service;
use tonic_reflection::server::Builder;
use wire::{CallBody, streaming, unary};

/// The most calls in progress in a node: as many as HTTP can have requests.
const MAX_CALLS: usize = 1_024;
/// The most of these calls that watch the health. They need no token, and never end.
const MAX_HEALTH_WATCHES: usize = 128;
/// Maximum size of a request for reflection, in bytes.
const MAX_REFLECTION_REQUEST: usize = 64 << 10;
const REFLECTION: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
/// Many tools know only this name.
const OLD_REFLECTION: &str = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";

/// What all connections share.
struct GrpcServer {
    context: Arc<Context>,
    access: Access,
    limits: ClientLimits,
    /// One permit for each of [`MAX_CALLS`].
    calls: Arc<Semaphore>,
    health_watches: Arc<Semaphore>,
    watchers: WatchSeats,
    reflection: Router,
    stopping: watch::Receiver<()>,
}

/// Serves until the sender of `stopping` is dropped. Then waits for calls in progress.
pub(super) async fn serve(
    (listener, access): (Listener, Access),
    context: Arc<Context>,
    watchers: WatchSeats,
    stopping: watch::Receiver<()>,
) {
    let node = (context.own.id, context.client.env());
    let server = Arc::new(GrpcServer {
        context,
        access,
        limits: listener.limits,
        calls: Arc::new(Semaphore::new(MAX_CALLS)),
        health_watches: Arc::new(Semaphore::new(MAX_HEALTH_WATCHES)),
        watchers,
        reflection: reflection(),
        stopping: stopping.clone(),
    });
    let converse = move |stream| connection::converse(server.clone(), stream).boxed();
    listener.serve_with(Box::new(converse), node, stopping).await;
}

fn admit(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Status> {
    permits.clone().try_acquire_owned().map_err(|_| {
        Status::resource_exhausted("not executed: this node has too many calls; retry later")
    })
}

fn reflection() -> Router {
    let builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(include_bytes!("kv.binpb"))
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let valid = "the descriptors are valid";
    let (new, old) = (builder().build_v1().expect(valid), builder().build_v1alpha().expect(valid));
    Router::new()
        .route_service(REFLECTION, new.max_decoding_message_size(MAX_REFLECTION_REQUEST))
        .route_service(OLD_REFLECTION, old.max_decoding_message_size(MAX_REFLECTION_REQUEST))
}

impl GrpcServer {
    /// Admits a call, and executes it until its deadline.
    async fn answer(&self, request: Request) -> Result<Response, Status> {
        if let Some(refusal) = wire::refuse_other_content(&request) {
            return Ok(refusal);
        }
        self.access.check(&request)?;
        wire::check_metadata(request.headers())?;
        let deadline = wire::deadline(request.headers())?;
        let permit = admit(&self.calls)?;
        let call = self.dispatch(request, deadline).boxed();
        let response = match deadline {
            Some(deadline) => timeout_at(deadline, call).await.map_err(|_| {
                Status::deadline_exceeded("outcome unknown: the deadline has passed")
            })?,
            None => call.await,
        };
        Ok(wire::holding(permit, response?))
    }

    async fn dispatch(
        &self,
        request: Request,
        deadline: Option<Instant>,
    ) -> Result<Response, Status> {
        let (context, uri) = (&self.context, request.uri().clone());
        if [REFLECTION, OLD_REFLECTION].contains(&uri.path()) {
            let Ok(response) = self.reflection.clone().call(request).await;
            return Ok(response);
        }
        let body = CallBody::read(request, self.limits.body).await?;
        // The rare methods are boxed, so that their size does not slow down the others.
        Ok(match uri.path() {
            "/shardlab.v1.Kv/Get" => unary(kv::get(context, body.decode()?).await?),
            "/shardlab.v1.Kv/Put" => unary(kv::put(context, body.decode()?).await?),
            "/shardlab.v1.Kv/Append" => unary(kv::append(context, body.decode()?).await?),
            "/shardlab.v1.Kv/Delete" => unary(kv::delete(context, body.decode()?).await?),
            "/shardlab.v1.Kv/Scan" => unary(kv::scan(context, body.decode()?).boxed().await?),
            "/shardlab.v1.Kv/Watch" => {
                let changes = kv::watch(context, &self.watchers, body.decode()?).boxed().await?;
                streaming(changes, deadline, self.stopping.clone())
            }
            "/grpc.health.v1.Health/Check" => {
                unary(health::check(context, body.decode()?).boxed().await?)
            }
            "/grpc.health.v1.Health/Watch" => {
                let states = health::watch(context.clone(), body.decode()?);
                let response = streaming(states, deadline, self.stopping.clone());
                wire::holding(admit(&self.health_watches)?, response)
            }
            path => return Err(Status::unimplemented(format!("there is no method `{path}`"))),
        })
    }
}
