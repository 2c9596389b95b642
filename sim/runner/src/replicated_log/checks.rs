//! What every replicated log promises.

use sim_model::checks::CheckInfo;

pub(super) static AGREEMENT: CheckInfo = CheckInfo::external(
    "slot-agreement",
    "All servers apply the same value in each slot of the log",
    "the agreement property of consensus",
    "Find where each of the two servers got its value. Either a quorum has accepted each value, or \
     one server has put a value into the wrong slot.",
);

pub(super) static ORDER: CheckInfo = CheckInfo::external(
    "slot-order",
    "In each boot, a server applies the slots in order, without gaps or repetitions. A snapshot \
     covers only slots that were applied, and never takes a server back",
    "state machine replication",
    "Slots can be decided in any order, and messages can arrive twice. A server must keep a value \
     until it has applied all slots before it.",
);

pub(super) static DURABILITY: CheckInfo = CheckInfo::external(
    "slot-durability",
    "From the moment at which a server applies a value, the value is durable on a quorum",
    "the intersection of quorums",
    "The next leader learns the value only from the disks of a quorum. A server must sync before \
     it answers, and a leader must not replace a value that may have been chosen.",
);
