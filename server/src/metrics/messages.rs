//! What the metrics know of the messages of a node: their kinds, and the commands and outcomes of
//! the requests that clients send over the protocol of the cluster.
//!
//! Of a message that contains keys and values, only the start is decoded, because the rest can be
//! large. The enums at the end of this file have the variants of these messages in the same order.

use crate::cluster::admin;
use bytes::Bytes;
use labrpc::Kind;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use shardlab::raft::message::kind;
use shardlab::rsm::message::{CLOCK, EXPORT, ROOM};
use shardlab::rsm::{Kinds, Request, Response};
use shardlab::shardkv;
use shardlab::shardmaster::{self, GroupId, MasterCommand, MasterQuery, MasterReply};

/// The kinds of messages that a node exchanges with other nodes and with clients.
pub(crate) fn kinds() -> Vec<Kind> {
    let raft = [
        kind::APPEND,
        kind::APPEND_REPLY,
        kind::PRE_VOTE,
        kind::PRE_VOTE_REPLY,
        kind::VOTE,
        kind::VOTE_REPLY,
        kind::INSTALL,
        kind::INSTALL_REPLY,
        kind::TIMEOUT_NOW,
        kind::READ_INDEX,
        kind::READ_INDEX_REPLY,
    ];
    let services = [shardkv::KINDS, shardmaster::KINDS].into_iter().flat_map(of_service);
    let Kinds { operate, query, .. } = shardkv::MIGRATION_KINDS;
    raft.into_iter()
        .chain(services)
        .chain([operate, query, EXPORT, ROOM, CLOCK, admin::KIND])
        .collect()
}

fn of_service(Kinds { register, operate, query }: Kinds) -> [Kind; 3] {
    [operate, query, register]
}

/// Returns the command and the outcome of a client's request. `None` if the request is not for a
/// service.
pub(super) fn describe(
    kind: Kind,
    request: &[u8],
    reply: &[u8],
) -> Option<(&'static str, &'static str)> {
    if of_service(shardkv::KINDS).contains(&kind) {
        Some((store_command(request)?, outcome(reply, of_write, of_read)?))
    } else if of_service(shardmaster::KINDS).contains(&kind) {
        Some((controller_command(request)?, outcome(reply, of_change, |()| "ok")?))
    } else {
        None
    }
}

fn store_command(request: &[u8]) -> Option<&'static str> {
    match labgob::decode_prefix::<Request<StoreCommand, StoreQuery>>(request).ok()? {
        Request::Operate {
            command: StoreCommand::Client(write) | StoreCommand::ClientOnce((_, write)),
            ..
        } => Some(match write {
            StoreWrite::Put => "put",
            StoreWrite::Append => "append",
            StoreWrite::Delete => "delete",
            StoreWrite::Cas => "cas",
            StoreWrite::Batch => "batch",
        }),
        Request::ApplyIdempotent(StoreCommand::Txn) => Some("commit_step"),
        Request::Query(query) | Request::ReplicaQuery { query, .. } => match query {
            StoreQuery::Get => Some("get"),
            StoreQuery::Scan | StoreQuery::ScanAfter | StoreQuery::List => Some("scan"),
            StoreQuery::Batch | StoreQuery::Parts => Some("read_batch"),
            StoreQuery::Changes => Some("changes"),
            StoreQuery::Status | StoreQuery::Pull => None,
        },
        _ => None,
    }
}

fn controller_command(request: &[u8]) -> Option<&'static str> {
    match labgob::decode::<Request<MasterCommand, MasterQuery>>(request).ok()? {
        Request::Register { .. } => Some("register"),
        Request::Operate { command, .. } => Some(match command {
            MasterCommand::Join { .. } => "join",
            MasterCommand::Leave { .. } => "leave",
            MasterCommand::Move { .. } => "move",
            MasterCommand::SetServers { .. } => "set_servers",
        }),
        Request::Query(_) => Some("configuration"),
        _ => None,
    }
}

