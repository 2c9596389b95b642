//! The course's contract on the simulated disk: a save is atomic, durable, and takes no time.

use bytes::{Buf, Bytes};
use labrpc::{DiskError, Env};

const FILE: &str = "persister";
const NEXT_FILE: &str = "persister.next";

/// `content` is the state of Raft up to `split`, and then the snapshot.
pub fn save(env: &Env, split: u64, content: &[u8]) -> Result<(), DiskError> {
    let disk = env.blocking_disk();
    let file = disk.create(NEXT_FILE)?;
    file.write_at(0, &[&split.to_le_bytes(), content].concat())?;
    file.sync()?;
    disk.rename(NEXT_FILE, FILE)?;
    disk.sync_dir()
}

pub fn load(env: &Env) -> Result<(u64, Bytes), DiskError> {
    let disk = env.blocking_disk();
    let mut content = match disk.read(FILE) {
        Err(DiskError::NotFound(_)) => return Ok((0, Bytes::new())),
        content => Bytes::from(content?),
    };
    // A crash may have interrupted the last save just before this step.
    disk.sync_dir()?;
    let split = content.try_get_u64_le().ok().filter(|split| *split <= content.len() as u64);
    Ok((split.ok_or(DiskError::Failed(FILE.into()))?, content))
}
