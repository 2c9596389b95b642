//! The client of a replicated service. It finds the leader, retries, and reports the outcome.
//!
//! A command keeps its sequence number on every try, so it is executed at most once. When the
//! deadline passes, the clerk reports whether the command *may* have been executed; it never
//! guesses.

mod bugs;
mod large_request;
mod old_commands;
pub(crate) mod out_of_space;
mod patience;

use super::bugs::{Bug, bug};
use super::machine::{StateMachine, TooLarge};
use super::message::{Consistency, Kinds, ReplicaAnswer, Request, Response};
use super::servers::SharedServers;
use super::sessions::SessionId;
use crate::pacing::{LARGE_MESSAGE, await_reply};
use crate::rsm::message::decode_response;
use bytes::Bytes;
use labrpc::{Env, Event, Index, Kind, NodeId, Time, settings};
use large_request::Reminder;
use patience::LeaderPatience;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// The longest back-off, as a multiple of the first.
pub const MAX_BACKOFF_FACTOR: u32 = 8;

/// After this many queries to replicas, a clerk chooses a new replica. So a server that was down
/// gets its share of the load again.
const QUERIES_PER_REPLICA: u32 = 1_000;

/// Deadlines and back-off of a clerk, measured by the clock of its node.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The time for a whole operation, including all retries. The last pause may end later.
    pub deadline: Duration,
    /// The time for one request to one server. A clerk waits longer while a large request or reply
    /// is on its way, and for a leader that has repeatedly been too slow.
    pub attempt_timeout: Duration,
    /// The pause after all servers have failed once. It doubles with every further round, up to
    /// [`MAX_BACKOFF_FACTOR`] times this value. Otherwise many clients would overload the servers
    /// while they elect a leader.
    pub backoff: Duration,
    pub bug: Option<Bug>,
}

impl Default for RetryPolicy {
    /// Suits a local network.
    fn default() -> RetryPolicy {
        RetryPolicy {
            deadline: Duration::from_secs(10),
            attempt_timeout: Duration::from_millis(500),
            backoff: Duration::from_millis(30),
            bug: None,
        }
    }
}

/// Why an operation failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    /// The outcome is unknown: the command may have been executed, or may be executed later.
    #[error("outcome unknown: the command may have been executed, or may be executed later")]
    Unknown,
    /// The command was not executed and will not be: the clerk did not send it before the deadline.
    #[error("not executed: found no leader before the deadline; retry later")]
    Unavailable,
    /// The command was not executed and will not be: it exceeds a limit.
    #[error("not executed: {0}")]
    TooLarge(#[from] TooLarge),
    /// The command was not executed and will not be: its keys belong to several shards, and a group
    /// still has a server of the previous release.
    #[error(
        "not executed: the keys are in several shards, and a node still runs release 0.1.4; finish \
         the upgrade first"
    )]
    CrossShard,
    /// The command was not executed and will not be: it has a token, and keys in several shards.
    #[error("not executed: a command with a token must have all its keys in one shard")]
    TokenAcrossShards,
    /// The command was not executed and will not be: a key was still locked at the deadline.
    #[error("not executed: other transactions kept a key locked until the deadline; retry later")]
    Locked,
    /// The command was not executed and will not be: an operation has a condition, although its
    /// kind [takes none](kvapi::OpKind::takes_condition).
    #[error(
        "not executed: an extended operation cannot have a condition; put a `Require` before it"
    )]
    InvalidCondition,
    /// A group of a sharded service and its controller are configured with different numbers of
    /// shards. The group serves no shard until this is fixed. The outcome is unknown, because an
    /// earlier try may have reached another group.
    #[error(
        "outcome unknown: group {group} is configured for {has} shards and its controller for \
         {controller}; use the same number for both"
    )]
    ShardCountMismatch {
        group: u64,
        /// The number of shards of the group.
        has: u32,
        /// The number of shards of the controller.
        controller: u32,
    },
}