fn outcome<R: DeserializeOwned, A: DeserializeOwned>(
    reply: &[u8],
    of_reply: impl Fn(R) -> &'static str,
    of_answer: impl Fn(A) -> &'static str,
) -> Option<&'static str> {
    Some(match labgob::decode_prefix::<Response<R, A>>(reply).ok()? {
        Response::Registered(_) | Response::Exported(_) | Response::Committed(_) => "ok",
        Response::Done { reply, .. } | Response::RefusedByState(reply) => of_reply(reply),
        Response::Read { answer, .. } | Response::StaleRead { answer, .. } => of_answer(answer),
        Response::NotLeader(_) => "redirected",
        Response::Busy => "unavailable",
        Response::Unknown(_) => "unknown",
        Response::Expired | Response::Stale | Response::TooLarge(_) | Response::Malformed => {
            "refused"
        }
    })
}

fn of_write(reply: StoreReply) -> &'static str {
    match reply {
        StoreReply::Done((_, written)) => match written {
            WriteReply::Written | WriteReply::Deleted(true) | WriteReply::Batch => "ok",
            WriteReply::Deleted(false) => "not_found",
            WriteReply::NotServed => "redirected",
            WriteReply::CasFailed => "condition_failed",
            WriteReply::TooLarge | WriteReply::TokenReused | WriteReply::Ticked => "refused",
        },
        StoreReply::Parts => "ok",
        StoreReply::WrongGroup => "redirected",
        StoreReply::NotReady => "unavailable",
        StoreReply::Changed | StoreReply::CrossShard => "refused",
    }
}

fn of_read(answer: StoreAnswer) -> &'static str {
    match answer {
        StoreAnswer::Found(StoreResult::Value(None)) => "not_found",
        StoreAnswer::WrongGroup | StoreAnswer::NotServed => "redirected",
        StoreAnswer::NotReady | StoreAnswer::Locked => "unavailable",
        StoreAnswer::CrossShard => "refused",
        _ => "ok",
    }
}

fn of_change(reply: MasterReply) -> &'static str {
    match reply {
        MasterReply::Configured(_) => "ok",
        MasterReply::Refused(_) => "refused",
    }
}

/// The start of a `GroupCommand`. Clients send only `Client`, `ClientOnce` and `Txn`.
#[derive(Deserialize)]
enum StoreCommand {
    Client(StoreWrite),
    AdoptConfig,
    InstallPiece,
    DeleteFrozenCopy,
    ConfirmDeletion,
    /// With the token of the command.
    ClientOnce((Bytes, StoreWrite)),
    Ticks,
    Upgrade,
    StampedTicks,
    StampedWrite,
    Txn,
}

/// The start of a `KvCommand`.
#[derive(Deserialize)]
enum StoreWrite {
    Put,
    Append,
    Delete,
    Cas,
    Batch,
}

/// The start of a [`shardkv::GroupReply`].
#[derive(Deserialize)]
enum StoreReply {
    Done((GroupId, WriteReply)),
    WrongGroup,
    NotReady,
    Changed,
    CrossShard,
    Parts,
}

/// The start of a [`shardlab::kvraft::KvReply`].
#[derive(Deserialize)]
enum WriteReply {
    Written,
    /// Whether the key existed.
    Deleted(bool),
    CasFailed,
    TooLarge,
    TokenReused,
    Batch,
    Ticked,
    NotServed,
}

/// The start of a [`shardkv::GroupQuery`].
#[derive(Deserialize)]
enum StoreQuery {
    Get,
    Scan,
    Status,
    Pull,
    ScanAfter,
    Batch,
    Changes,
    Parts,
    List,
}

/// The start of a [`shardkv::GroupAnswer`].
#[derive(Deserialize)]
enum StoreAnswer {
    Found(StoreResult),
    WrongGroup,
    NotReady,
    Status,
    Chunk,
    Gone,
    CrossShard,
    Upgraded,
    NotServed,
    Locked,
    Parts,
    Listed,
}

/// The start of a [`shardlab::kvraft::KvAnswer`].
#[derive(Deserialize)]
enum StoreResult {
    /// `None` if the key is absent.
    Value(Option<()>),
    Entries,
    Batch,
    Changes,
    Parts,
    List,
}

