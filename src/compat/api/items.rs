//! Old names of items. Each module here has the names that the public module of the same name
//! re-exports; `a_b` stands for `a::b`.

pub mod kvraft {

    #[deprecated(note = "use `KvAnswer`")]
    pub use crate::kvraft::KvAnswer as Answer;
    #[deprecated(note = "use `KvCommand`")]
    pub use crate::kvraft::KvCommand as Command;
    #[deprecated(note = "use `KvConfig`")]
    pub type Config = crate::kvraft::KvConfig;
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Patience = crate::kvraft::RetryPolicy;
    #[deprecated(note = "use `KvQuery`")]
    pub use crate::kvraft::KvQuery as Query;
    #[deprecated(note = "use `KvReply`")]
    pub use crate::kvraft::KvReply as Reply;
}

pub mod raft {

    #[deprecated(note = "use `ReplyFuture`")]
    pub use crate::raft::ReplyFuture as Asked;
    #[deprecated(note = "use `CatchUpRound`")]
    pub type CatchingUp = crate::raft::CatchUpRound;
    #[deprecated(note = "use `ChangeError`")]
    pub use crate::raft::ChangeError as ChangeRefused;
    #[deprecated(note = "use `MembershipChange`")]
    pub use crate::raft::MembershipChange as Change;
    #[deprecated(note = "use `SnapshotSource`")]
    pub use crate::raft::SnapshotSource as Content;
    #[deprecated(note = "use `DriverOptions`")]
    pub type Options = crate::raft::DriverOptions;
    #[deprecated(note = "use `ReceivedChunk`")]
    pub type Piece = crate::raft::ReceivedChunk;
    #[deprecated(note = "use `BootError`")]
    pub use crate::raft::BootError as StartError;
    #[deprecated(note = "use `ProposeError`")]
    pub use crate::raft::ProposeError as Unavailable;
}

pub mod raft_message {

    #[deprecated(note = "use `AppendEntries`")]
    pub type Append = crate::raft::message::AppendEntries;
    #[deprecated(note = "use `AppendEntriesReply`")]
    pub type AppendReply = crate::raft::message::AppendEntriesReply;
    #[deprecated(note = "use `InstallSnapshot`")]
    pub type Install = crate::raft::message::InstallSnapshot;
    #[deprecated(note = "use `InstallSnapshotReply`")]
    pub type InstallReply = crate::raft::message::InstallSnapshotReply;
    #[deprecated(note = "use `AppendOutcome`")]
    pub use crate::raft::message::AppendOutcome as Outcome;
    #[deprecated(note = "use `RequestVoteReply`")]
    pub type VoteReply = crate::raft::message::RequestVoteReply;
}

pub mod raft_storage {

    #[deprecated(note = "use `LogGap`")]
    pub type Hole = crate::raft::storage::LogGap;
}

pub mod rsm {

    #[deprecated(note = "use `ServiceClerk`")]
    pub use crate::rsm::ServiceClerk as Clerk;
    #[deprecated(note = "use `ServiceConfig`")]
    pub type Config = crate::rsm::ServiceConfig;
    #[deprecated(note = "use `ApplyOutcome`")]
    pub use crate::rsm::ApplyOutcome as Outcome;
    #[deprecated(note = "use `Reconciler`")]
    pub use crate::rsm::Reconciler as Errands;
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Patience = crate::rsm::RetryPolicy;
    #[deprecated(note = "use `DedupResult`")]
    pub use crate::rsm::DedupResult as Verdict;
    #[deprecated(note = "use `SharedServers`")]
    pub use crate::rsm::SharedServers as Servers;

    #[deprecated(note = "use `snapshot_codec`")]
    pub use super::rsm_chunks as chunks;
    #[deprecated(note = "use `reconciler`")]
    pub use super::rsm_errands as errands;
}

pub mod rsm_chunks {
    use crate::engine::Malformed;
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    #[deprecated(note = "use `shardlab::rsm::snapshot_codec::put`")]
    pub fn put(bytes: &mut Vec<u8>, value: &impl Serialize) {
        crate::rsm::snapshot_codec::put(bytes, value);
    }

    #[deprecated(note = "use `shardlab::rsm::snapshot_codec::put_bytes`")]
    pub fn put_bytes(bytes: &mut Vec<u8>, content: &[u8]) {
        crate::rsm::snapshot_codec::put_bytes(bytes, content);
    }

