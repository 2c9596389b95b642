//! The server that orders writes and answers reads.

use super::lines::StoreLines;
use super::log::{LogFile, checksum};
use sim_tokio::ServiceNode;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::UNIX_EPOCH;
use tokio::sync::{Mutex, watch};

pub(super) struct Primary {
    node: ServiceNode,
    /// Locked during a write, so that the file and the records have the same order.
    file: Mutex<LogFile>,
    /// Each is `TIME VERB KEY VALUE`, and is on the disk.
    records: watch::Sender<Vec<String>>,
    /// How many records the backup has synced, or `None` until the logs have been compared.
    replicated: watch::Sender<Option<usize>>,
}

impl Primary {
    pub(super) fn new(node: ServiceNode, file: LogFile, records: Vec<String>) -> Arc<Primary> {
        let records = watch::Sender::new(records);
        let replicated = watch::Sender::new(None);
        Arc::new(Primary { node, file: Mutex::new(file), records, replicated })
    }

    pub(super) async fn execute(&self, peer: &mut StoreLines, request: &str) -> io::Result<String> {
        if let Some(position) = request.strip_prefix("follow ") {
            return self.feed(peer, position).await;
        }
        self.wait_for_backup(0).await;
        if let Some(key) = request.strip_prefix("get ") {
            return Ok(format!("ok {}", self.value_of(key)));
        }
        let mut file = self.file.lock().await;
        let time = std::time::SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let record = format!("{:020} {request}", time.as_micros());
        let count = file.append(&record).await;
        self.records.send_modify(|records| records.push(record));
        drop(file);
        self.wait_for_backup(count).await;
        Ok("ok ".into())
    }

    async fn wait_for_backup(&self, count: usize) {
        self.replicated.subscribe().wait_for(|it| *it >= Some(count)).await.unwrap();
    }

    fn replicated_count(&self) -> usize {
        self.replicated.borrow().unwrap_or(0)
    }

    fn value_of(&self, wanted: &str) -> String {
        let records = self.records.borrow();
        let mut value = String::new();
        let mut latest = "";
        for record in &records[..self.replicated_count()] {
            let fields = Vec::from_iter(record.splitn(4, ' '));
            let [time, verb, key, text] = fields[..] else { continue };
            if key != wanted || (self.node.has_bug("ordered-by-wall-clock") && time < latest) {
                continue;
            }
            if verb == "put" {
                value.clear();
            }
            value += text;
            latest = time;
        }
        value
    }

    /// Takes the length and checksum of the backup's log, and sends it all further records.
    async fn feed(&self, backup: &mut StoreLines, position: &str) -> io::Result<String> {
        let (count, sum) = position.split_once(' ').ok_or(ErrorKind::InvalidData)?;
        let mut count: usize = count.parse().map_err(io::Error::other)?;
        if self.node.has_bug("empty-disk-trusted") && self.records.borrow().is_empty() {
            count = 0;
        } else {
            let own = self.records.borrow().get(..count).map(|it| checksum(&it.join("\n")));
            assert!(own.as_deref() == Some(sum), "the primary lacks records that the backup has");
        }
        backup.ask(&self.replicated_count().to_string()).await?;
        let mut records = self.records.subscribe();
        loop {
            self.replicated.send_modify(|it| *it = Some(count).max(*it));
            let record = records.wait_for(|it| it.len() > count).await.unwrap()[count].clone();
            backup.ask(&format!("record {record}")).await?;
            count += 1;
        }
    }
}
