//! Each difference accepts its legal case only if declared, and still refuses a wrong case.

use super::commit_quorum::CommitQuorum;
use super::disruptive_server::DisruptiveServer;
use super::election_safety::ElectionSafety;
use super::membership_change::{MembershipChange, check_members_in_use};
use crate::ghost::testing::{Harness, appended, heartbeat, node, packet};
use crate::ghost::{CheckResult, Fact, Invariant, hash_of_payload};
use labrpc::sim::{NodeSet, Packet};
use labrpc::{Direction, EntryPayload, Event, Index, Members, Role, Term};
use sim_model::plan::Plan;
use sim_model::system::Difference::{self, *};
use sim_model::system::{Dialect, DurableChange, MessageSummary, QuorumFor};
use std::time::Duration;

fn cluster<I: Invariant>(servers: u32, check: I, differences: &[Difference]) -> Harness<I> {
    let mut it = Harness::new(servers, check);
    it.known.dialect = differences.iter().fold(Dialect::default(), |all, it| all.with(*it, ""));
    (1..=servers).for_each(|n| it.enter_term(n, 1, None));
    it
}

fn members(sets: &[&[u32]]) -> Members {
    Members::joint(sets.iter().map(|set| set.iter().copied().map(node).collect()).collect(), vec![])
}

fn change<I: Invariant>(it: &mut Harness<I>, n: u32, index: u64, sets: &[&[u32]]) -> CheckResult {
    let (index, term, content) =
        (Index(index), Term(1), EntryPayload::Membership(members(sets).into()));
    it.emit(n, Event::Appended { index, term, content: content.clone() })?;
    it.persist(n, DurableChange::Entry { index, term, content })
}

fn commit<I: Invariant>(it: &mut Harness<I>, index: u64) -> CheckResult {
    it.emit(1, Event::Committed { index: Index(index) })
}

/// Server 2 receives a request of server 1, and then some time passes.
fn request<I: Invariant>(it: &mut Harness<I>, wire: MessageSummary) {
    let packet = Packet { direction: Direction::Request, ..packet(1, 2) };
    it.observe(&Fact::Delivered { packet: &packet, wire: Some(&wire) }).unwrap();
    it.now += Duration::from_millis(20);
}

fn reply<I: Invariant>(it: &mut Harness<I>, wire: MessageSummary) -> CheckResult {
    let packet = Packet { direction: Direction::Reply, ..packet(2, 1) };
    it.observe(&Fact::Sent { packet: &packet, wire: Some(&wire) })
}

fn vote_request(pre: bool) -> MessageSummary {
    MessageSummary::VoteRequest { term: Term(2), last: Default::default(), pre }
}

const ACK: MessageSummary =
    MessageSummary::AppendReply { term: Term(1), match_index: Some(Index(1)) };
const JOINT: &[&[u32]] = &[&[1, 2, 3, 4, 5], &[1, 4, 5]];

#[test]
fn a_joint_configuration_needs_a_majority_of_each_set() {
    for (servers, suffice) in [(&[1, 2, 3][..], false), (&[1, 4], false), (&[1, 2, 4], true)] {
        let mut it = cluster(5, CommitQuorum, &[JointConsensus]);
        it.lead(1, 1).unwrap();
        servers.iter().for_each(|n| change(&mut it, *n, 1, JOINT).unwrap());
        assert_eq!(commit(&mut it, 1).is_ok(), suffice, "{servers:?}");

        let mut it = cluster(5, ElectionSafety::default(), &[JointConsensus]);
        change(&mut it, 1, 1, JOINT).unwrap();
        servers.iter().for_each(|n| it.enter_term(*n, 2, Some(1)));
        assert_eq!(it.lead(1, 2).is_ok(), suffice, "{servers:?}");
    }
}

#[test]
fn a_joint_change_is_declared_and_keeps_a_set() {
    let is_legal = |differences: &[Difference], next: &[&[u32]]| {
        let mut it = cluster(5, MembershipChange, differences);
        it.lead(1, 1).unwrap();
        change(&mut it, 1, 1, JOINT)
            .and(commit(&mut it, 1))
            .and(change(&mut it, 1, 2, next))
            .is_ok()
    };
    assert!(is_legal(&[JointConsensus], &[&[1, 4, 5]]));
    assert!(!is_legal(&[], &[&[1, 4, 5]]) && !is_legal(&[JointConsensus], &[&[1, 2, 4, 5]]));
}

