//! A minimal service that uses every hook of [`StateMachine`]: it adds numbers.

use labrpc::Index;
use serde::{Deserialize, Serialize};
use shardlab::rsm::{
    ApplyOutcome, CommandInfo, Malformed, OwnSessions, Request, Response, SessionId, StateMachine,
    TooLarge,
};

/// The largest number that a command may add.
pub const LIMIT: u64 = 100;
/// No client may add this number.
pub const INTERNAL: u64 = 97;
/// A service with its own sessions refuses the commands of this session.
pub const REFUSED_SESSION: SessionId = SessionId(70);
/// A service with its own sessions has already executed the commands of this session.
pub const FINISHED_SESSION: SessionId = SessionId(71);

pub type SumRequest = Request<u64, SumQuery>;
pub type SumResponse = Response<u64, Option<u64>>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum SumQuery {
    Total,
    /// The answer is always [`LIMIT`].
    Limit,
}

#[derive(Debug)]
pub struct Sum<const OWN_SESSIONS: bool>(u64);

impl<const OWN_SESSIONS: bool> StateMachine for Sum<OWN_SESSIONS> {
    const TAG: u8 = b'+';

    type Settings = ();
    type Command = u64;
    type Reply = u64;
    type Query = SumQuery;
    type Answer = Option<u64>;

    fn new((): &()) -> Self {
        Sum(0)
    }

    fn apply(&mut self, _: Index, number: &u64) -> u64 {
        self.0 += number;
        self.0
    }

    fn query(&self, query: &SumQuery) -> Option<u64> {
        match query {
            SumQuery::Total => Some(self.0),
            SumQuery::Limit => Some(LIMIT),
        }
    }

    fn is_immutable(&self, query: &SumQuery) -> bool {
        matches!(query, SumQuery::Limit)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().into()
    }

    fn restore((): &(), bytes: &[u8]) -> Result<Self, Malformed> {
        bytes.try_into().map(|bytes| Sum(u64::from_le_bytes(bytes))).map_err(|_| Malformed)
    }

    fn digest(&self) -> u64 {
        self.0
    }

    fn admit(&number: &u64) -> Result<CommandInfo, TooLarge> {
        if number > LIMIT {
            return Err(TooLarge { size: number, limit: LIMIT });
        }
        Ok(CommandInfo {
            is_idempotent: number == 0,
            is_internal: number == INTERNAL,
            ..CommandInfo::default()
        })
    }

    fn sessions(&mut self) -> Option<&mut dyn OwnSessions<Self>> {
        OWN_SESSIONS.then_some(self)
    }
}

impl<const OWN_SESSIONS: bool> OwnSessions<Self> for Sum<OWN_SESSIONS> {
    fn apply_once(
        &mut self,
        index: Index,
        _: SessionId,
        _: u64,
        number: &u64,
    ) -> ApplyOutcome<u64> {
        ApplyOutcome::Executed(index, self.apply(index, number))
    }

    fn cached_reply(&self, id: SessionId, _: u64, _: &u64, _: bool) -> Option<ApplyOutcome<u64>> {
        match id {
            REFUSED_SESSION => Some(ApplyOutcome::Refused(self.0)),
            FINISHED_SESSION => Some(ApplyOutcome::Repeated(Index(9), self.0)),
            _ => None,
        }
    }
}
