//! The options that choose the engine of a node.

use bytesize::ByteSize;
use clap::Parser;
use server::{Engine, StorageConfig};

#[derive(Parser)]
pub struct StorageArgs {
    /// Keep the keys in `memory`, or on `disk` with a cache. A node converts its files when it
    /// starts with the other engine [default: memory, or disk with --memory]
    #[arg(long)]
    engine: Option<Engine>,
    /// Limit the memory of each node with keys, for example to 512MiB or 2GB. Implies --engine
    /// disk [default: 512MiB with that engine]
    #[arg(long, value_name = "SIZE")]
    memory: Option<ByteSize>,
}

impl StorageArgs {
    /// The settings of a file, overridden by these options.
    pub fn apply(&self, config: StorageConfig) -> StorageConfig {
        config.overridden_by(self.engine, self.memory)
    }
}