#[cfg(test)]
mod tests {
    use super::*;
    use labrpc::{Index, NodeId};
    use shardlab::kvraft::{Expect, KvAnswer, KvCommand, KvReply};
    use shardlab::rsm::{Consistency, SessionId};
    use shardlab::shardkv::{Executed, GroupAnswer, GroupCommand, GroupQuery, GroupReply};
    use shardlab::shardmaster::{ConfigNum, Refusal, ShardConfig};

    fn key() -> Bytes {
        "k".repeat(300).into()
    }

    /// What a client of the store requested, as `describe` sees it.
    fn described(
        request: Request<GroupCommand, GroupQuery>,
        response: Response<GroupReply, GroupAnswer>,
    ) -> Option<(&'static str, &'static str)> {
        let kind = shardkv::KINDS.for_request(&request);
        let (request, reply) =
            (labgob::encode(&request).unwrap(), labgob::encode(&response).unwrap());
        describe(kind, &request, &reply)
    }

    #[test]
    fn each_write_and_its_outcome_have_a_name() {
        let (key, value) = (key(), Bytes::from(vec![7; 100_000]));
        let old = Some(value.clone());
        let cases = [
            (
                KvCommand::Put { key: key.clone(), value: value.clone() },
                KvReply::Written { version: 1 << 40 },
                ("put", "ok"),
            ),
            (
                KvCommand::Append { key: key.clone(), value: value.clone() },
                KvReply::TooLarge(shardlab::rsm::TooLarge { size: 2, limit: 1 }),
                ("append", "refused"),
            ),
            (
                KvCommand::Delete { key: key.clone() },
                KvReply::Deleted { existed: false },
                ("delete", "not_found"),
            ),
            (
                KvCommand::Delete { key: key.clone() },
                KvReply::Deleted { existed: true },
                ("delete", "ok"),
            ),
            (
                KvCommand::Cas { key, expect: Expect::Version(3), value },
                KvReply::CasFailed { value: old, version: 4 },
                ("cas", "condition_failed"),
            ),
            (KvCommand::Batch(Vec::new()), KvReply::Batch(Vec::new()), ("batch", "ok")),
            (KvCommand::Batch(Vec::new()), KvReply::NotServed, ("batch", "redirected")),
        ];
        for (command, reply, expected) in cases {
            let reply = GroupReply::Done(Executed { group: GroupId(70_000), reply });
            let response = Response::Done { index: Index(1 << 33), reply };
            let token = "t".repeat(200).into();
            let once = GroupCommand::ClientOnce { token, command: command.clone() };
            for command in [GroupCommand::Client(command), once] {
                let request = Request::Operate { session: SessionId(1 << 20), seq: 300, command };
                assert_eq!(described(request, response.clone()), Some(expected));
            }
        }
        let (id, step) =
            (shardkv::TxnId { session: SessionId(1), seq: 2 }, shardkv::TxnStep::Forget);
        let step = shardkv::TxnCommand { id, shards: Vec::new(), step, stamp: None };
        let done = Response::Done { index: Index(3), reply: GroupReply::Parts(Vec::new()) };
        let request = Request::ApplyIdempotent(GroupCommand::Txn(step));
        assert_eq!(described(request, done), Some(("commit_step", "ok")));
    }

