//! The options that choose the engine of a node.

use bytesize::ByteSize;
use clap::Parser;
use server::{Engine, StorageConfig};

#[derive(Parser)]
pub struct StorageArgs {
    /// Keep the keys in `memory`, or on `disk` with a cache. If you switch engines, each node
    /// converts its files the next time it starts [default: memory, or disk with --memory]
    #[arg(long)]
    engine: Option<Engine>,
    /// Memory limit for each node that stores keys, such as 512MiB or 2GB. Implies --engine disk
    /// [default: 512MiB with the disk engine]
    #[arg(long, value_name = "SIZE")]
    memory: Option<ByteSize>,
}

impl StorageArgs {
    /// The settings of a file, overridden by these options.
    pub fn apply(&self, config: StorageConfig) -> StorageConfig {
        config.overridden_by(self.engine, self.memory)
    }

    /// The option to name in a message about these settings.
    pub fn option(&self) -> &'static str {
        if self.memory.is_some() { "--memory" } else { "--engine" }
    }
}
