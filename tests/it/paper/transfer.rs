//! Transfer of leadership (thesis 3.10).

use super::server::{accepted, append, append_members, one_of, receivers};
use labrpc::NodeId;
use shardlab::raft::message::{Message, TimeoutNow};
use shardlab::raft::{Index, Input, Role, Term};

#[test]
fn a_leader_asks_its_successor_to_campaign_once_and_only_when_it_has_the_whole_log() {
    let mut server = one_of(3).start(None);
    server.lead();
    server.propose();
    assert_eq!(server.step(Input::Transfer { to: NodeId(2) }), []);
    let asked = [(3, 1), (2, 0), (2, 1), (2, 1)]
        .map(|(from, index)| receivers("timeout-now", &server.receive(from, accepted(1, index))));
    assert_eq!(asked, [vec![], vec![], vec![2], vec![]]);
}

#[test]
fn only_a_leader_starts_a_transfer_and_only_to_another_voter() {
    for (leads, to) in [(false, 2), (true, 1), (true, 4)] {
        let mut server = one_of(3).start(None);
        if leads {
            server.lead();
        } else {
            server.receive(3, append(1, (0, 0), &[], 0));
        }
        server.take_events();
        assert_eq!(server.step(Input::Transfer { to: NodeId(to) }), []);
        assert_eq!(server.take_events(), [], "a transfer to S{to}");
    }
}

#[test]
fn a_successor_does_not_campaign_if_it_leads_or_is_removed_or_has_lost_entries() {
    let [mut leader, mut removed, mut damaged] = [(); 3].map(|()| one_of(3).start(None));
    leader.lead();
    removed.receive(2, append_members(1, (0, 0), &[2, 3]));
    let mut heartbeat = append(1, (1, 1), &[], 0);
    if let Message::AppendEntries(request) = &mut heartbeat {
        (request.match_index, request.match_term) = (Index(1), Term(1));
    }
    damaged.receive(2, heartbeat);
    let roles = [leader, removed, damaged].map(|mut server| {
        assert_eq!(server.receive(2, Message::TimeoutNow(TimeoutNow { term: Term(1) })), []);
        server.view().role
    });
    assert_eq!(roles, [Role::Leader, Role::Follower, Role::Follower]);
}