impl Failure {
    /// Returns true if the command may have been executed, or may be executed later.
    pub const fn may_have_executed(&self) -> bool {
        match self {
            Failure::Unknown | Failure::ShardCountMismatch { .. } => true,
            Failure::Unavailable
            | Failure::TooLarge(_)
            | Failure::CrossShard
            | Failure::TokenAcrossShards
            | Failure::Locked
            | Failure::InvalidCondition => false,
        }
    }
}

/// A client of a service. The client runs one operation at a time.
pub struct ServiceClerk<M: StateMachine> {
    env: Env,
    /// The shared list of servers, which may change at any time.
    shared_servers: SharedServers,
    /// The clerk's copy of that list.
    servers: Arc<[NodeId]>,
    kinds: Kinds,
    pub(crate) config: RetryPolicy,
    /// The presumed leader, as an index into `servers`.
    leader: usize,
    /// The last leader that a server has named, but that the list lacks.
    pub(crate) unlisted_leader: Option<NodeId>,
    /// Whether a request ends when that leader changes, so that the caller can update the list.
    pub(crate) stops_at_unlisted_leader: bool,
    patience: LeaderPatience,
    old_commands: Vec<(Kind, Bytes)>,
    /// The server that answered the last attempt, and when that attempt began.
    last_answered: Option<(NodeId, Time)>,
    /// The server that answered the last [`Request::ReplicaQuery`].
    replica: NodeId,
    /// The number of these queries.
    replica_queries: u32,
    /// The size of the last request, as a guess for the next one.
    last_size: usize,
    /// The session; `None` before the first command, and after the session was evicted.
    session: Option<SessionId>,
    /// Sequence number of the last command.
    seq: u64,
    /// Until then, the clerk asks about free space before it sends data.
    cautious_until: Time,
    machine: PhantomData<fn() -> M>,
}

/// A response that needs no retry.
type FinalResponse<M> = Response<<M as StateMachine>::Reply, <M as StateMachine>::Answer>;

impl<M: StateMachine> ServiceClerk<M> {
    /// Creates a clerk that first contacts the first of these servers.
    ///
    /// # Panics
    /// If `servers` is empty.
    pub fn new(
        env: Env,
        servers: impl Into<SharedServers>,
        kinds: Kinds,
        config: RetryPolicy,
    ) -> ServiceClerk<M> {
        let shared_servers = servers.into();
        let servers = shared_servers.list();
        assert!(!servers.is_empty(), "a clerk needs at least one server");
        ServiceClerk {
            env,
            shared_servers,
            replica: servers[0],
            replica_queries: 0,
            last_size: 0,
            servers,
            kinds,
            config,
            leader: 0,
            unlisted_leader: None,
            stops_at_unlisted_leader: false,
            patience: LeaderPatience::default(),
            old_commands: Vec::new(),
            last_answered: None,
            session: None,
            seq: 0,
            cautious_until: Time::ZERO,
            machine: PhantomData,
        }
    }

    pub fn set_retry_policy(&mut self, config: RetryPolicy) {
        self.config = config;
    }

