//! gRPC: the service of `server/proto/shardlab/v1/kv.proto`, and the standard services for health
//! and reflection. It shares the listener, the access rules, the limits and the operations of HTTP.
//!
//! * `connection`: runs the calls of one connection; `cork`: combines their replies;
//! * `call`: runs one call; `wire`: its messages, deadline and status code in HTTP/2;
//! * `kv` and `health`: the methods; `messages`: their arguments and results.
//!
//! `kv.binpb` is the compiled form of `kv.proto`, for reflection. Tests regenerate it, and from it
//! `shardlab.v1.rs`. `docs/internals/decisions/0021-grpc-transport.md` says why tonic does not run
//! the calls.

mod call;
mod connection;
mod cork;
mod health;
mod kv;
pub mod messages;
#[cfg(test)]
mod tests;
mod wire;

use super::Context;
use super::http::{Access, ClientLimits, Listener, WatchSeats};
use axum::Router;
use axum::extract::Request;
use bytes::Bytes;
use call::{AdmittedCall, RunningCall, send};
use futures::FutureExt;
use h2::server::SendResponse;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;
use tonic::Status;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::codegen::Service;
use tonic_reflection::server::Builder;
use wire::{CallEncoding, holding, streaming};

/// The most calls in progress in a node. Watches of keys have a limit of their own.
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
    let converse = move |stream, mark| connection::converse(server.clone(), stream, mark).boxed();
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
    let (new, old) = (new.accept_compressed(Gzip), old.accept_compressed(Gzip));
    Router::new()
        .route_service(REFLECTION, new.max_decoding_message_size(MAX_REFLECTION_REQUEST))
        .route_service(OLD_REFLECTION, old.max_decoding_message_size(MAX_REFLECTION_REQUEST))
}

impl GrpcServer {
    /// Returns the permit and the deadline of a call that may run.
    fn check(&self, request: &Request) -> Result<(OwnedSemaphorePermit, Option<Instant>), Status> {
        self.access.check(request)?;
        wire::check_metadata(request.headers())?;
        let deadline = wire::deadline(request.headers())?;
        Ok((admit(&self.calls)?, deadline))
    }

    fn start(&self, mut request: Request, responder: SendResponse<Bytes>) -> RunningCall<'_> {
        if let Some(refusal) = wire::refuse_other_content(&request) {
            return send(responder, refusal);
        }
        let (permit, deadline) = match self.check(&request) {
            Ok(admission) => admission,
            Err(status) => return send(responder, status.into_http()),
        };
        if [REFLECTION, OLD_REFLECTION].contains(&request.uri().path()) {
            let response = self.reflection.clone().call(request);
            let limited = move |response| holding(permit, wire::until(deadline, response));
            return response.then(|Ok(it)| send(responder, limited(it))).boxed();
        }
        let (body, body_time) = (std::mem::take(request.body_mut()), self.limits.body);
        let encoding = CallEncoding::of(request.headers());
        let call = AdmittedCall { body, body_time, deadline, encoding, permit, responder };
        self.dispatch(request.uri().path(), call)
    }

    fn dispatch(&self, path: &str, call: AdmittedCall) -> RunningCall<'_> {
        let (context, options) = (&self.context, (call.deadline, call.encoding));
        match path {
            "/shardlab.v1.Kv/Get" => call.unary(|it| kv::get(context, it)),
            "/shardlab.v1.Kv/Put" => call.unary(|it| kv::put(context, it)),
            "/shardlab.v1.Kv/Append" => call.unary(|it| kv::append(context, it)),
            "/shardlab.v1.Kv/Delete" => call.unary(|it| kv::delete(context, it)),
            "/shardlab.v1.Kv/Scan" => call.unary(|it| kv::scan(context, it)),
            "/shardlab.v1.Kv/Watch" => call.watch(move |it| async move {
                let changes = kv::watch(context, &self.watchers, it).await?;
                Ok(streaming(changes, options, self.stopping.clone()))
            }),
            "/grpc.health.v1.Health/Check" => call.unary(|it| health::check(context, it)),
            "/grpc.health.v1.Health/List" => call.unary(|it| health::list(context, it)),
            "/grpc.health.v1.Health/Watch" => call.streaming(move |it| async move {
                let states = health::watch(context.clone(), it);
                let response = streaming(states, options, self.stopping.clone());
                Ok(holding(admit(&self.health_watches)?, response))
            }),
            _ => {
                let status = Status::unimplemented(format!("there is no method `{path}`"));
                send(call.responder, status.into_http())
            }
        }
    }
}
