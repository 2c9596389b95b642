//! A focus is a nemesis that has a run to itself.
//!
//! Some situations take many steps, or a fault that lasts. Other faults would interrupt them, or
//! make a loss of data unsafe. So for some seeds, a swarm draws its cluster, workloads and settings
//! as usual, and then one focus instead of all its faults.

mod activities;
mod bulk;
mod damage;
mod downtime;
mod failed_syncs;
mod lasting_faults;
mod lost_data;
mod narrow_links;
mod only_loss;
mod pairs;
mod single_copies;
mod sizes;
mod slowness;
mod stale_messages;
mod steady_work;

use crate::feature::Feature;
use labrpc::sim::SimDuration;

pub(crate) const FOCUSES: &[Feature] = &[
    sizes::FOCUS,
    damage::FOCUS,
    lost_data::FOCUS,
    stale_messages::FOCUS,
    pairs::FOCUS,
    single_copies::FOCUS,
    lasting_faults::FOCUS,
    steady_work::FOCUS,
    failed_syncs::FOCUS,
    narrow_links::FOCUS,
    slowness::FOCUS,
    downtime::FOCUS,
];

/// How many rounds of a script with faults fit into a run of this length.
fn rounds(length: SimDuration) -> u64 {
    length.0.as_secs().div_ceil(4)
}
