//! A client for shardlab's gRPC, on the tonic that `etcd-client` uses, with its default settings.

use crate::http::Reply;
use bytes::Bytes;
use hyper::http::uri::PathAndQuery;
use server::gateway::grpc::messages::{GetRequest, GetResponse, Message, PutRequest, PutResponse};
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

/// Clones share one connection.
#[derive(Clone)]
pub struct GrpcConnection {
    grpc: Grpc<Channel>,
    sends_ids: bool,
}

impl GrpcConnection {
    /// Connects to `host:port`. With `sends_ids`, each put has a request id.
    pub async fn open(address: &str, sends_ids: bool) -> Reply<GrpcConnection> {
        let channel = Endpoint::from_shared(format!("http://{address}"))?.connect().await?;
        Ok(GrpcConnection { grpc: Grpc::new(channel), sends_ids })
    }

    async fn call<R: Message + Default + 'static>(
        &mut self,
        path: &'static str,
        request: impl Message + 'static,
    ) -> Reply<R> {
        self.grpc.ready().await?;
        let path = PathAndQuery::from_static(path);
        Ok(self.grpc.unary(Request::new(request), path, ProstCodec::new()).await?.into_inner())
    }

    /// Sets the value of a key.
    pub async fn put(&mut self, key: String, value: Bytes) -> Reply<PutResponse> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let mut request = PutRequest { key: key.into(), value, ..PutRequest::default() };
        if self.sends_ids {
            request.request_id = format!("{:022}", NEXT_ID.fetch_add(1, Ordering::Relaxed));
        }
        self.call("/shardlab.v1.Kv/Put", request).await
    }

    /// Reads a key.
    pub async fn get(&mut self, key: String) -> Reply<GetResponse> {
        self.call("/shardlab.v1.Kv/Get", GetRequest { key: key.into() }).await
    }
}
