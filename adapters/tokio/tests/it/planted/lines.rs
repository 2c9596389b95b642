//! The store's protocol.

use std::io::{self, ErrorKind};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub(super) const PORT: u16 = 7000;

/// Carries lines: a greeting from the server, one request, and its reply.
pub(super) struct StoreLines(pub BufReader<TcpStream>);

impl StoreLines {
    pub(super) async fn send(&mut self, line: &str) -> io::Result<()> {
        self.0.write_all(format!("{line}\n").as_bytes()).await
    }

    pub(super) async fn receive(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        if line.pop() == Some('\n') { Ok(line) } else { Err(ErrorKind::UnexpectedEof.into()) }
    }

    pub(super) async fn ask(&mut self, line: &str) -> io::Result<String> {
        self.send(line).await?;
        self.receive().await
    }
}
