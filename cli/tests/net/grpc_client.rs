//! The gRPC client of the tests. It uses single connections of hyper, so it knows whether it has
//! sent a request, and can send one that no library would.

use crate::recorder::{KvBackend, OperationError};
use bytes::Bytes;
use server::gateway::grpc::messages::{
    AppendRequest, ConditionTest, GetRequest, GetResponse, Message, PutRequest, PutResponse,
    WriteCondition,
};
use sim::history::{Call, Expect, Reply};
use std::time::Duration;
use testkit::http_body_util::{BodyExt, Full};
use testkit::hyper::client::conn::http2::{SendRequest, handshake};
use testkit::hyper::{HeaderMap, Request};
use testkit::hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub const OK: u8 = 0;
pub const UNKNOWN: u8 = 2;
pub const INVALID_ARGUMENT: u8 = 3;
pub const DEADLINE_EXCEEDED: u8 = 4;
pub const RESOURCE_EXHAUSTED: u8 = 8;
pub const FAILED_PRECONDITION: u8 = 9;
pub const ABORTED: u8 = 10;
pub const UNIMPLEMENTED: u8 = 12;

pub fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// Sends calls to one node until a call fails, and then to the next one.
pub struct GrpcClient {
    /// The `host:port` of each node. The first is in use.
    nodes: Vec<String>,
    metadata: Vec<(&'static str, String)>,
    timeout: Duration,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl GrpcClient {
    pub fn new(nodes: Vec<String>, timeout: Duration) -> GrpcClient {
        GrpcClient { nodes, metadata: Vec::new(), timeout, connection: None }
    }

    pub fn with(mut self, name: &'static str, value: &str) -> GrpcClient {
        self.metadata.push((name, value.into()));
        self
    }

    /// Returns the status code, the trailers and the body of the reply.
    pub async fn send(
        &mut self,
        method: &str,
        body: Vec<u8>,
    ) -> Result<(u8, HeaderMap, Bytes), OperationError> {
        let head = Request::post(format!("http://{}/shardlab.v1.Kv/{method}", self.nodes[0]));
        let head = self.metadata.iter().fold(head, |head, (name, value)| head.header(*name, value));
        let request = head.header("content-type", "application/grpc").body(body.into()).unwrap();
        let connection = timeout(self.timeout, self.connect()).await.ok().flatten();
        let mut connection = connection.ok_or(OperationError::NotExecuted)?;
        let exchange = async {
            let (head, body) = connection.send_request(request).await.ok()?.into_parts();
            let body = body.collect().await.ok()?;
            let trailers = body.trailers().cloned().unwrap_or(head.headers);
            let code = trailers.get("grpc-status")?.to_str().unwrap().parse().unwrap();
            Some((code, trailers, body.to_bytes()))
        };
        let reply = timeout(self.timeout, exchange).await.ok().flatten();
        self.connection = Some(connection);
        reply.ok_or(OperationError::Unknown)
    }

    async fn connect(&mut self) -> Option<SendRequest<Full<Bytes>>> {
        if let Some(connection) = self.connection.take().filter(|it| !it.is_closed()) {
            return Some(connection);
        }
        let stream = TcpStream::connect(&self.nodes[0]).await.ok()?;
        stream.set_nodelay(true).ok()?;
        let (connection, driver) =
            handshake(TokioExecutor::new(), TokioIo::new(stream)).await.ok()?;
        tokio::spawn(driver);
        Some(connection)
    }

    /// `None`: a condition has failed, and the history would need the value of the key.
    async fn attempt(&mut self, call: &Call) -> Result<Option<Reply>, OperationError> {
        let (method, message) = encode(call.clone());
        let (code, trailers, body) = self.send(method, framed(&message)).await?;
        Ok(Some(match code {
            OK if call.is_read() => {
                let GetResponse { value, version, .. } = Message::decode(&body[5..]).unwrap();
                Reply::Value { value, version }
            }
            OK => Reply::Written { version: PutResponse::decode(&body[5..]).unwrap().version },
            FAILED_PRECONDITION if trailers.contains_key("shardlab-version") => return Ok(None),
            FAILED_PRECONDITION => Reply::CasFailed { value: None, version: 0 },
            ABORTED | RESOURCE_EXHAUSTED => return Err(OperationError::NotExecuted),
            UNKNOWN | DEADLINE_EXCEEDED => return Err(OperationError::Unknown),
            _ => panic!("{call:?} got {trailers:?}"),
        }))
    }
}

/// Each written value begins with a unique word, which serves as the request id.
fn encode(call: Call) -> (&'static str, Vec<u8>) {
    let id = |value: &Bytes| str::from_utf8(value).unwrap().split(' ').next().unwrap().to_owned();
    let put = |key, value, condition| {
        let put = PutRequest { request_id: id(&value), key, value, condition, ttl_millis: None };
        ("Put", put.encode_to_vec())
    };
    match call {
        Call::Get { key } => ("Get", GetRequest { key }.encode_to_vec()),
        Call::Put { key, value } => put(key, value, None),
        Call::Append { key, value } => {
            let append = AppendRequest { request_id: id(&value), key, value, condition: None };
            ("Append", append.encode_to_vec())
        }
        Call::Cas { key, expect, value } => {
            let test = match expect {
                Expect::Present => ConditionTest::Exists(true),
                Expect::Value(None) => ConditionTest::Exists(false),
                Expect::Version(version) => ConditionTest::Version(version),
                Expect::Value(Some(_)) => unreachable!("gRPC compares only versions"),
            };
            put(key, value, Some(WriteCondition { test: Some(test) }))
        }
        Call::Delete { .. } | Call::Scan { .. } | Call::Txn(_) => {
            unreachable!("the load has no deletes or scans")
        }
    }
}

impl KvBackend for GrpcClient {
    /// Repeats a failed call at the next node. The history has one operation for both attempts.
    async fn call(&mut self, call: &Call) -> Result<Reply, OperationError> {
        let mut error = OperationError::NotExecuted;
        for _ in 0..2 {
            match self.attempt(call).await {
                Ok(reply) => return reply.ok_or(OperationError::NotExecuted),
                Err(OperationError::NotExecuted) => {}
                Err(unknown) => error = unknown,
            }
            self.connection = None;
            self.nodes.rotate_left(1);
        }
        Err(error)
    }
}
