//! The implementations of [`Protocol`], one for each kind of system. None of them knows another.

mod black_box;
#[cfg(any(feature = "labs", not(feature = "black-box-only")))]
mod raft;
#[cfg(any(feature = "labs", not(feature = "black-box-only")))]
mod ring;

use super::execution::Protocol;
use sim_model::system::System;

/// The protocol that runs a system.
pub fn protocol_of(system: &System) -> Box<dyn Protocol + '_> {
    match system {
        System::BlackBox(system) => Box::new(black_box::BlackBoxProtocol(&**system)),
        #[cfg(any(feature = "labs", not(feature = "black-box-only")))]
        System::Raft(system) => Box::new(raft::RaftProtocol(system.clone())),
        #[cfg(any(feature = "labs", not(feature = "black-box-only")))]
        System::Ring(system) => Box::new(ring::RingProtocol(system.clone())),
        #[cfg(all(feature = "black-box-only", not(feature = "labs")))]
        System::Raft(_) | System::Ring(_) => panic!("Raft and the ring need the feature `labs`"),
    }
}