#[test]
fn members_count_from_their_application_if_declared() {
    let mut it = cluster(2, MembershipChange, &[MembersWhenApplied]);
    it.lead(1, 1).and(change(&mut it, 1, 1, &[&[1]])).and(commit(&mut it, 1)).unwrap();
    assert!(check_members_in_use(&it.known, node(1), &members(&[&[1]])).is_err());
    assert!(change(&mut it, 1, 2, &[&[1, 2]]).unwrap_err().contains("not applied"));
    let hash = hash_of_payload(&EntryPayload::Membership(members(&[&[1]]).into()));
    it.observe(&Fact::Applied { node: node(1), index: Index(1), term: None, hash }).unwrap();
    change(&mut it, 1, 2, &[&[1, 2]]).unwrap();
    check_members_in_use(&it.known, node(1), &members(&[&[1]])).unwrap();
}

#[test]
fn a_system_supplies_its_quorums() {
    let flexible = |purpose, servers: NodeSet, _| {
        servers.len() >= if purpose == QuorumFor::Commit { 2 } else { 4 }
    };
    let mut it = cluster(5, CommitQuorum, &[]);
    it.known.dialect = Dialect::default().with_quorum(flexible, "");
    it.lead(1, 1).unwrap();
    for n in 1..=2 {
        it.append(n, 1, 1, "a");
        assert_eq!(commit(&mut it, 1).is_ok(), n == 2);
    }
    for votes in [3, 4] {
        let mut other = cluster(5, ElectionSafety::default(), &[]);
        other.known.dialect = it.known.dialect.clone();
        (1..=votes).for_each(|n| other.enter_term(n, 2, Some(1)));
        assert_eq!(other.lead(1, 2).is_ok(), votes == 4);
    }
}

#[test]
fn entry_0_names_the_initial_voters_and_is_applied_first() {
    let is_legal = |differences: &[Difference], voters: &[u32]| {
        let mut it = cluster(2, super::log_well_formed::LogWellFormed, differences);
        let content = EntryPayload::Membership(members(&[voters]).into());
        let zero = it.emit(1, Event::Appended { index: Index(0), term: Term(0), content });
        zero.and(it.emit(1, appended(1, 1, "a"))).is_ok()
    };
    assert!(is_legal(&[LogStartsAtZero], &[1, 2]));
    assert!(!is_legal(&[], &[1, 2]) && !is_legal(&[LogStartsAtZero], &[1]));
    let mut it = cluster(1, super::apply_order::ApplyOrder, &[LogStartsAtZero]);
    assert_eq!(
        [1, 0, 0, 1].map(|index| it.apply(1, index, "a").is_ok()),
        [false, true, false, true]
    );
}

#[test]
fn only_a_sole_voter_leads_without_durable_votes() {
    let leads =
        |servers, all: &[_]| cluster(servers, ElectionSafety::default(), all).lead(1, 1).is_ok();
    assert!(
        leads(1, &[SoleVoterLeadsAtOnce]) && !leads(1, &[]) && !leads(2, &[SoleVoterLeadsAtOnce])
    );
}

#[test]
fn a_resumed_leader_replaces_only_an_entry_that_nobody_has_seen() {
    let is_legal = |differences: &[Difference], holders| {
        let mut it = cluster(3, super::unique_entry::UniqueEntry::default(), differences);
        it.lead(1, 1).unwrap();
        (1..=holders).for_each(|n| it.emit(n, appended(1, 1, "a")).unwrap());
        it.emit(3, appended(1, 1, "b")).is_ok()
    };
    assert!(
        is_legal(&[LeaderResumesTerm], 1)
            && !is_legal(&[], 1)
            && !is_legal(&[LeaderResumesTerm], 2)
    );
}

