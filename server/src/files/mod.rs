//! The files that both stores keep in the same way. This module imports no other one.

mod config;
mod edit;
pub(crate) mod format;
mod lock;
mod protection;

pub use config::ConfigError;
pub(crate) use config::{deserialize_toml, parse_toml, read_secret, read_tls};
pub(crate) use edit::TomlLayout;
pub use lock::DataDirError;
pub(crate) use lock::{DISK, PID, PidLock, lock_pid, running_pid};
pub use protection::Protection;
