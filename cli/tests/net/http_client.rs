//! A minimal HTTP client for the conventional key/value interface. It reports whether a request may
//! have been executed.

use crate::recorder::{KvBackend, OperationError};
use bytes::Bytes;
use sim::history::{Call, Expect, Reply};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Sends requests to one node until a request fails, and then to the next one.
pub struct HttpClient {
    /// The `host:port` of each node.
    nodes: Vec<String>,
    token: String,
    timeout: Duration,
    node: usize,
    connection: Option<BufReader<TcpStream>>,
}

struct HttpReply {
    status: u16,
    /// The version in the entity tag; 0 if there is none.
    version: u64,
    /// Whether the node closes the connection after this reply.
    is_last: bool,
    body: Bytes,
}

impl HttpClient {
    pub fn new(nodes: Vec<String>, token: &str, timeout: Duration) -> HttpClient {
        HttpClient { nodes, token: token.into(), timeout, node: 0, connection: None }
    }

    async fn request(
        &mut self,
        line: &str,
        headers: &str,
        body: &[u8],
    ) -> Result<HttpReply, OperationError> {
        let node = &self.nodes[self.node];
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => match timeout(self.timeout, TcpStream::connect(node)).await {
                Ok(Ok(stream)) => BufReader::new(stream),
                _ => {
                    self.node = (self.node + 1) % self.nodes.len();
                    return Err(OperationError::NotExecuted);
                }
            },
        };
        let (token, length) = (&self.token, body.len());
        let head = format!(
            "{line} HTTP/1.1\r\nHost: {node}\r\nAuthorization: Bearer {token}\r\n{headers}\
             Content-Length: {length}\r\n\r\n"
        );
        let request = [head.as_bytes(), body].concat();
        match timeout(self.timeout, exchange(&mut connection, &request)).await {
            Ok(Ok(reply)) => {
                self.connection = (!reply.is_last).then_some(connection);
                Ok(reply)
            }
            // The node may have received the request.
            _ => {
                self.node = (self.node + 1) % self.nodes.len();
                Err(OperationError::Unknown)
            }
        }
    }
}

/// Sends a request and reads its reply.
async fn exchange(connection: &mut BufReader<TcpStream>, request: &[u8]) -> io::Result<HttpReply> {
    connection.get_mut().write_all(request).await?;
    let mut reply = HttpReply { status: 0, version: 0, is_last: false, body: Bytes::new() };
    let mut length = 0;
    loop {
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        let number = |text: &str| text.trim_matches(['"', ' ']).parse::<u64>();
        match line.trim_end().split_once([':', ' ']) {
            // The end of the head, or of the connection.
            None if line == "\r\n" && reply.status > 0 => break,
            None => return Err(io::ErrorKind::UnexpectedEof.into()),
            Some(("HTTP/1.1", status)) => {
                reply.status = status.get(..3).and_then(|code| code.parse().ok()).unwrap_or(0);
            }
            Some(("etag", tag)) => reply.version = number(tag).map_err(io::Error::other)?,
            Some(("content-length", text)) => length = number(text).map_err(io::Error::other)?,
            Some(("connection", text)) => reply.is_last = text.trim() == "close",
            Some(_) => {}
        }
    }
    let mut body = vec![0; length as usize];
    connection.read_exact(&mut body).await?;
    reply.body = body.into();
    Ok(reply)
}

impl KvBackend for HttpClient {
    async fn call(&mut self, call: &Call) -> Result<Reply, OperationError> {
        let path = format!("/v1/kv/{}", String::from_utf8_lossy(call.key()));
        let reply = match call {
            Call::Get { .. } => self.request(&format!("GET {path}"), "", b"").await?,
            Call::Put { value, .. } => self.request(&format!("PUT {path}"), "", value).await?,
            Call::Append { value, .. } => {
                self.request(&format!("PUT {path}?append"), "", value).await?
            }
            Call::Cas { expect, value, .. } => {
                let condition = match expect {
                    Expect::Value(None) | Expect::Version(0) => "If-None-Match: *\r\n".into(),
                    Expect::Version(version) => format!("If-Match: \"{version}\"\r\n"),
                    Expect::Present => "If-Match: *\r\n".into(),
                    Expect::Value(Some(_)) => unreachable!("HTTP compares only versions"),
                };
                self.request(&format!("PUT {path}"), &condition, value).await?
            }
            Call::Delete { .. } | Call::Scan { .. } | Call::Txn(_) => {
                unreachable!("the load has no deletes or scans")
            }
        };
        let HttpReply { status, version, body, .. } = reply;
        match (call, status) {
            (Call::Get { .. }, 200) => Ok(Reply::Value { value: Some(body), version }),
            (Call::Get { .. }, 404) => Ok(Reply::Value { value: None, version: 0 }),
            (_, 201 | 204) => Ok(Reply::Written { version }),
            // The reply has no value, so the history has a reply only if the key is absent.
            (_, 412) if version == 0 => Ok(Reply::CasFailed { value: None, version }),
            (_, 412 | 429 | 503) => Err(OperationError::NotExecuted),
            (_, 504) => Err(OperationError::Unknown),
            (call, status) => panic!("{call:?} got {status}: {}", String::from_utf8_lossy(&body)),
        }
    }
}
