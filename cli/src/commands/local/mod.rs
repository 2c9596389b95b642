//! Nodes on this machine. The commands of both stores use this module, which knows none of them.
//!
//! * `nodes`: the supervisor of processes; `foreground`: a node in this process;
//! * `ports`: free ports; `credential`: new tokens and secrets;
//! * `cluster`: the directory of a cluster; `startup`: when its nodes may start, and have started.

mod cluster;
mod credential;
pub mod foreground;
mod nodes;
mod ports;
mod startup;

pub use cluster::{CONFIG_FILE, LocalCluster, add_nodes, check_format, group_node_names};
pub(crate) use credential::{SECRET_FILE, TOKEN_FILE, create_credential, secret_if_needed};
pub use nodes::{
    LocalNode, LocalNodes, POLL_INTERVAL, describe_stopped, end_up, last_error, lock_for_up,
    require_stopped,
};
pub use ports::LocalPorts;
pub use startup::{STOP_TIMEOUT, check_data_dir, require_here};

use std::ffi::OsString;

/// Returns a variable of the environment, unless it is empty.
pub fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}