#[test]
fn an_answer_proves_that_a_queued_request_is_handled() {
    let refusal = MessageSummary::VoteReply { term: Term(1), granted: false, pre: false };
    let is_legal = |differences: &[Difference], asked, answer| {
        let mut it = cluster(2, super::term_catch_up::TermCatchUp::default(), differences);
        request(&mut it, asked);
        reply(&mut it, answer).is_ok()
    };
    let both = &[QueuedRequests, RefusalKeepsTerm];
    assert!(is_legal(both, vote_request(false), refusal) && !is_legal(both, heartbeat(2), ACK));
    assert!(!is_legal(&[QueuedRequests], vote_request(false), refusal));

    let campaigns = |has_answered: bool, voters: &[u32]| {
        let all = [QueuedRequests, CandidateInTerm, SoleVoterCampaignsAtOnce];
        let mut it = cluster(2, DisruptiveServer::new(&Plan::default()), &all);
        request(&mut it, heartbeat(1));
        change(&mut it, 2, 1, &[voters]).unwrap();
        has_answered.then(|| reply(&mut it, ACK).unwrap());
        it.enter_term(2, 102, Some(2));
        it.emit(2, Event::Role { role: Role::Candidate, term: Term(102) }).is_ok()
    };
    assert!(campaigns(false, &[1, 2]) && campaigns(true, &[2]) && !campaigns(true, &[1, 2]));
}

#[test]
fn a_pre_vote_is_judged_by_the_declared_rule() {
    let grants = |difference, check_quorum, order: [MessageSummary; 2]| {
        let mut plan = Plan::default();
        plan.knobs.check_quorum = check_quorum;
        let mut it = cluster(2, DisruptiveServer::new(&plan), &[difference]);
        order.into_iter().for_each(|wire| request(&mut it, wire));
        reply(&mut it, MessageSummary::VoteReply { term: Term(2), granted: true, pre: true })
            .is_ok()
    };
    let (early, late) = ([vote_request(true), heartbeat(1)], [heartbeat(1), vote_request(true)]);
    assert!(grants(RepliesWaitForDisk, false, early) && !grants(RepliesWaitForDisk, false, late));
    assert!(
        grants(PreVoteIgnoresLeader, false, late) && !grants(PreVoteIgnoresLeader, true, early)
    );
}

#[test]
fn a_waiting_acknowledgement_lacks_only_what_a_later_leader_replaced() {
    let is_legal = |differences: &[Difference], term| {
        let mut it =
            cluster(2, super::persist_before_send::PersistBeforeSend::default(), differences);
        it.emit(2, appended(1, 1, "a")).unwrap();
        it.enter_term(2, term, None);
        it.emit(2, Event::Truncated { from: Index(1) }).and(reply(&mut it, ACK)).is_ok()
    };
    assert!(
        is_legal(&[RepliesWaitForDisk], 2)
            && !is_legal(&[RepliesWaitForDisk], 1)
            && !is_legal(&[], 2)
    );
}

#[test]
fn a_transfer_delays_check_quorum_once() {
    let leads = |differences: &[Difference], seconds| {
        let mut plan = Plan::default();
        plan.knobs.check_quorum = true;
        let mut it = cluster(3, super::check_quorum::CheckQuorum::new(&plan), differences);
        it.lead(1, 1).unwrap();
        it.now += Duration::from_secs(1);
        it.emit(1, Event::Transfer { to: node(2) }).unwrap();
        it.now += Duration::from_secs(seconds);
        it.send(1, 2, &heartbeat(1)).is_ok()
    };
    assert!(
        leads(&[TransferRestartsTimer], 1) && !leads(&[TransferRestartsTimer], 2) && !leads(&[], 1)
    );
}

#[test]
fn a_truncation_before_a_snapshot_needs_a_conflict_and_keeps_the_voters() {
    let is_legal = |differences: &[Difference], last_term, covered, from| {
        let check = super::acked_entry_retained::FollowerAckRetained::default();
        let mut it = cluster(3, check, differences);
        for (n, term) in [(1, 2), (2, last_term)] {
            it.enter_term(n, 2, None);
            change(&mut it, n, 1, &[&[1, 2]]).unwrap();
            it.append(n, 2, 1, "a");
            it.append(n, 3, term, "b");
        }
        let last = (Index(covered), Term(2));
        request(&mut it, MessageSummary::Install { term: Term(2), last, chunk: (0, 0) });
        it.emit(2, Event::Committed { index: Index(from - 1) }).unwrap();
        commit(&mut it, 3).and(it.emit(2, Event::Truncated { from: Index(from) })).is_ok()
    };
    let declared = &[TruncatesBeforeSnapshot];
    assert!(is_legal(declared, 1, 3, 2) && !is_legal(&[], 1, 3, 2));
    assert!(!is_legal(declared, 2, 3, 2) && !is_legal(declared, 1, 2, 2));
    assert!(!is_legal(declared, 1, 3, 1));
}

