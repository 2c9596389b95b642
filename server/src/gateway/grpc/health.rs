//! The standard service `grpc.health.v1.Health`. A node serves if HTTP's `/readyz` would say so.

use super::wire::CallArgument;
use crate::gateway::Context;
use crate::gateway::http::check_ready;
use futures::stream::{self, BoxStream, StreamExt};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tonic::Status;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

const SERVICE: &str = "shardlab.v1.Kv";
/// The time between two checks for a watcher.
const INTERVAL: Duration = Duration::from_secs(1);

impl CallArgument for HealthCheckRequest {
    const FIELDS: u32 = 1;
}

/// tonic-health lacks the messages of `List`.
#[derive(prost::Message)]
pub struct HealthListRequest {}

#[derive(prost::Message)]
pub struct HealthListResponse {
    #[prost(btree_map = "string, message", tag = "1")]
    statuses: BTreeMap<String, HealthCheckResponse>,
}

impl CallArgument for HealthListRequest {
    const FIELDS: u32 = 0;
}

async fn status_of(context: &Context, service: &str) -> ServingStatus {
    match service {
        "" | SERVICE if check_ready(context).await.is_ok() => ServingStatus::Serving,
        "" | SERVICE => ServingStatus::NotServing,
        _ => ServingStatus::ServiceUnknown,
    }
}

pub async fn check(
    context: &Context,
    request: HealthCheckRequest,
) -> Result<HealthCheckResponse, Status> {
    match status_of(context, &request.service).await {
        ServingStatus::ServiceUnknown => {
            Err(Status::not_found(format!("there is no such service: use `{SERVICE}` or none")))
        }
        status => Ok(HealthCheckResponse { status: status.into() }),
    }
}

pub async fn list(context: &Context, _: HealthListRequest) -> Result<HealthListResponse, Status> {
    let response = HealthCheckResponse { status: status_of(context, SERVICE).await.into() };
    Ok(HealthListResponse { statuses: ["", SERVICE].map(|name| (name.into(), response)).into() })
}

/// The current status, and then each change.
pub fn watch(
    context: Arc<Context>,
    request: HealthCheckRequest,
) -> BoxStream<'static, Result<HealthCheckResponse, Status>> {
    let states = stream::unfold((context, request, None), |(context, request, last)| async move {
        loop {
            let status = status_of(&context, &request.service).await;
            if last != Some(status) {
                let response = HealthCheckResponse { status: status.into() };
                return Some((Ok(response), (context, request, Some(status))));
            }
            sleep(INTERVAL).await;
        }
    });
    states.boxed()
}
