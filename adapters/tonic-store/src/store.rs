//! A store on tonic. Each key is a file on one server, to which the other servers forward.
//!
//! Only the import of `fs` knows the laboratory. The same code compiles with `tokio::fs`.

use crate::proto::store_client::StoreClient;
use crate::proto::store_server::Store;
use crate::proto::{KeyContent, KeyQuery, KeySuffix, SuffixStored};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::fs;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

const FORWARD_TIMEOUT: Duration = Duration::from_millis(300);

pub struct FileStore {
    index: usize,
    servers: Vec<StoreClient<Channel>>,
    /// Held until a write is durable, so that no read sees the write earlier. It guards
    /// whether a write has failed.
    files: Arc<Mutex<bool>>,
    /// Only the planted bug needs this field.
    retries: bool,
}

impl FileStore {
    /// Opens the part of the server with this index. Fails if the disk does.
    pub async fn open(
        index: usize,
        servers: Vec<StoreClient<Channel>>,
        retries: bool,
    ) -> io::Result<FileStore> {
        // A killed process may have left a renaming that is visible, but not durable.
        sync_directory().await?;
        Ok(FileStore { index, servers, files: Arc::default(), retries })
    }

    /// A failed write can be visible without being durable, so the store then needs a restart.
    async fn lock_files(&self) -> io::Result<OwnedMutexGuard<bool>> {
        let has_failed = self.files.clone().lock_owned().await;
        if *has_failed { Err(io::Error::other("the disk has failed")) } else { Ok(has_failed) }
    }

    /// `None` if this server owns the key.
    fn owner(&self, key: &str) -> Option<StoreClient<Channel>> {
        let index = key.bytes().map(usize::from).sum::<usize>() % self.servers.len();
        (index != self.index).then(|| self.servers[index].clone())
    }
}

#[tonic::async_trait]
impl Store for FileStore {
    async fn get(&self, request: Request<KeyQuery>) -> Result<Response<KeyContent>, Status> {
        let query = request.into_inner();
        if let Some(mut owner) = self.owner(&query.key) {
            return in_time(owner.get(query)).await;
        }
        let _files = self.lock_files().await?;
        Ok(Response::new(KeyContent { value: read(&query.key).await? }))
    }

    async fn append(&self, request: Request<KeySuffix>) -> Result<Response<SuffixStored>, Status> {
        let suffix = request.into_inner();
        if let Some(mut owner) = self.owner(&suffix.key) {
            return match in_time(owner.append(suffix.clone())).await {
                // The planted bug: the owner may have executed the first call.
                Err(_) if self.retries => in_time(owner.append(suffix)).await,
                result => result,
            };
        }
        let mut has_failed = self.lock_files().await?;
        // tonic drops a handler whose client has gone. A task of its own finishes the write.
        let write =
            tokio::spawn(async move { extend(suffix).await.inspect_err(|_| *has_failed = true) });
        write.await.map_err(io::Error::from)??;
        Ok(Response::new(SuffixStored {}))
    }
}

async fn in_time<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let result = tokio::time::timeout(FORWARD_TIMEOUT, call).await;
    result.map_err(|_| Status::unavailable("the owner of the key does not answer"))?
}

fn path(key: &str) -> String {
    format!("{}.value", key.replace('%', "%25").replace('/', "%2F"))
}

async fn read(key: &str) -> io::Result<Option<String>> {
    match fs::read_to_string(path(key)).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

async fn extend(KeySuffix { key, value }: KeySuffix) -> io::Result<()> {
    let content = read(&key).await?.unwrap_or_default() + &value;
    let mut draft = fs::File::create("draft").await?;
    draft.write_all(content.as_bytes()).await?;
    draft.flush().await?;
    draft.sync_all().await?;
    fs::rename("draft", path(&key)).await?;
    sync_directory().await
}

async fn sync_directory() -> io::Result<()> {
    fs::File::open(".").await?.sync_all().await
}
