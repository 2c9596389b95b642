//! How the ids of a node of a ring tell whether it understands packets, which release 6f36aba7 does
//! not. Peers see such an id in the node's generation, and clients in a ticket.

const FIRST_MARKED_ID: u64 = 1 << 63;

/// `random` is below 2^62.
pub(crate) fn first_id(random: u64, understands_packets: bool) -> u64 {
    random + if understands_packets { FIRST_MARKED_ID } else { 0 }
}

pub(crate) fn understands_packets(id: u64) -> bool {
    id >= FIRST_MARKED_ID
}
