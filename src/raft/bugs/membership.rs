//! Bugs in membership changes.

crate::bug_macros::bugs! {

    /// A leader changes the membership before it has committed an entry of its term (Ongaro's
    /// correction to thesis 4.1).
    ChangeBeforeTermCommit = "change-before-term-commit" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "as in Figure 8, a deposed leader must win again with an \
            uncommitted entry"),
        rule: "Ongaro's correction of 2015 to thesis 4.1",
        directed: ("change-that-nobody-saw", "membership-change"),
    }
    /// A leader starts a membership change before the previous one is committed (thesis 4.1).
    ChangesOverlap = "changes-overlap" {
        suite: "raft",
        layer: Membership,
        difficulty: (Easy, because "the log of one server is enough to show the bug"),
        rule: "thesis 4.1: one change at a time",
        directed: ("two-changes-at-once", "membership-change"),
    }
    /// The acknowledgement of a learner counts towards the commit quorum (thesis 4.2.1).
    LearnersCounted = "learners-counted" {
        suite: "raft",
        layer: Membership,
        difficulty: (Easy, because "the quorum is one voter short, as for `commit-quorum-short`"),
        rule: "thesis 4.2.1",
        directed: ("learner-in-place-of-a-voter", "commit-quorum"),
    }
    /// A leader that removes itself counts its own copy until the removal is committed (thesis
    /// 4.2.2).
    RemovedLeaderCountsItself = "removed-leader-counts-itself" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "only a leader that removes itself shows the bug"),
        rule: "thesis 4.2.2",
        directed: ("leader-taken-out-alone", "commit-quorum"),
    }
    /// A server whose removal is not yet committed never campaigns, even if the cluster needs its
    /// log (thesis 4.2.2).
    LeavingServerKeepsStill = "leaving-server-keeps-still" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "the bug violates only liveness, like \
            `vote-rejects-if-either-greater`"),
        rule: "thesis 4.2.2",
        directed: ("leader-needed-until-it-is-gone", "progress"),
    }
    /// A learner never campaigns, even if its log is the only one that can win an election.
    NeededLearnerKeepsStill = "needed-learner-keeps-still" {
        suite: "raft",
        layer: Membership,
        difficulty: (Hard, because "two leaders must fail while they promote the learner, and a \
            third must reach only the learner"),
        rule: "thesis 4.2.2",
        directed: ("learner-with-the-latest-log", "progress"),
    }
    /// A server truncates its log and so removes a configuration entry. But the server keeps using
    /// the removed configuration (thesis 4.1).
    CutMembershipInForce = "cut-membership-in-force" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "as in Figure 8, two leaders must append conflicting entries"),
        rule: "thesis 4.1: the latest in the log",
        directed: ("change-that-is-cut-off", "election-safety"),
    }
    /// A server copies the configuration of its previous snapshot into a new snapshot. The new
    /// snapshot should contain the configuration that was in force at the snapshot's last entry
    /// (thesis 5.1).
    MembershipNotInSnapshot = "membership-not-in-snapshot" {
        suite: "raft",
        layer: Membership,
        difficulty: (Easy, because "any election after a restart shows the bug"),
        rule: "thesis 5.1; §7",
        directed: ("snapshot-behind-a-change", "recovery"),
    }
    /// A learner becomes a voter before it has caught up with the log (thesis 4.2.1).
    LearnerPromotedEarly = "learner-promoted-early" {
        suite: "raft",
        layer: Membership,
        difficulty: (Easy, because "every new server shows the bug, unless the cluster's log is \
            empty"),
        rule: "thesis 4.2.1",
        directed: ("learner-that-is-down", "learner-caught-up"),
    }
    /// A server uses a configuration only when the entry is committed, not as soon as the entry is
    /// in its log (thesis 4.1).
    MembershipAfterCommit = "membership-after-commit" {
        suite: "raft",
        layer: Membership,
        difficulty: (Easy, because "most changes show the bug. The leader ignores a new server \
            until the change is committed"),
        rule: "thesis 4.1: the latest in the log, committed or not",
        directed: ("removal-of-a-dead-server", "progress"),
    }
    /// A follower that installs a snapshot keeps its own configuration, not the one that the
    /// snapshot contains (thesis 5.1).
    InstallKeepsMembership = "install-keeps-membership" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "a server must miss a change, receive a snapshot, and then \
            campaign"),
        rule: "thesis 5.1; Figure 13",
        directed: ("change-that-arrives-in-a-snapshot", "election-safety"),
    }
    /// A leader starts a change although the new quorum needs voters that do not reply. Until these
    /// voters reply, the leader can neither commit nor undo the change.
    UnreachableVotersAccepted = "unreachable-voters-accepted" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "the bug violates only liveness, and only until the missing \
            voters return"),
        rule: "thesis 4.2: a change must not make the cluster unavailable",
        directed: ("removal-that-needs-a-silent-server", "progress"),
    }
    /// A leader does not notice that a change is committed if a later entry commits at the same
    /// moment. If the leader has removed itself, it never steps down (thesis 4.2.2).
    ChangeCommittedInPassing = "change-committed-in-passing" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "a leader must remove itself while its followers acknowledge \
            several entries at once"),
        rule: "thesis 4.2.2: step down when the change is committed",
        directed: ("removal-committed-with-a-later-entry", "progress"),
    }
    /// A server votes only for members of its current configuration. So a new member gets no vote
    /// from a server that still lacks the entry that adds this member (thesis 4.1).
    VoteForMembersOnly = "vote-for-members-only" {
        suite: "raft",
        layer: Membership,
        difficulty: (Medium, because "the bug violates only liveness, like \
            `vote-rejects-if-either-greater`"),
        rule: "thesis 4.1: a vote does not depend on the voter's configuration",
        directed: ("candidate-unknown-to-a-voter", "progress"),
    }
}
