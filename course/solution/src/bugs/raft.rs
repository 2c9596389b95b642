//! The planted bugs of lab 3.

use shardlab_labs::PlantedBug;

pub const BUGS: &[PlantedBug] = &[];