    #[test]
    fn each_read_and_its_outcome_have_a_name() {
        let get = || Request::Query(GroupQuery::Get { key: key() });
        let read = |answer| Response::Read { index: Index(9), answer };
        let value = |value| read(GroupAnswer::Found(KvAnswer::Value { value, version: 5 }));
        let config = ConfigNum(3);
        assert_eq!(described(get(), value(Some(key()))), Some(("get", "ok")));
        assert_eq!(described(get(), value(None)), Some(("get", "not_found")));
        let wrong = read(GroupAnswer::WrongGroup { config, shards: 16 });
        assert_eq!(described(get(), wrong), Some(("get", "redirected")));
        let not_ready = read(GroupAnswer::NotReady { config });
        assert_eq!(described(get(), not_ready), Some(("get", "unavailable")));
        let no_leader = Response::NotLeader(Some(NodeId(102)));
        assert_eq!(described(get(), no_leader), Some(("get", "redirected")));
        assert_eq!(described(get(), Response::Unknown(None)), Some(("get", "unknown")));
        let query = GroupQuery::Get { key: key() };
        let anywhere = Request::ReplicaQuery { consistency: Consistency::Stale, query };
        let answer = GroupAnswer::Found(KvAnswer::Value { value: None, version: 0 });
        let (server, index) = (NodeId(102), Index(9));
        let stale = Response::StaleRead { server, index, age_millis: 1 << 20, answer };
        assert_eq!(described(anywhere, stale), Some(("get", "not_found")));

        let (shard, prefix) = (shardmaster::ShardId(2), key());
        let scan = GroupQuery::Scan { shard, prefix: prefix.clone(), limit: 10 };
        let next = GroupQuery::ScanAfter { shard, prefix, after: key(), limit: 10 };
        for query in [scan, next] {
            let items = vec![(key(), key())];
            let entries = read(GroupAnswer::Found(KvAnswer::Entries { items, more: true }));
            assert_eq!(described(Request::Query(query), entries), Some(("scan", "ok")));
        }
        let query = shardkv::ListQuery::new(key(), None, 10);
        let list = Request::Query(GroupQuery::List { shards: [shard].into(), query });
        let page = shardkv::ListPage { shards: [shard].into(), items: Vec::new(), next: None };
        assert_eq!(described(list, read(GroupAnswer::Listed(page))), Some(("scan", "ok")));
        let batch = Request::Query(GroupQuery::Batch(Vec::new()));
        let replies = read(GroupAnswer::Found(KvAnswer::Batch(Vec::new())));
        assert_eq!(described(batch, replies), Some(("read_batch", "ok")));
        let changes = Request::Query(GroupQuery::Changes { shard, prefix: key(), after: 1 });
        let page = KvAnswer::Changes(kvapi::ChangePage::Compacted { oldest: 2 });
        assert_eq!(described(changes, read(GroupAnswer::Found(page))), Some(("changes", "ok")));
        let gone = read(GroupAnswer::Gone);
        assert_eq!(described(Request::Query(GroupQuery::Status), gone), None);
    }

    #[test]
    fn each_request_to_the_controller_has_a_name() {
        let described = |request: Request<MasterCommand, MasterQuery>, response| {
            let kind = shardmaster::KINDS.for_request(&request);
            let response: Response<MasterReply, ShardConfig> = response;
            let reply = labgob::encode(&response).unwrap();
            describe(kind, &labgob::encode(&request).unwrap(), &reply)
        };
        let operate = |command| Request::Operate { session: SessionId(5), seq: 1, command };
        let done = |reply| Response::Done { index: Index(7), reply };
        let (group, shard) = (GroupId(1), shardmaster::ShardId(2));
        let configured = || done(MasterReply::Configured(ConfigNum(1)));
        let join = operate(MasterCommand::Join { groups: [(group, vec![NodeId(1)])].into() });
        assert_eq!(described(join, configured()), Some(("join", "ok")));
        let leave = operate(MasterCommand::Leave { groups: [group].into() });
        let refused = done(MasterReply::Refused(Refusal::UnknownGroup(group)));
        assert_eq!(described(leave, refused), Some(("leave", "refused")));
        let move_shard = operate(MasterCommand::Move { shard, to: group });
        assert_eq!(described(move_shard, Response::Busy), Some(("move", "unavailable")));
        let servers = operate(MasterCommand::SetServers { group, servers: vec![NodeId(1)] });
        assert_eq!(described(servers, configured()), Some(("set_servers", "ok")));
        let registered = Response::Registered(SessionId(8));
        let register = Request::Register { nonce: 1 };
        assert_eq!(described(register, registered), Some(("register", "ok")));
        let latest = Response::Read { index: Index(7), answer: ShardConfig::first(16) };
        let query = Request::Query(MasterQuery(None));
        assert_eq!(described(query, latest), Some(("configuration", "ok")));
    }

    #[test]
    fn requests_about_the_node_itself_and_damaged_ones_are_not_described() {
        assert_eq!(describe(admin::KIND, &[1], &[1]), None);
        assert_eq!(describe(shardkv::KINDS.query, &[], &[0]), None);
        assert_eq!(describe(shardkv::KINDS.operate, &[200, 1], &[0]), None);
    }
}