    /// Executes a command. Returns its log index and its reply. Retries do not execute the command
    /// again.
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::may_have_executed`] tells whether the command may have been
    /// executed.
    pub async fn command(&mut self, command: M::Command) -> Result<(Index, M::Reply), Failure> {
        M::admit(&command)?;
        let deadline = self.env.now() + self.config.deadline;
        self.check_room(&command).await?;
        let session = match self.session {
            Some(session) => session,
            // If the registration fails, the command itself was never sent.
            None => self.register(deadline).await.map_err(|_| Failure::Unavailable)?,
        };
        self.seq += 1;
        let request = Request::Operate { session, seq: self.seq, command };
        let mut response = self.request_with_overtime(&request, deadline, deadline).await?;
        if let Some((cancel, refusal)) = out_of_space::cancellation::<M>(&request, &response) {
            let cancelled = Box::pin(self.request(cancel, deadline)).await;
            response = out_of_space::outcome::<M>(cancelled.or(Err(Failure::Unknown))?, refusal);
        }
        match response {
            Response::Done { index, reply } => Ok((index, reply)),
            Response::TooLarge(error) => Err(error.into()),
            Response::Expired => {
                self.session = None;
                self.env.emit(&Event::SessionExpired { session: session.0, shard: None });
                Err(if bug!(self, EvictionMeansFailure) {
                    Failure::Unavailable
                } else {
                    Failure::Unknown
                })
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// Runs a linearizable query. Also returns the index of the last log entry that the state
    /// included.
    ///
    /// # Errors
    /// [`Failure::Unknown`] or [`Failure::Unavailable`], if no leader answered before the deadline.
    pub async fn query(&mut self, query: M::Query) -> Result<(Index, M::Answer), Failure> {
        let deadline = self.env.now() + self.config.deadline;
        match self.request(Request::Query(query), deadline).await? {
            Response::Read { index, answer } => Ok((index, answer)),
            _ => Err(Failure::Unknown),
        }
    }

    /// Runs a query on any server, not only on the leader. So the throughput grows with the number
    /// of servers.
    ///
    /// # Errors
    /// [`Failure::Unknown`] or [`Failure::Unavailable`], if no server answered before the deadline.
    pub async fn query_replica(
        &mut self,
        query: M::Query,
        consistency: Consistency,
    ) -> Result<ReplicaAnswer<M::Answer>, Failure> {
        let deadline = self.env.now() + self.config.deadline;
        let response = self.request(Request::ReplicaQuery { query, consistency }, deadline).await?;
        response.into_replica_answer().ok_or(Failure::Unknown)
    }

    /// Executes an idempotent command, possibly several times. Such a command needs no session.
    ///
    /// # Errors
    /// As for [`ServiceClerk::command`].
    pub async fn apply_idempotent(
        &mut self,
        command: M::Command,
    ) -> Result<(Index, M::Reply), Failure> {
        M::admit(&command)?;
        let deadline = self.env.now() + self.config.deadline;
        match self.request(Request::ApplyIdempotent(command), deadline).await? {
            Response::Done { index, reply } => Ok((index, reply)),
            _ => Err(Failure::Unknown),
        }
    }

    /// The presumed leader, which gets the next request.
    pub fn presumed_leader(&self) -> NodeId {
        self.servers[self.leader]
    }

    /// The time since the start of the last attempt, if that attempt was answered.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.last_answered.map(|(_, asked_at)| self.env.now().since(asked_at))
    }

    /// Sends the next request to `server`, if that server is in the list.
    pub fn presume_leader(&mut self, server: NodeId) {
        self.leader = self.servers.iter().position(|&other| other == server).unwrap_or(self.leader);
    }

    /// Adds the unlisted leader, if there is one, to the servers, and sends the next request to it.
    /// From then on, the clerk has a list of its own.
    pub(crate) fn follow_unlisted_leader(&mut self) {
        let Some(leader) = self.unlisted_leader.take() else { return };
        self.shared_servers = Vec::from_iter(self.servers.iter().copied().chain([leader])).into();
        self.refresh_servers();
        self.presume_leader(leader);
    }

    /// If the presumed leader is one of these servers, presumes one that is not.
    pub(crate) fn avoid(&mut self, silent: &[NodeId]) {
        if silent.contains(&self.presumed_leader()) {
            let other = self.servers.iter().position(|server| !silent.contains(server));
            self.leader = other.unwrap_or(self.leader);
        }
    }

    /// Sends the next request to a server other than the presumed leader. The same server gets the
    /// next query to a replica.
    pub fn skip_leader(&mut self) {
        self.pass_over(self.presumed_leader());
        self.select_server(None);
        self.replica = self.presumed_leader();
    }

    /// Registers a session for the following commands. A retry may register a second session, which
    /// remains unused until it is evicted.
    ///
    /// # Errors
    /// [`Failure::Unknown`] or [`Failure::Unavailable`], if no leader answered before the deadline.
    pub async fn register(&mut self, deadline: Time) -> Result<SessionId, Failure> {
        // The nonce differs between the boots of a node, and between the clerks of one boot.
        let nonce =
            self.env.rng("clerk").below(u64::MAX / 2).wrapping_add(self.env.next_id_in_boot());
        match self.request(Request::Register { nonce }, deadline).await? {
            Response::Registered(session) => {
                self.session = Some(session);
                self.seq = 0;
                Ok(session)
            }
            _ => Err(Failure::Unknown),
        }
    }

    /// Sends a request until a response needs no retry: to the presumed leader first or, if any
    /// server may answer, to the replica that this clerk has chosen.
    ///
    /// # Errors
    /// If the deadline passes first: [`Failure::Unknown`], or [`Failure::Unavailable`] if nothing
    /// was sent.
    pub(crate) async fn request(
        &mut self,
        request: Request<M::Command, M::Query>,
        deadline: Time,
    ) -> Result<FinalResponse<M>, Failure> {
        self.request_with_overtime(&request, deadline, deadline).await
    }

    /// Like [`ServiceClerk::request`], but an attempt that makes progress may last until `end`.
    pub(crate) async fn request_with_overtime(
        &mut self,
        request: &Request<M::Command, M::Query>,
        deadline: Time,
        end: Time,
    ) -> Result<FinalResponse<M>, Failure> {
        if settings::FORGOTTEN_LEADERS.happens(&self.env) {
            self.select_server(None);
        }
        if !matches!(request, Request::ReplicaQuery { .. }) {
            return self.send(request, deadline, end).await;
        }
        let leader = self.presumed_leader();
        self.select_replica();
        let first_attempt = deadline.min(self.env.now() + self.config.attempt_timeout);
        let response = self.send(request, first_attempt, end).await;
        self.replica = self.presumed_leader();
        self.presume_leader(leader);
        // If the replica does not answer, the leader probably does.
        if response.is_ok() { response } else { self.send(request, deadline, end).await }
    }

    /// Directs the next request to a replica: usually to the last one that answered. After every
    /// [`QUERIES_PER_REPLICA`] queries, the clerk derives the replica from a unique number instead,
    /// so that many clerks spread over all servers.
    fn select_replica(&mut self) {
        let period = settings::QUERIES_PER_REPLICA.limit(&self.env.tuning(), QUERIES_PER_REPLICA);
        if self.replica_queries.is_multiple_of(period) {
            let number = u64::from(self.env.id().0) + self.env.next_id_in_boot();
            self.leader = (number % self.servers.len() as u64) as usize;
        } else {
            self.presume_leader(self.replica);
        }
        self.replica_queries = self.replica_queries.wrapping_add(1);
    }

    /// Sends a request to one server after another until a response needs no retry.
    ///
    /// # Errors
    /// As for [`ServiceClerk::request`].
    async fn send(
        &mut self,
        request: &Request<M::Command, M::Query>,
        deadline: Time,
        end: Time,
    ) -> Result<FinalResponse<M>, Failure> {
        let kind = self.kinds.for_request(request);
        // The request is encoded once, so every retry has the same session and sequence number.
        let body = encoded(request, self.last_size + self.last_size / 2);
        self.last_size = body.len().min(64 << 10);
        let needs_leader = !matches!(request, Request::ReplicaQuery { .. });
        let is_large = body.len() as u64 >= LARGE_MESSAGE && needs_leader;
        // After the first attempt the outcome is unknown, even if all servers reject the request:
        // the network may deliver a duplicate to a server that leads by then.
        let mut was_sent = false;
        let mut failed_servers = 0;
        let mut backoff_factor = 1;
        loop {
            let now = self.env.now();
            if now >= deadline {
                return Err(if was_sent { Failure::Unknown } else { Failure::Unavailable });
            }
            self.refresh_servers();
            let body = body.clone();
            bug!(self, RetryNewSeq => let body = self.renumber(request, was_sent).unwrap_or(body));
            let server = self.presumed_leader();
            let usual = self.config.attempt_timeout;
            let until = deadline.min(now + usual);
            let longer =
                self.patience.time_for(server, usual, end.since(now)).filter(|_| needs_leader);
            let response = if is_large {
                Box::pin(self.attempt_large((kind, body), end, &mut was_sent)).await
            } else if let Some(longer) = longer {
                was_sent = true;
                let end = end.min(now + longer);
                Box::pin(self.call_with_probes((kind, body), Reminder::Copy, end)).await
            } else {
                was_sent = true;
                let size = body.len();
                let mut call = self.env.start_call(server, kind, body, until);
                let reply = await_reply(&self.env, &mut call, server, end).await;
                reply.and_then(|bytes| decode_response(&bytes, size))
            };
            self.patience.note_attempt(server);
            let hint = match response {
                Some(Response::NotLeader(hint) | Response::Unknown(hint)) => {
                    self.patience.weigh_hint(hint, &self.env.tuning())
                }
                Some(Response::Busy) => self.wait_for_busy(server, now).await,
                // No response, or an invalid one.
                None | Some(Response::Malformed) => {
                    self.pass_over(server);
                    if self.env.now() >= until {
                        self.patience.note_timeout(server);
                    }
                    None
                }
                Some(response) => {
                    self.patience.note_response(self.env.now().since(now) <= usual);
                    if settings::REPEATED_REQUESTS.happens(&self.env) {
                        self.repeat_old_command(server, request);
                    }
                    self.last_answered = Some((server, now));
                    self.note_refusal(&response);
                    return Ok(response);
                }
            };
            self.last_answered = None;
            failed_servers += 1;
            if self.select_server(hint) && self.stops_at_unlisted_leader {
                return Err(Failure::Unknown);
            }
            if failed_servers % self.servers.len() == 0 {
                self.env.sleep(self.config.backoff * backoff_factor).await;
                backoff_factor = (backoff_factor * 2).min(MAX_BACKOFF_FACTOR);
            }
        }
    }

    /// Pauses after an attempt that began at this time. Returns the server, if it gets another.
    async fn wait_for_busy(&mut self, server: NodeId, began: Time) -> Option<NodeId> {
        self.env.sleep(self.config.backoff).await;
        let stays = self.patience.stays_with_busy(server, began, self.env.now());
        if !stays {
            self.pass_over(server);
        }
        stays.then_some(server)
    }

    /// Ignores hints that name this server, until each of the others could have been asked.
    fn pass_over(&mut self, server: NodeId) {
        self.patience.pass_over(server, self.servers.len() - 1);
    }

    /// Adopts a change to the shared list of servers.
    fn refresh_servers(&mut self) {
        let servers = self.shared_servers.list();
        if !Arc::ptr_eq(&servers, &self.servers) {
            let leader = self.servers[self.leader];
            self.servers = servers;
            self.leader = self.servers.iter().position(|&server| server == leader).unwrap_or(0);
        }
    }

    /// Selects the server for the next request: the leader that the last response named, or the
    /// next server in the list. Returns whether the response named a new leader outside the list.
    fn select_server(&mut self, hint: Option<NodeId>) -> bool {
        let named = hint.and_then(|hint| self.servers.iter().position(|&server| server == hint));
        self.leader = named.unwrap_or((self.leader + 1) % self.servers.len());
        let unlisted = hint.filter(|_| named.is_none());
        unlisted.is_some_and(|leader| self.unlisted_leader.replace(leader) != Some(leader))
    }
}

fn encoded<C: serde::Serialize, Q: serde::Serialize>(
    request: &Request<C, Q>,
    room: usize,
) -> Bytes {
    let mut bytes = Vec::with_capacity(room.max(64));
    labgob::encode_into(&mut bytes, request).expect("its size was checked");
    bytes.into()
}
