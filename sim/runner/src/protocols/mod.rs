//! The implementations of [`Protocol`], one for each kind of system. None of them knows another.

mod black_box;
#[cfg(feature = "labs")]
mod raft;
#[cfg(feature = "labs")]
mod ring;

use super::execution::Protocol;
use sim_model::system::System;

/// The protocol that runs a system.
pub fn protocol_of(system: &System) -> Box<dyn Protocol + '_> {
    match system {
        System::BlackBox(system) => Box::new(black_box::BlackBoxProtocol(&**system)),
        #[cfg(feature = "labs")]
        System::Raft(system) => Box::new(raft::RaftProtocol(system.clone())),
        #[cfg(feature = "labs")]
        System::Ring(system) => Box::new(ring::RingProtocol(system.clone())),
        #[cfg(not(feature = "labs"))]
        System::Raft(_) | System::Ring(_) => panic!("Raft and the ring need the feature `labs`"),
    }
}
