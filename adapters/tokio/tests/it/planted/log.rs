//! A file with a line `CHECKSUM NUMBER RECORD` for each record.

use sim_tokio::ServiceNode;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use tokio::time::{sleep, timeout};

/// A slow disk stays below this limit, even on a clock that runs at double speed.
const SYNC_TIMEOUT: Duration = Duration::from_millis(1_100);

/// FNV-1a.
pub(super) fn checksum(text: &str) -> String {
    let mix = |sum: u32, byte: u8| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!("{:08x}", text.bytes().fold(0x811c_9dc5, mix))
}

fn encode(number: usize, record: &str) -> String {
    format!("{} {number} {record}\n", checksum(record))
}

/// Stops at the first bad line. Only the peer can tell a torn write from lost data.
fn decode(node: &ServiceNode, text: &str) -> Vec<String> {
    let records = text.split_inclusive('\n').enumerate().map_while(|(number, line)| {
        let (sum, rest) = line.strip_suffix('\n')?.split_once(' ')?;
        let record = rest.strip_prefix(&format!("{number} "))?;
        (sum == checksum(record) || node.has_bug("checksum-unchecked")).then(|| record.to_owned())
    });
    records.collect()
}

async fn sync_path(path: &str) -> io::Result<()> {
    File::open(path).await?.sync_all().await
}

pub(super) struct LogFile {
    node: ServiceNode,
    file: File,
    count: usize,
}

impl LogFile {
    /// Copies the records to a new file, because after a failed sync the cache can show data that
    /// will never reach the disk.
    pub(super) async fn open(node: ServiceNode) -> io::Result<(LogFile, Vec<String>)> {
        let marker = if node.has_bug("first-start-not-atomic") { "data" } else { "data/log" };
        let is_first_start = !fs::try_exists(marker).await?;
        let bytes = if is_first_start { Vec::new() } else { fs::read("data/log").await? };
        fs::create_dir_all("data").await?;
        sync_path(".").await?;
        let records = decode(&node, &String::from_utf8_lossy(&bytes));
        let lines = String::from_iter(records.iter().enumerate().map(|(at, it)| encode(at, it)));
        let mut file = File::create("data/log.tmp").await?;
        write(&mut file, &lines).await?;
        file.sync_all().await?;
        fs::rename("data/log.tmp", "data/log").await?;
        sync_path(if node.has_bug("wrong-directory-synced") { "." } else { "data" }).await?;
        Ok((LogFile { node, file, count: records.len() }, records))
    }

    /// Returns the new number of records. Any disk error stops the server.
    pub(super) async fn append(&mut self, record: &str) -> usize {
        if let Err(why) = write(&mut self.file, &encode(self.count, record)).await {
            let is_full = why.kind() == ErrorKind::StorageFull;
            let bug = if is_full { "full-disk-ignored" } else { "failed-write-ignored" };
            assert!(self.node.has_bug(bug), "cannot write the log: {why}");
        }
        self.sync().await.expect("cannot sync the log");
        self.count += 1;
        self.count
    }

    async fn sync(&mut self) -> io::Result<()> {
        if self.node.has_bug("ack-before-sync") {
            tokio::spawn(async {
                sleep(Duration::from_millis(5)).await;
                sync_path("data/log").await.expect("cannot sync the log");
            });
        } else if self.node.has_bug("failed-sync-retried") {
            while self.file.sync_all().await.is_err() {}
        } else if self.node.has_bug("sync-timeout-ignored") {
            timeout(SYNC_TIMEOUT, self.file.sync_all()).await.unwrap_or(Ok(()))?;
        } else if !self.node.has_bug("no-sync") {
            self.file.sync_all().await?;
        }
        Ok(())
    }
}

async fn write(file: &mut File, text: &str) -> io::Result<()> {
    file.write_all(text.as_bytes()).await?;
    file.flush().await
}
