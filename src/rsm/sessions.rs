//! Duplicate detection: a command that is logged twice is executed once (§8, thesis 6.3).
//!
//! A client that gets no reply sends its command again, possibly to a new leader, so every server
//! must be able to tell whether the command was already executed. For this purpose, the replicated
//! state and its snapshots include a *session* for each client, with the sequence number and the
//! reply of its last command. One command per session is enough, because a client runs its
//! operations one at a time. [`Sessions::check`] recognizes a retry, and [`Sessions::record`] saves
//! the reply to a new command.
//!
//! Sessions are registered through the log, and a session's id is the index of the entry that
//! registered it, so ids increase and are never reused. When the table is full, the session with
//! the smallest id is evicted, and its id becomes the *watermark*. Commands of evicted sessions are
//! never executed, because the server can no longer tell whether they are duplicates.

mod bugs;

use super::bugs::bug;
use super::config::ServiceConfig;
use super::digest;
use super::machine::Malformed;
use super::snapshot_codec as codec;
use crate::replicated_debug::replicated_debug;
use labrpc::Index;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hash;

/// Identifies a session: the index of the log entry that registered it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub u64);

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session {}", self.0)
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Session<R> {
    /// The sequence number of the last operation, or 0 before the first one.
    seq: u64,
    /// The log index at which the last operation was executed, and its reply.
    last: Option<(Index, R)>,
    /// This session's contribution to [`Sessions::digest`].
    #[serde(skip)]
    counted: u64,
}

impl<R: Hash> Session<R> {
    fn digest(&self, id: SessionId) -> u64 {
        let last =
            self.last.as_ref().map_or(0, |(index, reply)| digest::mix(index.0, digest::of(reply)));
        digest::mix(digest::mix(id.0, self.seq), last)
    }
}

/// The result of duplicate detection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DedupResult<R> {
    /// The operation is new: execute it.
    Fresh,
    /// The operation was executed at this index, with this reply. If the session came with a shard,
    /// the index may refer to the log of another group.
    Duplicate(Index, R),
    /// The session has executed a later operation, so the client no longer waits for this one.
    Stale,
    /// The session is not in the table, and its id is not above the watermark: the session was
    /// evicted, or the table can no longer tell.
    Expired,
    /// The session is not in the table, and its id is above the watermark. In a service with one
    /// log, no earlier entry has registered the session. In a shard, this is the first command of
    /// the session.
    Unregistered,
}

/// The effect of a log entry on the replicated state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ApplyOutcome<R> {
    /// The entry contains no command.
    Nothing,
    Registered(SessionId),
    /// The command was executed at this index: by this entry or, if the command is a duplicate, by
    /// an earlier one.
    Executed(Index, R),
    /// Like `Executed` for a duplicate, but found in the sessions of a shard: the index may be in
    /// the log of another group.
    Repeated(Index, R),
    /// The service rejected the command. The state is unchanged, and the session does not record
    /// the command.
    Refused(R),
    /// A command without a session was executed at this index.
    SessionlessDone(Index, R),
    /// Not executed: the session was evicted, or counts as evicted.
    Expired,
    /// Not executed: the session has executed a later operation.
    Stale,
}

impl<R> ApplyOutcome<R> {
    /// Converts the reply.
    pub fn map<S>(self, convert: impl FnOnce(R) -> S) -> ApplyOutcome<S> {
        match self {
            ApplyOutcome::Nothing => ApplyOutcome::Nothing,
            ApplyOutcome::Registered(session) => ApplyOutcome::Registered(session),
            ApplyOutcome::Executed(index, reply) => ApplyOutcome::Executed(index, convert(reply)),
            ApplyOutcome::Repeated(index, reply) => ApplyOutcome::Repeated(index, convert(reply)),
            ApplyOutcome::Refused(reply) => ApplyOutcome::Refused(convert(reply)),
            ApplyOutcome::SessionlessDone(index, reply) => {
                ApplyOutcome::SessionlessDone(index, convert(reply))
            }
            ApplyOutcome::Expired => ApplyOutcome::Expired,
            ApplyOutcome::Stale => ApplyOutcome::Stale,
        }
    }
}

/// The client sessions of a service, part of its replicated state. `R` is the type of replies.
#[derive(Clone)]
pub struct Sessions<R> {
    /// Only planted bugs read these settings.
    config: ServiceConfig,
    table: BTreeMap<SessionId, Session<R>>,
    /// The largest evicted id. Every id at or below it that is not in the table counts as evicted.
    watermark: SessionId,
    /// The sum of the digests of all sessions.
    sum: u64,
    /// Sessions that were evicted since the last [`Sessions::take_evicted`]; not replicated state.
    evicted: Vec<SessionId>,
}

replicated_debug!(Sessions<R>: table, watermark, sum);

