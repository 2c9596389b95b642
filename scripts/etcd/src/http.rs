//! Clients that use HTTP/1.1. Both clusters are measured with the same client library.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Method, Request, header};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::error::Error;
use tokio::net::TcpStream;

/// The result of a request.
pub type Reply<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The paths and bodies that a server understands.
#[derive(Clone, Copy)]
pub enum Api {
    /// The JSON gateway of etcd, `/v3/kv`.
    Etcd,
    /// The conventional interface of shardlab, `/v1/kv`.
    Shardlab,
}

/// One connection, which stays open between requests.
pub struct Connection(SendRequest<Full<Bytes>>);

impl Connection {
    /// Connects to `host:port`.
    pub async fn open(address: &str) -> Reply<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Connection(sender))
    }

    /// Sends a request, and returns the body of a successful reply as a stream.
    async fn send(&mut self, method: Method, path: &str, body: Bytes) -> Reply<Incoming> {
        let request = Request::builder().method(method).uri(path).header(header::HOST, "localhost");
        self.0.ready().await?;
        let response = self.0.send_request(request.body(Full::new(body))?).await?;
        match response.status() {
            status if status.is_success() => Ok(response.into_body()),
            status => Err(format!("`{path}` returned {status}").into()),
        }
    }

    /// Sends a request, and returns the whole body of a successful reply.
    pub async fn call(&mut self, method: Method, path: &str, body: Bytes) -> Reply<Bytes> {
        Ok(self.send(method, path, body).await?.collect().await?.to_bytes())
    }

    /// Sets the value of a key.
    pub async fn put(&mut self, api: Api, key: &str, value: &Bytes) -> Reply<()> {
        match api {
            Api::Shardlab => {
                self.call(Method::PUT, &format!("/v1/kv/{key}"), value.clone()).await?
            }
            Api::Etcd => {
                let (key, value) = (BASE64_STANDARD.encode(key), BASE64_STANDARD.encode(value));
                let body = json!({ "key": key, "value": value }).to_string();
                self.call(Method::POST, "/v3/kv/put", body.into()).await?
            }
        };
        Ok(())
    }

    /// Reads a key that must exist.
    pub async fn get(&mut self, api: Api, key: &str) -> Reply<Bytes> {
        match api {
            Api::Shardlab => self.call(Method::GET, &format!("/v1/kv/{key}"), Bytes::new()).await,
            Api::Etcd => {
                let body = json!({ "key": BASE64_STANDARD.encode(key) }).to_string();
                let reply = self.call(Method::POST, "/v3/kv/range", body.into()).await?;
                let reply: Value = serde_json::from_slice(&reply)?;
                let value = reply["kvs"][0]["value"].as_str().ok_or("the key does not exist")?;
                Ok(BASE64_STANDARD.decode(value)?.into())
            }
        }
    }
}

/// Does `work` while reading the events of a node's dashboard, as an open page does.
pub async fn with_dashboard<T>(address: &str, work: impl Future<Output = T>) -> Reply<T> {
    let mut connection = Connection::open(address).await?;
    let mut events = connection.send(Method::GET, "/v1/events", Bytes::new()).await?;
    tokio::select! {
        result = work => Ok(result),
        () = async { while let Some(Ok(_)) = events.frame().await {} } => {
            Err("the dashboard stopped sending events".into())
        }
    }
}
