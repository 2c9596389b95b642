//! The marks after those of [`Mark`](super::Mark): a run without real work, and each pair of what a
//! server is doing and the fault that strikes it.

use super::OF_EVENTS;

macro_rules! pairs {
    ([$($doing:ident = $activity:literal,)+] $faults:tt) => {
        /// What a server is doing.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[allow(missing_docs)] // see the labels in `ACTIVITIES`
        #[non_exhaustive]
        pub enum Activity { $($doing,)+ }

        /// The descriptions of all activities, in the order of [`Activity`].
        pub const ACTIVITIES: &[&str] = &[$($activity,)+];

        const PAIRS: &[&[&str]] = &[$(pairs!(@row $activity $faults),)+];
        pairs!(@faults $faults);
    };
    (@row $activity:literal [$($name:ident = $fault:literal,)+]) => {
        &[$(concat!($fault, " during ", $activity),)+]
    };
    (@faults [$($name:ident = $fault:literal,)+]) => {
        /// A fault that strikes a server.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[allow(missing_docs)] // see the labels in `STRIKES`
        #[non_exhaustive]
        pub enum Strike { $($name,)+ }

        /// The descriptions of all faults, in the order of [`Strike`].
        pub const STRIKES: &[&str] = &[$($fault,)+];
    };
}

pairs! {
    [
        Restart = "a restart",
        ClientRequest = "a client's request",
        Election = "an election",
        Replication = "log replication",
        Compaction = "log compaction",
        SnapshotTransfer = "a snapshot transfer",
        LeadershipTransfer = "a leadership transfer",
        MembershipChange = "a membership change",
        FollowerRead = "a read at a follower",
        Repair = "the repair of a disk",
        ShardMove = "the move of a shard",
        RingWrite = "a write of a ring",
        ReadRepair = "a read repair",
        Handoff = "a handoff",
        AntiEntropy = "anti-entropy",
        Collection = "tombstone collection",
    ]
    [
        Crash = "process crash",
        PowerFailure = "power failure",
        Pause = "process pause",
        ClockJump = "clock jump",
        DiskStall = "disk stall",
        DiskErrors = "disk errors",
        DiskDamage = "disk damage",
        CutLink = "cut link",
        LostMessage = "lost message",
        LateMessage = "late message",
    ]
}

/// The position in [`MARKS`] of the mark of a run that did no real work. The marks before it are
/// those of [`Mark`](super::Mark), and the pairs follow it.
pub const IDLE_RUN: usize = OF_EVENTS.len();

/// The position of a pair in [`MARKS`], from those in [`ACTIVITIES`] and [`STRIKES`].
pub const fn mark_of_pair(activity: usize, strike: usize) -> usize {
    IDLE_RUN + 1 + activity * STRIKES.len() + strike
}

/// The descriptions of all marks. The first ones are in the order of [`Mark`](super::Mark).
pub const MARKS: &[&str] = &{
    let mut all = ["the run did no real work"; mark_of_pair(ACTIVITIES.len(), 0)];
    let mut at = 0;
    while at < all.len() {
        if at < IDLE_RUN {
            all[at] = OF_EVENTS[at];
        } else if let Some(pair) = at.checked_sub(mark_of_pair(0, 0)) {
            all[at] = PAIRS[pair / STRIKES.len()][pair % STRIKES.len()];
        }
        at += 1;
    }
    all
};
