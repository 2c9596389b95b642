//! Bugs in membership changes: the last list of the Raft bugs.
//!
//! All bugs of a lab belong to one enum, so a macro adds this list to the others.

/// Declares the bugs of Raft: these lists, and the bugs in membership changes.
macro_rules! with_membership_bugs {
    ($($lists:tt)*) => { $crate::bug_macros::bugs! { $($lists)*

    ; OF_MEMBERSHIP

    /// A leader changes the membership before it has committed an entry of its term (Ongaro's
    /// correction to thesis 4.1).
    ChangeBeforeTermCommit = "change-before-term-commit" {
        layer: Membership,
        difficulty: (Medium, because "like Figure 8, it needs two leaders and a returning entry"),
        rule: "Ongaro's correction of 2015 to thesis 4.1",
        directed: ("change-that-nobody-saw", "membership-change"),
    }
    /// A leader starts a membership change before the previous one is committed (thesis 4.1).
    ChangesOverlap = "changes-overlap" {
        layer: Membership,
        difficulty: (Easy, because "one look at the log is enough"),
        rule: "thesis 4.1: one change at a time",
        directed: ("two-changes-at-once", "membership-change"),
    }
    /// The acknowledgement of a learner counts towards the commit quorum (thesis 4.2.1).
    LearnersCounted = "learners-counted" {
        layer: Membership,
        difficulty: (Easy, because "as with a majority that is one server short"),
        rule: "thesis 4.2.1",
        directed: ("learner-in-place-of-a-voter", "commit-quorum"),
    }
    /// A leader that removes itself counts its own copy until the removal is committed (thesis
    /// 4.2.2).
    RemovedLeaderCountsItself = "removed-leader-counts-itself" {
        layer: Membership,
        difficulty: (Medium, because "only a leader that removes itself shows it"),
        rule: "thesis 4.2.2",
        directed: ("leader-taken-out-alone", "commit-quorum"),
    }
    /// A server whose removal is not yet committed never campaigns, even if the cluster needs its
    /// log (thesis 4.2.2).
    LeavingServerKeepsStill = "leaving-server-keeps-still" {
        layer: Membership,
        difficulty: (Medium, because "it costs only progress, as with a vote denied for a longer \
            log"),
        rule: "thesis 4.2.2",
        directed: ("leader-needed-until-it-is-gone", "progress"),
    }
    /// A membership stays in force after its entry is truncated (thesis 4.1).
    CutMembershipInForce = "cut-membership-in-force" {
        layer: Membership,
        difficulty: (Medium, because "like Figure 8, it needs two leaders and a returning entry"),
        rule: "thesis 4.1: the latest in the log",
        directed: ("change-that-is-cut-off", "election-safety"),
    }
    /// A snapshot carries the membership of the previous snapshot, not the latest one that it
    /// covers (thesis 5.1).
    MembershipNotInSnapshot = "membership-not-in-snapshot" {
        layer: Membership,
        difficulty: (Easy, because "any election after a restart shows it, as with a wrong term at \
            the end of a snapshot"),
        rule: "thesis 5.1; §7",
        directed: ("snapshot-behind-a-change", "recovery"),
    }
    /// A learner becomes a voter before it has caught up with the log (thesis 4.2.1).
    LearnerPromotedEarly = "learner-promoted-early" {
        layer: Membership,
        difficulty: (Easy, because "every server that joins a cluster with a history shows it"),
        rule: "thesis 4.2.1",
        directed: ("learner-that-is-down", "learner-caught-up"),
    }
    /// A membership takes effect only when it is committed, not as soon as it is in the log (thesis
    /// 4.1).
    MembershipAfterCommit = "membership-after-commit" {
        layer: Membership,
        difficulty: (Easy, because "most changes show it: a leader sends nothing to a server that \
            it has only started to add"),
        rule: "thesis 4.1: the latest in the log, committed or not",
        directed: ("removal-of-a-dead-server", "progress"),
    }
    /// A follower that installs a snapshot keeps its own membership, not the one that the snapshot
    /// contains (thesis 5.1).
    InstallKeepsMembership = "install-keeps-membership" {
        layer: Membership,
        difficulty: (Medium, because "a server must miss a change, receive a snapshot, and then \
            campaign"),
        rule: "thesis 5.1; Figure 13",
        directed: ("change-that-arrives-in-a-snapshot", "election-safety"),
    }
    /// A leader starts a change that needs voters that do not reply. Until they reply, the change
    /// can neither commit nor be undone.
    UnreachableVotersAccepted = "unreachable-voters-accepted" {
        layer: Membership,
        difficulty: (Medium, because "it costs only progress, and only until the missing voters \
            return"),
        rule: "thesis 4.2: a change must not make the cluster unavailable",
        directed: ("removal-that-needs-a-silent-server", "progress"),
    }
    /// A leader does not notice that a change is committed if a later entry commits at the same
    /// moment. If the leader has removed itself, it never steps down (thesis 4.2.2).
    ChangeCommittedInPassing = "change-committed-in-passing" {
        layer: Membership,
        difficulty: (Medium, because "a leader must remove itself while its followers acknowledge \
            several entries at once"),
        rule: "thesis 4.2.2: step down when the change is committed",
        directed: ("removal-committed-with-a-later-entry", "progress"),
    }
    /// A server votes only for members of its current configuration, although it may lack the
    /// change that added the candidate (thesis 4.1).
    VoteForMembersOnly = "vote-for-members-only" {
        layer: Membership,
        difficulty: (Medium, because "it costs only progress, as with a vote denied for a longer \
            log"),
        rule: "thesis 4.1: a vote does not depend on the voter's configuration",
        directed: ("candidate-unknown-to-a-voter", "progress"),
    }
    } };
}
pub(super) use with_membership_bugs;