#[test]
fn a_waiting_vote_counts_only_behind_a_later_durable_term() {
    for durable in [2, 3] {
        let mut it = cluster(2, ElectionSafety::default(), &[RepliesWaitForDisk]);
        it.enter_term(1, 2, Some(1));
        it.enter_term(2, durable, None);
        reply(&mut it, MessageSummary::VoteReply { term: Term(2), granted: true, pre: false })
            .unwrap();
        assert_eq!(it.lead(1, 2).is_ok(), durable == 3);
    }
}

#[test]
fn an_early_vote_request_needs_a_durable_term_and_is_no_vote() {
    let asks = |differences: &[Difference], term| {
        let check = super::persist_before_send::PersistBeforeSend::default();
        let mut it = cluster(2, check, differences);
        it.enter_term(1, term, None);
        it.send(1, 2, &vote_request(false)).is_ok()
    };
    let declared = &[CampaignsBeforeOwnVote];
    assert!(asks(declared, 2) && !asks(declared, 1) && !asks(&[], 2));

    let grants = |differences: &[Difference], own_vote| {
        let mut it = cluster(2, super::vote_once::VoteOnce::default(), differences);
        it.enter_term(2, 2, own_vote);
        it.send(2, 1, &vote_request(false)).unwrap();
        reply(&mut it, MessageSummary::VoteReply { term: Term(2), granted: true, pre: false })
            .is_ok()
    };
    assert!(grants(declared, None) && !grants(declared, Some(2)) && !grants(&[], None));
    assert!(grants(&[AsksBeforeOwnTerm], None) && !grants(&[AsksBeforeOwnTerm], Some(2)));
}

#[test]
fn only_a_message_that_a_crash_leaves_true_may_precede_its_term() {
    let (term, prev) = (Term(2), Default::default());
    let messages = [
        MessageSummary::VoteRequest { term, last: (Index(1), Term(1)), pre: false },
        MessageSummary::AppendReply { term, match_index: Some(Index(0)) },
        MessageSummary::VoteRequest { term, last: (Index(2), Term(1)), pre: false },
        MessageSummary::AppendReply { term, match_index: Some(Index(1)) },
        MessageSummary::VoteReply { term, granted: true, pre: false },
        MessageSummary::Append { term, prev, entries: 0, commit: Index(0) },
    ];
    let sends = |differences: &[Difference]| {
        let check = super::persist_before_send::PersistBeforeSend::default();
        let mut it = cluster(2, check, differences);
        it.enter_term(1, 1, Some(2));
        it.append(1, 1, 1, "a");
        messages.each_ref().map(|message| it.send(1, 2, message).is_ok())
    };
    assert_eq!(sends(&[AsksBeforeOwnTerm]), [true, true, false, false, false, false]);
    assert_eq!(sends(&[]), [false; 6]);
}

#[test]
fn the_previous_voters_commit_only_up_to_a_change() {
    let commits = |differences: &[Difference], servers: u32, copies, index| {
        let mut it = cluster(4, CommitQuorum, differences);
        it.lead(1, 1).unwrap();
        let voters = |count| Vec::from_iter(1..=count);
        (1..=4).for_each(|n| change(&mut it, n, 1, &[&voters(servers)]).unwrap());
        commit(&mut it, 1).unwrap();
        for n in 1..=copies {
            it.append(n, 2, 1, "a");
            change(&mut it, n, 3, &[&voters(servers + 1)]).unwrap();
            it.append(n, 4, 1, "b");
        }
        commit(&mut it, index).is_ok()
    };
    let declared = &[MembersWhenStored];
    assert!(commits(declared, 3, 2, 2) && !commits(&[], 3, 2, 2));
    assert!(!commits(declared, 3, 1, 2) && !commits(declared, 3, 2, 3));
    assert!(commits(declared, 1, 1, 3) && !commits(declared, 1, 1, 4));
}

#[test]
fn a_write_delays_check_quorum_until_it_is_durable() {
    let leads = |differences: &[Difference], is_durable: bool| {
        let mut plan = Plan::default();
        plan.knobs.check_quorum = true;
        let mut it = cluster(3, super::check_quorum::CheckQuorum::new(&plan), differences);
        it.lead(1, 1).unwrap();
        it.emit(1, appended(1, 1, "a")).unwrap();
        is_durable.then(|| it.persist(1, crate::ghost::testing::entry(1, 1, "a")).unwrap());
        (0..2).all(|_| {
            it.now += Duration::from_secs(2);
            it.send(1, 2, &heartbeat(1)).is_ok()
        })
    };
    let declared = &[HeartbeatsDuringWrites];
    assert!(leads(declared, false) && !leads(declared, true) && !leads(&[], false));
}

