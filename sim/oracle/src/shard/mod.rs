//! The checks of configurations and of the ownership of shards.

mod config_history;
pub(crate) mod operations;
mod ownership;

pub use config_history::{ConfigError, ConfigHistory};
pub use ownership::Ownership;
