//! Where the nodes of a group keep their keys, and how they divide their memory.
//! `docs/reference/storage.md` lists every bound, and what happens at it.

use bytesize::ByteSize;
use labrpc::net::{Limits, QueueLimit};
use serde::{Deserialize, Serialize};
use shardlab::raft;
use shardlab::rsm::{EngineConfig, EngineKind, ServiceConfig};
use std::str::FromStr;

const DEFAULT_MEMORY: ByteSize = ByteSize::mib(512);
/// Below this, the parts that do not depend on the setting take most of the memory.
const MIN_MEMORY: ByteSize = ByteSize::mib(64);
/// The bytes per second at which a node sends snapshots and backups.
const TRANSFER_RATE: u64 = 500_000_000;
/// The log that the memory engine keeps in memory: always, and for a follower that catches up.
const RETAINED_LOG: u64 = 256 << 10;
const TRANSFER_LOG: u64 = 8 << 20;
/// The largest size of a chunk of a snapshot.
const CHUNK: u64 = 1 << 20;
/// The heartbeats for which a leader waits in the middle of a snapshot: 30 s, enough for a restart.
const SNAPSHOT_PATIENCE: u32 = 300;

/// The state engine of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// All keys are in memory, and each snapshot writes all of them.
    Memory,
    /// The keys are in a file, and memory is a cache.
    Disk,
}

impl FromStr for Engine {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Engine, &'static str> {
        match text {
            "memory" => Ok(Engine::Memory),
            "disk" => Ok(Engine::Disk),
            _ => Err("use `memory` or `disk`"),
        }
    }
}

/// The table `[storage]` of a cluster configuration. It applies to the nodes of groups: the state
/// of the controller is small. The settings may differ between nodes and between starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// The default is [`Engine::Disk`] if `memory` is set, and otherwise [`Engine::Memory`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<Engine>,
    /// The memory of a node with [`Engine::Disk`]. The default is 512 MiB.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "read_size")]
    pub memory: Option<ByteSize>,
    /// The part of that memory for the cache of the index. The default is a sixteenth of the
    /// memory.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "read_size")]
    pub cache: Option<ByteSize>,
    /// The size of a write buffer. Twice as much of the log stays for slow followers. The default
    /// is a 32nd of the memory.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "read_size")]
    pub buffer: Option<ByteSize>,
}

/// The library's own error does not say what a size looks like.
fn read_size<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Option<ByteSize>, D::Error> {
    let invalid = |_| serde::de::Error::custom("expected a size, such as \"512MiB\"");
    Option::deserialize(input).map_err(invalid)
}

impl StorageConfig {
    /// These settings, with the engine and the memory from a command line.
    pub fn overridden_by(self, engine: Option<Engine>, memory: Option<ByteSize>) -> StorageConfig {
        match (engine, memory) {
            (Some(Engine::Memory), _) => StorageConfig { engine, memory, ..Default::default() },
            (None, None) => self,
            _ => StorageConfig { engine, memory: memory.or(self.memory), ..self },
        }
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let parts = [self.cache, self.buffer, self.buffer, self.buffer, self.buffer];
        let parts = parts.iter().flatten().fold(0, |sum: u64, it| sum.saturating_add(it.as_u64()));
        let has_sizes = self.memory.or(self.cache).or(self.buffer).is_some();
        match self.budget().map(ByteSize) {
            None if has_sizes => {
                Err("the engine `memory` cannot limit its memory: use the engine `disk`".into())
            }
            Some(memory) if memory < MIN_MEMORY => {
                Err(format!("`memory` is {memory}: use at least {MIN_MEMORY}"))
            }
            Some(memory) if ByteSize(parts) > memory => {
                Err(format!("`cache` and four times `buffer` exceed `memory`, which is {memory}"))
            }
            _ => Ok(()),
        }
    }

    /// The memory in bytes; `None` with [`Engine::Memory`].
    pub fn budget(&self) -> Option<u64> {
        let is_on_disk = self.engine.map_or(self.memory.is_some(), |it| it == Engine::Disk);
        is_on_disk.then(|| self.memory.unwrap_or(DEFAULT_MEMORY).as_u64())
    }