#[test]
fn a_rejection_or_a_timeout_now_excuses_a_campaign_only_if_declared() {
    let campaigns = |difference, answer| {
        let check = DisruptiveServer::new(&Plan::default());
        let mut it = cluster(2, check, &[QueuedRequests, difference]);
        request(&mut it, MessageSummary::Other { term: Term(0) });
        request(&mut it, heartbeat(1));
        reply(&mut it, answer).unwrap();
        [(); 2].map(|()| it.emit(2, Event::Role { role: Role::Candidate, term: Term(2) }).is_ok())
    };
    let rejection = MessageSummary::AppendReply { term: Term(1), match_index: None };
    assert_eq!(campaigns(RejectionKeepsTimer, rejection), [true; 2]);
    assert_eq!(campaigns(RejectionKeepsTimer, ACK), [false; 2]);
    assert_eq!(campaigns(TimeoutNowWithoutTerm, rejection), [true, false]);
}

#[test]
fn a_stalemate_blames_an_outdated_voter_only_if_its_vote_is_needed() {
    let mut it = cluster(3, DisruptiveServer::new(&Plan::default()), &[]);
    (1..=3).for_each(|n| change(&mut it, n, 1, &[&[2, 3]]).unwrap());
    for n in [1, 3] {
        change(&mut it, n, 2, &[&[1, 2, 3]]).unwrap();
    }
    let blames = |connected: &[u32]| {
        let part = NodeSet::from_iter(connected.iter().copied().map(node));
        let reach = |from: labrpc::NodeId| if part.contains(from) { part } else { from.into() };
        super::stalemate::describe_stalemate(&it.known, &reach)
            .shape
            .is_some_and(|shape| shape.contains("does not know it"))
    };
    assert_eq!((blames(&[1, 2]), blames(&[1, 2, 3])), (true, false));
}

#[test]
fn only_the_own_leader_gets_a_pre_vote_and_only_if_declared() {
    let grants = |differences: &[Difference]| {
        let mut it = cluster(3, DisruptiveServer::new(&Plan::default()), differences);
        it.known.leaders.insert(Term(1), node(1));
        request(&mut it, heartbeat(1));
        reply(&mut it, ACK).unwrap();
        let yes = MessageSummary::VoteReply { term: Term(2), granted: true, pre: true };
        [1, 3].map(|candidate| it.send(2, candidate, &yes).is_ok())
    };
    assert_eq!(grants(&[QueuedRequests, PreVoteForOwnLeader]), [true, false]);
    assert_eq!(grants(&[QueuedRequests]), [false; 2]);
}

#[test]
fn a_timeout_now_excuses_no_campaign_after_it_has_left_the_queue() {
    let campaigns_again = |is_sent_later, matched| {
        let check = DisruptiveServer::new(&Plan::default());
        let mut it = cluster(2, check, &[QueuedRequests, TimeoutNowWithoutTerm]);
        let before = it.now;
        request(&mut it, MessageSummary::Other { term: Term(0) });
        it.emit(2, Event::Role { role: Role::Candidate, term: Term(2) }).unwrap();
        let packet = Packet { sent: if is_sent_later { it.now } else { before }, ..packet(1, 2) };
        it.observe(&Fact::Delivered { packet: &packet, wire: Some(&heartbeat(2)) }).unwrap();
        let match_index = Some(Index(matched));
        reply(&mut it, MessageSummary::AppendReply { term: Term(2), match_index }).unwrap();
        it.emit(2, Event::Role { role: Role::Candidate, term: Term(3) }).is_ok()
    };
    assert!(!campaigns_again(true, 1));
    assert!(campaigns_again(false, 1), "the entries may have been ahead in the queue");
    assert!(campaigns_again(true, 0), "a heartbeat may bypass the queue");
}