    #[deprecated(note = "use `shardlab::rsm::snapshot_codec::take`")]
    pub fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, Malformed> {
        crate::rsm::snapshot_codec::take(bytes)
    }

    #[deprecated(note = "use `shardlab::rsm::snapshot_codec::take_bytes`")]
    pub fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
        crate::rsm::snapshot_codec::take_bytes(bytes)
    }
}

pub mod rsm_clerk {

    #[deprecated(note = "use `ServiceClerk`")]
    pub use crate::rsm::clerk::ServiceClerk as Clerk;
    #[deprecated(note = "use `MAX_BACKOFF_FACTOR`")]
    pub const MOST_PAUSES: u32 = crate::rsm::clerk::MAX_BACKOFF_FACTOR;
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Patience = crate::rsm::clerk::RetryPolicy;
}

pub mod rsm_digest {

    #[deprecated(note = "use `AppendableDigest`")]
    pub use crate::rsm::digest::AppendableDigest as Growing;
}

pub mod rsm_errands {
    use std::time::Duration;

    #[deprecated(note = "use `shardlab::rsm::Reconciler`")]
    pub use crate::rsm::Reconciler as Errands;
    #[deprecated(note = "use `shardlab::rsm::reconciler::ERROR_BACKOFF`")]
    pub const REST: Duration = crate::rsm::reconciler::ERROR_BACKOFF;
}

#[cfg(feature = "sim")]
pub mod rsm_lab {
    use crate::rsm::{Failure, RetryPolicy};
    use sim_model::system::Knobs;
    use sim_model::system::kv::CallError;

    #[deprecated(note = "use `LabService`")]
    pub use crate::rsm::lab::LabService as Service;
    #[deprecated(note = "use `SimAdapter`")]
    pub use crate::rsm::lab::SimAdapter as Lab;

    #[deprecated(note = "use `to_call_error`")]
    pub fn lost(failure: Failure) -> CallError {
        crate::rsm::lab::to_call_error(failure)
    }

    #[deprecated(note = "use `retry_policy`")]
    pub fn patience(knobs: &Knobs) -> RetryPolicy {
        crate::rsm::lab::retry_policy(knobs)
    }
}

pub mod rsm_servers {

    #[deprecated(note = "use `SharedServers`")]
    pub use crate::rsm::servers::SharedServers as Servers;
}

pub mod shardkv {

    #[deprecated(note = "use `GroupAnswer`")]
    pub use crate::shardkv::GroupAnswer as Answer;
    #[deprecated(note = "use `GroupCommand`")]
    pub use crate::shardkv::GroupCommand as Command;
    #[deprecated(note = "use `GroupConfig`")]
    pub type Config = crate::shardkv::GroupConfig;
    #[deprecated(note = "use `Executed`")]
    pub type Done = crate::shardkv::Executed;
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Patience = crate::shardkv::RetryPolicy;
    #[deprecated(note = "use `LogPosition`")]
    pub type Place = crate::shardkv::LogPosition;
    #[deprecated(note = "use `GroupQuery`")]
    pub use crate::shardkv::GroupQuery as Query;
    #[deprecated(note = "use `GroupReply`")]
    pub use crate::shardkv::GroupReply as Reply;
    #[deprecated(note = "use `GroupSettings`")]
    pub type Settings = crate::shardkv::GroupSettings;
    #[deprecated(note = "use `ShardSource`")]
    pub type Source = crate::shardkv::ShardSource;
    #[deprecated(note = "use `GroupStatus`")]
    pub type Status = crate::shardkv::GroupStatus;
}

pub mod shardmaster {

    #[deprecated(note = "use `MasterClerk`")]
    pub use crate::shardmaster::MasterClerk as Clerk;
    #[deprecated(note = "use `MasterCommand`")]
    pub use crate::shardmaster::MasterCommand as Command;
    #[deprecated(note = "use `MasterConfig`")]
    pub type Config = crate::shardmaster::MasterConfig;
    #[deprecated(note = "use `RetryPolicy`")]
    pub type Patience = crate::shardmaster::RetryPolicy;
    #[deprecated(note = "use `MasterQuery`")]
    pub use crate::shardmaster::MasterQuery as Query;
    #[deprecated(note = "use `MasterReply`")]
    pub use crate::shardmaster::MasterReply as Reply;
    #[deprecated(note = "use `MasterSettings`")]
    pub type Settings = crate::shardmaster::MasterSettings;
}
