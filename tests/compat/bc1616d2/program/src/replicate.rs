//! Creates requests to other servers and handles their replies: the rules for candidates and
//! leaders.

use crate::message::{
    APPEND, AppendEntriesArgs, AppendReply, Conflict, INSTALL, InstallReply, InstallSnapshotArgs,
    RequestVoteArgs, VOTE, VoteReply,
};
use crate::state::{Role, State};
use labrpc::{Index, Kind, NodeId, Term, Time};
use std::time::Duration;

/// A request to another server.
pub enum Rpc {
    Vote(RequestVoteArgs),
    Append(AppendEntriesArgs),
    Install(InstallSnapshotArgs),
}

impl Rpc {
    pub fn kind(&self) -> Kind {
        match self {
            Rpc::Vote(_) => VOTE,
            Rpc::Append(_) => APPEND,
            Rpc::Install(_) => INSTALL,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let bytes = match self {
            Rpc::Vote(args) => labgob::encode(args),
            Rpc::Append(args) => labgob::encode(args),
            Rpc::Install(args) => labgob::encode(args),
        };
        bytes.expect("the message is below the codec's size limit")
    }
}

impl State {
    /// The timeout of a request. Heartbeats are sent without waiting for earlier replies.
    pub fn call_timeout(&self) -> Duration {
        self.config.heartbeat * 10
    }

    /// The next request to a peer, or the latest time at which to check again.
    pub fn next_call(&mut self, peer_id: NodeId, now: Time) -> Result<Rpc, Time> {
        match self.role {
            Role::Leader => self.next_append_or_snapshot(peer_id, now),
            Role::Candidate if self.may_campaign() => self.next_vote_request(peer_id, now),
            _ => Err(Time::NEVER),
        }
    }

    /// Figure 2, candidates: request a vote, and repeat the request since messages may be lost
    /// (§5.5).
    fn next_vote_request(&mut self, peer_id: NodeId, now: Time) -> Result<Rpc, Time> {
        let (heartbeat, has_voted) = (self.config.heartbeat, self.votes.contains(&peer_id));
        let peer = self.peer(peer_id);
        if has_voted {
            return Err(Time::NEVER);
        }
        if now < peer.next_heartbeat {
            return Err(peer.next_heartbeat);
        }
        peer.next_heartbeat = now + heartbeat;
        Ok(Rpc::Vote(RequestVoteArgs {
            term: self.term,
            candidate: self.config.me,
            last_log_index: self.log.last(),
            last_log_term: self.log.last_term(),
        }))
    }

    /// Figure 2, leaders: send heartbeats, and the entries from nextIndex. If the log no longer
    /// contains them, send the snapshot (Figure 13).
    fn next_append_or_snapshot(&mut self, peer_id: NodeId, now: Time) -> Result<Rpc, Time> {
        let (heartbeat, call_timeout, commit) =
            (self.config.heartbeat, self.call_timeout(), self.commit);
        let ((base, base_term), last) = (self.log.base(), self.log.last());
        let peer = self.peer(peer_id);
        let lags = peer.next_index <= base;
        let has_update = if lags {
            now >= peer.next_snapshot
        } else {
            last >= peer.next_index || commit > peer.sent_commit
        };
        if now < peer.next_heartbeat && (peer.awaits_reply || !has_update) {
            return Err(peer.next_heartbeat);
        }
        (peer.awaits_reply, peer.next_heartbeat, peer.sent_commit) =
            (true, now + heartbeat, commit);
        let prev = peer.next_index.prev().max(base);
        if lags && has_update {
            peer.next_snapshot = now + call_timeout;
            return Ok(Rpc::Install(InstallSnapshotArgs {
                term: self.term,
                leader: self.config.me,
                last_included_index: base,
                last_included_term: base_term,
                data: self.snapshot.clone(),
            }));
        }
        Ok(Rpc::Append(AppendEntriesArgs {
            term: self.term,
            leader: self.config.me,
            prev_log_index: prev,
            prev_log_term: self.log.term_at(prev).expect("the index is in the log or at its base"),
            // Send only heartbeats while a snapshot is in flight.
            entries: if lags { Vec::new() } else { self.log.entries_after(prev).to_vec() },
            leader_commit: commit,
        }))
    }

    fn peer(&mut self, node: NodeId) -> &mut crate::state::Peer {
        self.peers.get_mut(&node).expect("the node is one of the other servers")
    }

    /// Handles the reply to a request.
    pub fn handle_reply(
        &mut self,
        from: NodeId,
        call: &Rpc,
        answer: &[u8],
    ) -> Result<(), labgob::Error> {
        match call {
            Rpc::Vote(args) => {
                let reply: VoteReply = labgob::decode(answer)?;
                if self.is_current(Role::Candidate, args.term, reply.term) && reply.vote_granted {
                    self.votes.insert(from);
                    self.count_votes();
                }
            }
            Rpc::Append(args) => {
                let reply: AppendReply = labgob::decode(answer)?;
                if self.is_current(Role::Leader, args.term, reply.term) {
                    self.peer(from).awaits_reply = false;
                    match reply.conflict {
                        Some(conflict) => self.back_up(from, args.prev_log_index, &conflict),
                        None => self.record_match(from, args.last_new()),
                    }
                }
            }
            Rpc::Install(args) => {
                let reply: InstallReply = labgob::decode(answer)?;
                if self.is_current(Role::Leader, args.term, reply.term) {
                    self.peer(from).awaits_reply = false;
                    self.record_match(from, args.last_included_index);
                }
            }
        }
        Ok(())
    }

    /// Returns true if the role and term of the request are still current. A delayed reply may
    /// belong to an earlier term (§5.1).
    fn is_current(&mut self, role: Role, asked: Term, answered: Term) -> bool {
        self.observe_term(answered);
        self.role == role && self.term == asked
    }

    /// Figure 2, leaders: the follower's log matches up to `index`. Replies may arrive out of
    /// order, so the indexes never decrease.
    fn record_match(&mut self, follower: NodeId, index: Index) {
        let peer = self.peer(follower);
        peer.match_index = peer.match_index.max(index);
        peer.next_index = peer.next_index.max(index.next());
        self.advance_commit_index();
    }

    /// §5.3: the follower lacks the previous entry. Decrements nextIndex, by a whole term if
    /// possible.
    fn back_up(&mut self, follower: NodeId, prev: Index, conflict: &Conflict) {
        let shared = conflict.term.and_then(|term| self.log.last_of_term(term, prev));
        let next = shared.map_or(conflict.index, Index::next).min(prev);
        let peer = self.peer(follower);
        peer.next_index = peer.next_index.min(next).max(peer.match_index.next());
    }
}