#[test]
fn only_a_transfer_of_the_own_term_ends_a_lease_and_only_if_declared() {
    let grants = |differences: &[Difference], term| {
        let mut it = cluster(3, DisruptiveServer::new(&Plan::default()), differences);
        request(&mut it, heartbeat(1));
        request(&mut it, MessageSummary::Other { term: Term(term) });
        let yes = MessageSummary::VoteReply { term: Term(2), granted: true, pre: true };
        it.send(2, 3, &yes).is_ok()
    };
    let declared = &[TransferEndsLeases];
    assert!(grants(declared, 1) && !grants(declared, 0) && !grants(&[], 1));
}

#[test]
fn several_voters_change_at_once_only_if_all_majorities_overlap() {
    let changes = |differences: &[Difference], voters: &[u32], has_committed: bool| {
        let mut it = cluster(4, MembershipChange, differences);
        it.lead(1, 1).unwrap();
        it.emit(1, appended(1, 1, "a")).unwrap();
        has_committed.then(|| commit(&mut it, 1).unwrap());
        change(&mut it, 1, 2, &[voters]).is_ok()
    };
    let declared = &[OverlappingChanges];
    assert!(changes(declared, &[1, 2], true) && !changes(&[], &[1, 2], true));
    assert!(!changes(declared, &[1], true) && !changes(declared, &[1, 2], false));
}

#[test]
fn a_final_transfer_has_no_deadline_but_ends_the_log() {
    for (differences, may_last) in [(&[TransferIsFinal][..], true), (&[], false)] {
        let check = super::transfer_ends::TransferEnds::new(&Plan::default());
        let mut it = cluster(2, check, differences);
        it.emit(1, Event::Transfer { to: node(2) }).unwrap();
        it.now += Duration::from_secs(2);
        assert_eq!(it.send(1, 2, &heartbeat(1)).is_ok(), may_last);
        it.emit(1, appended(1, 1, "a")).unwrap();
        assert!(it.send(1, 2, &heartbeat(1)).is_err());
        it.emit(1, Event::Transfer { to: node(2) }).unwrap();
        assert_eq!(it.send(1, 2, &heartbeat(1)).is_err(), may_last, "the first transfer counts");
    }
}

#[test]
fn a_leader_adopts_a_commit_only_if_no_log_can_replace_the_entry() {
    let adopts = |differences: &[Difference], copies: u32, has_rival: bool| {
        let mut it = cluster(3, CommitQuorum, differences);
        (1..=copies).for_each(|n| change(&mut it, n, 1, &[&[1, 2, 3]]).unwrap());
        has_rival.then(|| it.emit(3, appended(1, 2, "other")).unwrap());
        it.enter_term(1, 3, Some(1));
        it.lead(1, 3).unwrap();
        commit(&mut it, 1).is_ok()
    };
    let declared = &[LeaderAdoptsCommit];
    assert!(adopts(declared, 2, false) && !adopts(&[], 2, false));
    assert!(!adopts(declared, 1, false) && !adopts(declared, 2, true));
}

fn stalemate_of_two<I: Invariant>(it: &Harness<I>) -> String {
    super::stalemate::describe_stalemate(&it.known, &|_| NodeSet::from_iter([node(1), node(2)]))
        .shape
        .unwrap_or_default()
}

#[test]
fn a_stalemate_names_a_follower_that_keeps_refusing() {
    let mut it = cluster(2, MembershipChange, &[]);
    it.lead(1, 1).unwrap();
    (1..=2).for_each(|n| it.emit(n, appended(1, 1, "a")).unwrap());
    let refusal = MessageSummary::AppendReply { term: Term(1), match_index: None };
    (0..20).for_each(|_| reply(&mut it, refusal).unwrap());
    assert!(stalemate_of_two(&it).starts_with("S2 refuses each request"));
    reply(&mut it, ACK).unwrap();
    assert!(!stalemate_of_two(&it).contains("refuses"));
}

#[test]
fn a_stalemate_names_a_term_that_the_next_campaign_cannot_reach() {
    let mut it = cluster(2, MembershipChange, &[]);
    it.emit(1, appended(1, 1, "a")).unwrap();
    let cases =
        [(Role::Candidate, 2, false), (Role::Candidate, 3, true), (Role::PreCandidate, 3, false)];
    for (role, term, is_named) in cases {
        it.emit(1, Event::Role { role, term: Term(1) }).unwrap();
        it.enter_term(2, term, None);
        assert_eq!(stalemate_of_two(&it).contains("whose term is ahead"), is_named);
    }
}
