//! The files that both stores keep in the same way. This module imports no other one.

mod config;
mod edit;
pub(crate) mod format;
mod lock;

pub use config::ConfigError;
pub(crate) use config::{parse_toml, parse_toml_without, read_secret, read_tls, read_to_rewrite};
pub(crate) use edit::TomlLayout;
pub use lock::DataDirError;
pub(crate) use lock::{DISK, PID, PidLock, lock_pid, running_pid};
