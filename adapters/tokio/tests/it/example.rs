//! A key/value server with a protocol of lines, and its test.

use sim_tokio::{ServerFault, ServiceNode, ServiceResult, TokioService};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};

/// Answers each line `KEY VALUE` with the previous value. Without a value, it only reads.
async fn serve(_: ServiceNode) -> ServiceResult {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let map = Arc::new(Mutex::new(BTreeMap::<String, String>::new()));
    loop {
        let stream = listener.accept().await?.0;
        let map = map.clone();
        tokio::spawn(async move {
            let mut stream = BufStream::new(stream);
            let old = match read_line(&mut stream).await?.split_once(' ').ok_or("no key")? {
                (key, "") => map.lock().unwrap().get(key).cloned(),
                (key, value) => map.lock().unwrap().insert(key.into(), value.into()),
            };
            write_line(&mut stream, &old.unwrap_or_default()).await
        });
    }
}

async fn read_line(stream: &mut BufStream<TcpStream>) -> ServiceResult<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    Ok(line.strip_suffix('\n').ok_or("the peer has hung up")?.into())
}

async fn write_line(stream: &mut BufStream<TcpStream>, line: &str) -> ServiceResult {
    stream.write_all(format!("{line}\n").as_bytes()).await?;
    Ok(stream.flush().await?)
}

async fn call(host: String, key: String, value: String) -> ServiceResult<Option<String>> {
    let mut stream = BufStream::new(TcpStream::connect((host, 7000)).await?);
    write_line(&mut stream, &format!("{key} {value}")).await?;
    Ok(Some(read_line(&mut stream).await?).filter(|old| !old.is_empty()))
}

#[test]
fn the_store_is_linearizable() {
    TokioService::new("store", serve, async |hosts| Ok(hosts[0].clone()))
        .get(|host, key| call(host, key, String::new()))
        .put(async |host, key, value| call(host, key, value).await.map(drop))
        .max_value_bytes(10_000)
        // The data is only in memory. Without this line, the test shows how it is lost.
        .does_not_survive(&[ServerFault::Kills])
        .test(10);
}