impl<R: Clone + Hash + Serialize + DeserializeOwned> Sessions<R> {
    pub fn new(config: ServiceConfig) -> Sessions<R> {
        Sessions {
            config,
            table: BTreeMap::new(),
            watermark: SessionId(0),
            sum: 0,
            evicted: Vec::new(),
        }
    }

    /// Decides whether operation number `seq` of session `id`, which is logged at `index`, is new
    /// or a duplicate.
    #[allow(unused_variables, reason = "only a planted bug uses `index`")]
    pub fn check(&self, index: Index, id: SessionId, seq: u64) -> DedupResult<R> {
        let Some(session) = self.table.get(&id) else { return self.check_unknown(id) };
        let result = match &session.last {
            Some((at, reply)) if seq == session.seq => DedupResult::Duplicate(*at, reply.clone()),
            _ if seq > session.seq => DedupResult::Fresh,
            _ => DedupResult::Stale,
        };
        bug!(self, NoDedup => return DedupResult::Fresh);
        bug!(self, DedupWindowTooSmall => return result.fresh_if_old(session, index));
        bug!(self, RetryRefusedAsStale => return result.stale_if_duplicate());
        result
    }

    /// Classifies a session that is not in the table.
    fn check_unknown(&self, id: SessionId) -> DedupResult<R> {
        let is_evicted = id <= self.watermark;
        let result = if is_evicted { DedupResult::Expired } else { DedupResult::Unregistered };
        bug!(self, EvictedSessionExecutes => return DedupResult::Fresh);
        result
    }

    /// Records an operation that was executed at `index`, and its reply, in place of the previous
    /// operation. Has no effect if the session was evicted.
    pub fn record(&mut self, index: Index, id: SessionId, seq: u64, reply: R) {
        if self.table.contains_key(&id) {
            self.put(id, Session { seq, last: Some((index, reply)), counted: 0 });
        }
    }

