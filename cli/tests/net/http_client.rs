//! The HTTP client of the tests. It reports whether a request may have been executed. So it uses
//! single connections of hyper, and no pool that could repeat a request.

use crate::recorder::{KvBackend, OperationError};
use crate::sandbox::{TIMEOUT, text};
use bytes::Bytes;
use sim::history::{Call, Expect, Reply};
use std::time::Duration;
use testkit::http_body_util::{BodyExt, Full};
use testkit::hyper::client::conn::http1::{SendRequest, handshake};
use testkit::hyper::header::{AUTHORIZATION, HOST, IF_MATCH, IF_NONE_MATCH};
use testkit::hyper::http::request::Builder;
use testkit::hyper::{Request, Response};
use testkit::hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// Sends a GET to a node on this machine. Returns the body if the status is 200.
pub fn get(port: u16, path: &str) -> Option<String> {
    let mut client = HttpClient::new(vec![format!("127.0.0.1:{port}")], None, TIMEOUT);
    let reply = Runtime::new().unwrap().block_on(client.request(Request::get(path), Bytes::new()));
    let reply = reply.expect("the node replies");
    (reply.status() == 200).then(|| text(reply.body()))
}

/// Sends requests to one node until a request fails, and then to the next one.
pub struct HttpClient {
    /// The `host:port` of each node.
    nodes: Vec<String>,
    token: Option<&'static str>,
    timeout: Duration,
    node: usize,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl HttpClient {
    pub fn new(nodes: Vec<String>, token: Option<&'static str>, timeout: Duration) -> HttpClient {
        HttpClient { nodes, token, timeout, node: 0, connection: None }
    }

    async fn request(
        &mut self,
        mut head: Builder,
        body: Bytes,
    ) -> Result<Response<Bytes>, OperationError> {
        if let Some(token) = self.token {
            head = head.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = head.header(HOST, &self.nodes[self.node]).body(Full::new(body)).unwrap();
        let error = match timeout(self.timeout, self.connect()).await {
            Ok(Some(mut connection)) => {
                match timeout(self.timeout, exchange(&mut connection, request)).await {
                    Ok(Ok(reply)) => {
                        self.connection = Some(connection);
                        return Ok(reply);
                    }
                    // The node may have received the request.
                    _ => OperationError::Unknown,
                }
            }
            _ => OperationError::NotExecuted,
        };
        self.node = (self.node + 1) % self.nodes.len();
        Err(error)
    }

    /// Takes the last connection if it is still open, or else opens one.
    async fn connect(&mut self) -> Option<SendRequest<Full<Bytes>>> {
        if let Some(mut connection) = self.connection.take()
            && connection.ready().await.is_ok()
        {
            return Some(connection);
        }
        let stream = TcpStream::connect(&self.nodes[self.node]).await.ok()?;
        let (connection, driver) = handshake(TokioIo::new(stream)).await.ok()?;
        tokio::spawn(driver);
        Some(connection)
    }
}

/// Sends a request and reads its whole reply.
async fn exchange(
    connection: &mut SendRequest<Full<Bytes>>,
    request: Request<Full<Bytes>>,
) -> testkit::hyper::Result<Response<Bytes>> {
    let (head, body) = connection.send_request(request).await?.into_parts();
    Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
}

impl KvBackend for HttpClient {
    async fn call(&mut self, call: &Call) -> Result<Reply, OperationError> {
        let path = format!("/v1/kv/{}", String::from_utf8_lossy(call.key()));
        let (head, body) = match call {
            Call::Get { .. } => (Request::get(path), Bytes::new()),
            Call::Put { value, .. } => (Request::put(path), value.clone()),
            Call::Append { value, .. } => (Request::post(path + "?append"), value.clone()),
            Call::Cas { expect, value, .. } => {
                let (condition, tag) = match expect {
                    Expect::Value(None) | Expect::Version(0) => (IF_NONE_MATCH, "*".into()),
                    Expect::Version(version) => (IF_MATCH, format!("\"{version}\"")),
                    Expect::Present => (IF_MATCH, "*".into()),
                    Expect::Value(Some(_)) => unreachable!("HTTP compares only versions"),
                };
                (Request::put(path).header(condition, tag), value.clone())
            }
            Call::Delete { .. } | Call::Scan { .. } | Call::Txn(_) => {
                unreachable!("the load has no deletes or scans")
            }
        };
        let (head, body) = self.request(head, body).await?.into_parts();
        let version = head.headers.get("shardlab-version");
        let version = version.map_or(0, |version| version.to_str().unwrap().parse().unwrap());
        match (call, head.status.as_u16()) {
            (Call::Get { .. }, 200) => Ok(Reply::Value { value: Some(body), version }),
            (Call::Get { .. }, 404) => Ok(Reply::Value { value: None, version: 0 }),
            (_, 201 | 204) => Ok(Reply::Written { version }),
            // The reply has no value, so the history has a reply only if the key is absent.
            (_, 412) if version == 0 => Ok(Reply::CasFailed { value: None, version }),
            (_, 412 | 429 | 503 | 507) => Err(OperationError::NotExecuted),
            (_, 504) => Err(OperationError::Unknown),
            (call, status) => panic!("{call:?} got {status}: {}", String::from_utf8_lossy(&body)),
        }
    }
}

#[test]
fn only_a_request_without_a_connection_counts_as_not_executed() {
    Runtime::new().unwrap().block_on(async {
        let sockets = [(); 2].map(|()| tokio::net::TcpSocket::new_v4().unwrap());
        sockets.iter().for_each(|socket| socket.bind(([127, 0, 0, 1], 0).into()).unwrap());
        let nodes = sockets.iter().map(|socket| socket.local_addr().unwrap().to_string());
        let mut client = HttpClient::new(nodes.collect(), None, TIMEOUT);
        let [_refuses, hangs_up] = sockets;
        let hangs_up = hangs_up.listen(1).unwrap();
        tokio::spawn(async move { hangs_up.accept().await.unwrap().0.peek(&mut [0]).await });
        let call = Call::Get { key: "k".into() };
        assert!(matches!(client.call(&call).await, Err(OperationError::NotExecuted)));
        assert!(matches!(client.call(&call).await, Err(OperationError::Unknown)));
    });
}
