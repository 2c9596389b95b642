//! Runs one plan. Use this package as `sim::runner`.

#![warn(missing_docs)]

pub mod runner;

use sim_check::{history, lin};
use sim_model::{plan, system};
use sim_oracle as oracle;

mod shard {
    pub use sim_model::system::controller::*;
    pub use sim_oracle::shard::*;
}
