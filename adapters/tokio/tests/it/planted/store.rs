//! The store's client, and what both of its servers do.

use super::backup::Backup;
use super::lines::{PORT, StoreLines};
use super::log::LogFile;
use super::primary::Primary;
use sim_tokio::ServerFault::{AddressChanges, Corruption, LostDisks};
use sim_tokio::{ServiceNode, ServiceResult, TokioService};
use std::io::ErrorKind;
use std::sync::Arc;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone)]
enum StoreRole {
    Primary(Arc<Primary>),
    Backup(Arc<Backup>),
}

async fn answer(node: ServiceNode, role: StoreRole, mut peer: StoreLines) {
    let result = match (peer.ask("hello").await, role) {
        (Ok(request), StoreRole::Primary(primary)) => primary.execute(&mut peer, &request).await,
        (Ok(request), StoreRole::Backup(backup)) => backup.execute(&request).await,
        (Err(why), _) => Err(why),
    };
    let reply = match result {
        Ok(reply) => reply,
        Err(why) if why.kind() == ErrorKind::UnexpectedEof => return,
        Err(why) => format!("error {why}"),
    };
    if let Err(why) = peer.send(&reply).await
        && node.has_bug("epipe-is-fatal")
    {
        assert!(why.kind() != ErrorKind::BrokenPipe, "cannot reply: {why}");
    }
}

async fn serve(node: ServiceNode) -> ServiceResult {
    let (file, records) = LogFile::open(node.clone()).await?;
    let role = match node.index() {
        0 => StoreRole::Primary(Primary::new(node.clone(), file, records)),
        _ => StoreRole::Backup(Backup::start(node.clone(), file, records)),
    };
    let listener = TcpListener::bind(format!("0.0.0.0:{PORT}")).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(answer(node.clone(), role.clone(), StoreLines(BufReader::new(stream))));
    }
}

async fn ask(host: String, request: String) -> ServiceResult<Option<String>> {
    let stream = TcpStream::connect(format!("{host}:{PORT}")).await?;
    let mut server = StoreLines(BufReader::new(stream));
    server.receive().await?;
    let reply = server.ask(&request).await?;
    let value = reply.strip_prefix("ok ").ok_or(reply.as_str())?;
    Ok((!value.is_empty()).then(|| value.to_owned()))
}

pub(super) fn service() -> TokioService<String> {
    TokioService::new("planted", serve, async |hosts: Vec<String>| Ok(hosts[0].clone()))
        .get(|host, key| ask(host, format!("get {key}")))
        .put(async |host, key, value| ask(host, format!("put {key} {value}")).await.map(drop))
        .append(async |host, key, value| ask(host, format!("append {key} {value}")).await.map(drop))
        .servers(2)
        .clients(4)
        .also_survives(&[AddressChanges, Corruption, LostDisks])
}