    /// Sets the bounds of a group's server. They add up to about half of the memory. The rest is
    /// for sessions, watchers, connections and the allocator, and for the operating system's cache.
    pub(crate) fn configure(&self, raft: &mut raft::Config, service: &mut ServiceConfig) {
        let transfer_rate = Some(TRANSFER_RATE);
        service.engine.transfer_rate = transfer_rate;
        (raft.retained_bytes, raft.transfer_log_bytes) = (RETAINED_LOG, Some(TRANSFER_LOG));
        (raft.snapshot_patience, raft.chunk) = (SNAPSHOT_PATIENCE, CHUNK);
        let Some(memory) = self.budget() else { return };
        let cache_bytes = self.cache.map_or(memory / 16, |cache| cache.as_u64());
        let buffer_bytes = self.buffer.map_or(memory / 32, |buffer| buffer.as_u64());
        let kind = EngineKind::Disk;
        service.engine = EngineConfig { kind, cache_bytes, buffer_bytes, transfer_rate };
        // A restart replays the log since the last checkpoint.
        service.snapshot_after = Some(buffer_bytes.min(32 << 20));
        raft.retained_bytes = 2 * buffer_bytes;
        raft.transfer_log_bytes = Some(memory / 8);
        raft.max_backlog_bytes = memory / 16;
    }

    /// The engine of a ring's node. Its write buffer can fill up twice during a checkpoint.
    pub(crate) fn ring_engine(&self) -> EngineConfig {
        let Some(memory) = self.budget() else { return EngineConfig::default() };
        let [cache_bytes, buffer_bytes] =
            [self.cache, self.buffer].map(|size| size.map_or(memory / 16, |it| it.as_u64()));
        EngineConfig { kind: EngineKind::Disk, cache_bytes, buffer_bytes, transfer_rate: None }
    }

    /// The limits of the queues of a group's server.
    pub(crate) fn limits(&self) -> Limits {
        let limits = Limits::default();
        let Some(memory) = self.budget() else { return limits };
        let within = |queue: QueueLimit, bytes: u64| QueueLimit {
            bytes: queue.bytes.min(usize::try_from(bytes).unwrap_or(usize::MAX)),
            ..queue
        };
        let (queue, inbox) = (within(limits.queue, memory / 32), within(limits.inbox, memory / 16));
        Limits { queue, inbox, ..limits }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> StorageConfig {
        toml::from_str(text).unwrap()
    }

    #[test]
    fn the_error_for_an_invalid_size_has_an_example() {
        for key in ["memory", "cache", "buffer"] {
            let error = toml::from_str::<StorageConfig>(&format!("{key} = 'much'")).unwrap_err();
            assert!(error.message().contains("512MiB") && error.span().is_some(), "{error}");
        }
    }

    #[test]
    fn a_limit_on_memory_implies_the_disk_engine() {
        assert_eq!(parse("").budget(), None);
        assert_eq!(parse("engine = 'disk'").budget(), Some(512 << 20));
        assert_eq!(parse("memory = '1 GiB'").budget(), Some(1 << 30));
        assert!(parse("engine = 'memory'\nmemory = '1 GiB'").check().is_err());
        assert!(parse("cache = '1 MiB'").check().is_err());
        assert!(parse("engine = 'disk'\nbuffer = '200 MiB'").check().is_err());
        assert!(parse("memory = '1 MiB'").check().unwrap_err().contains("at least 64"));
    }

    #[test]
    fn the_command_line_overrides_the_file() {
        let budget = |file, options| {
            let StorageConfig { engine, memory, .. } = parse(options);
            parse(file).overridden_by(engine, memory).budget()
        };
        assert_eq!(budget("memory = '1 GiB'", ""), Some(1 << 30));
        assert_eq!(budget("memory = '1 GiB'", "engine = 'disk'"), Some(1 << 30));
        assert_eq!(budget("memory = '1 GiB'", "engine = 'memory'"), None);
        assert_eq!(budget("engine = 'memory'", "memory = '2 GiB'"), Some(2 << 30));
    }
}
