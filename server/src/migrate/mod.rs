//! What earlier releases have stored. Only this module knows their formats: each reader calls one
//! function here, and gets today's form. `docs/how-to/upgrade.md` lists the formats.
//!
//! | module | converts | when |
//! |---|---|---|
//! | [`backup`] | the ends of backups in formats 1 and 2 | in memory, on each read |
//! | [`keys`] | renamed keys of `cluster.toml` and `owner` | in memory, on each read |
//! | [`redb_engine`] | the disk engine of 0.1.1 | in memory, for readers of a stopped node |
//! | [`data_dir`] | a data directory of format 2 | on the disk, when its node starts |
//! | [`upgrade`], [`format_1`] | a whole cluster of format 1 | on the disk, in `cluster upgrade` |

pub(crate) mod backup;
pub(crate) mod data_dir;
mod format_1;
pub(crate) mod keys;
pub(crate) mod redb_engine;
pub mod upgrade;