    /// The latest reply of each session.
    pub(crate) fn replies(&self) -> impl Iterator<Item = &R> {
        self.table.values().flat_map(|session| &session.last).map(|(_, reply)| reply)
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Registers the session of the log entry at `index`. If there are more than `capacity`
    /// sessions, evicts those with the smallest ids.
    pub fn register(&mut self, index: Index, capacity: u64) -> SessionId {
        let id = SessionId(index.0);
        self.insert(id, capacity);
        id
    }

    /// Adds a session that was registered in another log. If there are more than `capacity`
    /// sessions, evicts those with the smallest ids, but not the new one.
    pub fn insert(&mut self, id: SessionId, capacity: u64) {
        self.put(id, Session { seq: 0, last: None, counted: 0 });
        while self.table.len() as u64 > capacity.max(1)
            && let Some(oldest) = self.table.keys().copied().find(|other| *other != id)
            && let Some(session) = self.table.remove(&oldest)
        {
            self.sum = self.sum.wrapping_sub(session.counted);
            self.watermark = self.watermark.max(oldest);
            self.evicted.push(oldest);
        }
    }

    /// Drains the sessions that were evicted since the last call, for observers.
    pub fn take_evicted(&mut self) -> Vec<SessionId> {
        std::mem::take(&mut self.evicted)
    }

    fn put(&mut self, id: SessionId, mut session: Session<R>) {
        session.counted = session.digest(id);
        self.sum = self.sum.wrapping_add(session.counted);
        if let Some(before) = self.table.insert(id, session) {
            self.sum = self.sum.wrapping_sub(before.counted);
        }
    }

    /// A digest that is equal for equal sessions.
    pub fn digest(&self) -> u64 {
        digest::mix(self.sum, self.watermark.0)
    }

    /// Appends the sessions to a snapshot.
    pub fn save(&self, bytes: &mut Vec<u8>) {
        codec::put(bytes, &(self.watermark, self.table.len() as u64));
        for (id, session) in &self.table {
            bug!(self, DedupNotInSnapshot => let session = &Session::<R>::blank());
            codec::put(bytes, &(id, session));
        }
    }

    /// Reads the sessions that [`Sessions::save`] wrote, and advances `bytes` past them.
    ///
    /// # Errors
    /// [`Malformed`], if `bytes` does not begin with encoded sessions.
    pub fn load(config: ServiceConfig, bytes: &mut &[u8]) -> Result<Sessions<R>, Malformed> {
        let (watermark, count): (SessionId, u64) = codec::take(bytes)?;
        let mut sessions = Sessions { watermark, ..Sessions::new(config) };
        for _ in 0..count {
            let (id, session): (SessionId, Session<R>) = codec::take(bytes)?;
            sessions.put(id, session);
        }
        Ok(sessions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sessions() -> Sessions<u64> {
        Sessions::new(ServiceConfig::default())
    }

    fn reloaded(sessions: &Sessions<u64>) -> Sessions<u64> {
        let mut bytes = Vec::new();
        sessions.save(&mut bytes);
        let mut rest = &*bytes;
        let loaded = Sessions::load(ServiceConfig::default(), &mut rest)
            .expect("the bytes come from `save`");
        assert!(rest.is_empty());
        assert_eq!(loaded.digest(), sessions.digest());
        loaded
    }

    #[test]
    fn an_operation_is_fresh_once_and_its_reply_is_kept_until_the_next_one() {
        let mut sessions = sessions();
        let id = sessions.register(Index(5), 10);
        assert_eq!(sessions.check(Index(6), id, 1), DedupResult::Fresh);
        sessions.record(Index(6), id, 1, 77);
        assert_eq!(sessions.check(Index(7), id, 1), DedupResult::Duplicate(Index(6), 77));
        // The client gave up on operation 2 and sent operation 3. Operation 2 may still arrive.
        assert_eq!(sessions.check(Index(8), id, 3), DedupResult::Fresh);
        sessions.record(Index(8), id, 3, 78);
        assert_eq!(sessions.check(Index(9), id, 2), DedupResult::Stale);
        assert_eq!(sessions.check(Index(9), id, 3), DedupResult::Duplicate(Index(8), 78));
    }

    #[test]
    fn a_table_is_empty_until_the_first_registration() {
        let mut sessions = sessions();
        assert!(sessions.is_empty());
        sessions.register(Index(1), 10);
        assert!(!sessions.is_empty());
    }

    #[test]
    fn serial_numbers_start_at_one() {
        let mut sessions = sessions();
        let id = sessions.register(Index(1), 10);
        assert_eq!(sessions.check(Index(2), id, 0), DedupResult::Stale);
    }

    #[test]
    fn the_smallest_id_is_evicted_and_stays_evicted() {
        let mut sessions = sessions();
        let [first, second, third] = [3, 4, 9].map(|index| sessions.register(Index(index), 2));
        assert_eq!((sessions.len(), sessions.take_evicted()), (2, vec![first]));
        assert_eq!(sessions.check(Index(10), first, 1), DedupResult::Expired);
        assert_eq!(
            sessions.check(Index(10), SessionId(2), 1),
            DedupResult::Expired,
            "below the watermark"
        );
        assert_eq!(sessions.check(Index(10), SessionId(11), 1), DedupResult::Unregistered);
        for id in [second, third] {
            assert_eq!(sessions.check(Index(10), id, 1), DedupResult::Fresh);
        }
        sessions.record(Index(10), first, 1, 5);
        assert_eq!(sessions.len(), 2, "recording does not restore an evicted session");
        assert_eq!(
            reloaded(&sessions).check(Index(11), first, 1),
            DedupResult::Expired,
            "a snapshot does not restore an evicted session"
        );
    }

    #[test]
    fn a_smaller_capacity_evicts_all_but_the_new_session() {
        let mut sessions = sessions();
        (1..=5).for_each(|index| _ = sessions.register(Index(index), 5));
        sessions.register(Index(6), 0);
        assert_eq!(sessions.len(), 1, "there is always room for the new session");
    }

    #[test]
    fn a_session_from_another_log_evicts_others_but_not_itself() {
        let mut sessions = sessions();
        for id in [7, 8] {
            assert_eq!(sessions.check(Index(1), SessionId(id), 1), DedupResult::Unregistered);
            sessions.insert(SessionId(id), 2);
            sessions.record(Index(1), SessionId(id), 1, 5);
        }
        sessions.insert(SessionId(6), 2);
        sessions.record(Index(2), SessionId(6), 3, 9);
        let results = [6, 7, 8].map(|id| sessions.check(Index(3), SessionId(id), 3));
        assert_eq!(
            results,
            [DedupResult::Duplicate(Index(2), 9), DedupResult::Expired, DedupResult::Fresh]
        );
        assert_eq!(
            reloaded(&sessions).check(Index(3), SessionId(5), 1),
            DedupResult::Expired,
            "the watermark is 7"
        );
    }

    #[test]
    fn a_snapshot_includes_the_last_operation_and_its_reply() {
        let mut sessions = sessions();
        let id = sessions.register(Index(1), 10);
        sessions.record(Index(2), id, 1, 42);
        assert_eq!(
            reloaded(&sessions).check(Index(3), id, 1),
            DedupResult::Duplicate(Index(2), 42)
        );
    }

    #[test]
    fn the_digest_does_not_depend_on_the_order_of_changes() {
        let mut left = sessions();
        let mut right = sessions();
        for index in [1, 2] {
            left.register(Index(index), 10);
            right.register(Index(index), 10);
        }
        left.record(Index(3), SessionId(1), 1, 7);
        left.record(Index(4), SessionId(2), 1, 8);
        right.record(Index(4), SessionId(2), 1, 8);
        assert_ne!(left.digest(), right.digest());
        right.record(Index(3), SessionId(1), 1, 7);
        assert_eq!(left.digest(), right.digest());
    }
}
