//! Tests of the rules of the paper: Figure 2 (state, AppendEntries, RequestVote, rules for
//! servers), Figure 13 (InstallSnapshot), and §8 (reads). Membership changes follow the thesis.
//!
//! Each test plays a short story in which its rule matters, on one pure core. If a planted bug
//! breaks the rule, the test also plays the story with that bug and expects the wrong result. This
//! proves that the test can fail.

mod acknowledgements;
mod append_entries;
mod elections;
mod install_snapshot;
mod leaders;
mod limits;
mod membership;
mod persistence;
mod reads;
mod replication;
mod request_vote;
mod server;
mod servers;
mod transfer;

use shardlab::raft::Bug;
use std::fmt::Debug;

/// Plays a story and checks what it returns: `expected` without a bug, and with each bug in
/// `breaches` the wrong result that the bug causes.
fn rule<Seen: PartialEq + Debug>(
    expected: Seen,
    breaches: &[(Bug, Seen)],
    story: impl Fn(Option<Bug>) -> Seen,
) {
    assert_eq!(story(None), expected, "the rule is broken");
    for (bug, wrong) in breaches.iter().filter(|_| cfg!(feature = "zoo")) {
        assert_ne!(*wrong, expected, "{} makes no difference here", bug.name());
        assert_eq!(story(Some(*bug)), *wrong, "with {} planted", bug.name());
    }
}

/// Bugs of the driver and of the persister, which a pure core cannot show.
const NOT_OF_THE_CORE: &[Bug] = &[
    Bug::SnapLogNotAtomic,
    Bug::TornStateFile,
    Bug::NoFsync,
    Bug::ApplyRacesInstall,
    Bug::RestartKeepsChunks,
    Bug::DurableMarkStuck,
    Bug::DurableMarkTooEarly,
    Bug::IdentityNotWritten,
    Bug::SealTooShort,
    Bug::OutdatedPeersHeard,
    Bug::BootNumberTrusted,
];

/// The bugs of the core that only the reads of a service show.
const OF_READS: [Bug; 8] = [
    Bug::ReadIndexBeforeTermCommit,
    Bug::LeaseFromReceipt,
    Bug::LeaseIgnoresDrift,
    Bug::RestartedVoterVotes,
    Bug::LeaseAfterTransfer,
    Bug::FollowerReadBeforeApply,
    Bug::FollowerIndexUnconfirmed,
    Bug::EarlierReadIndexAccepted,
];

#[test]
fn every_bug_of_the_core_breaks_a_rule_in_these_tests() {
    let rules = [
        include_str!("paper/append_entries.rs"),
        include_str!("paper/install_snapshot.rs"),
        include_str!("paper/leaders.rs"),
        include_str!("paper/membership.rs"),
        include_str!("paper/persistence.rs"),
        include_str!("paper/reads.rs"),
        include_str!("paper/request_vote.rs"),
        include_str!("paper/servers.rs"),
    ];
    for bug in Bug::targeted_in("raft").chain(OF_READS).filter(|bug| !NOT_OF_THE_CORE.contains(bug))
    {
        let words = bug.name().split('-').map(|word| word[..1].to_uppercase() + &word[1..]);
        let planted = format!("(Bug::{}, ", String::from_iter(words));
        let is_planted = rules.iter().any(|text| text.contains(&planted));
        assert!(is_planted, "no test plants {}", bug.name());
    }
}
