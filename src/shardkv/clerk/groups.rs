//! Sends one request to each of several groups at the same time.

use super::{Clerk, GroupRequest, GroupResponse, Target, is_not_served, overtime_end};
use crate::kvraft::KvCommand;
use crate::rsm::{self, Failure, Request, Response};
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use crate::shardkv::server_config::KINDS;
use crate::shardmaster::{GroupId, ShardId, shard_of};
use futures::future::join_all;
use kvapi::Txn;
use labrpc::{NodeId, Time};
use std::collections::BTreeMap;

/// What a clerk knows about a group.
pub(super) struct GroupLink {
    /// The servers that `clerk` was created for.
    pub servers: Vec<NodeId>,
    pub clerk: rsm::ServiceClerk<ShardKv>,
    /// True once the group has confirmed [`GroupCommand::Upgrade`].
    pub is_upgraded: bool,
}

impl GroupLink {
    /// Like [`rsm::ServiceClerk::request_with_overtime`]. A request that servers of the previous
    /// release would not understand is refused here, unless the group is upgraded.
    pub(crate) async fn request(
        &mut self,
        request: &GroupRequest,
        shard_count: u32,
        until: Time,
        end: Time,
    ) -> Result<GroupResponse, Failure> {
        if !self.is_upgraded && needs_upgrade(request, shard_count) {
            let probe =
                Box::pin(self.clerk.request(Request::Query(GroupQuery::IS_UPGRADED), until));
            match probe.await {
                Ok(Response::Read { answer: GroupAnswer::Upgraded, .. }) => self.is_upgraded = true,
                Ok(Response::Read { answer: GroupAnswer::Gone, .. }) => {
                    return Ok(Response::RefusedByState(GroupReply::CrossShard));
                }
                _ => return Err(Failure::Unavailable),
            }
        }
        self.clerk.request_with_overtime(request, until, end).await
    }
}

fn needs_upgrade(request: &GroupRequest, shard_count: u32) -> bool {
    match request {
        Request::ApplyIdempotent(GroupCommand::Txn(_))
        | Request::Query(GroupQuery::Parts(_) | GroupQuery::List { .. }) => true,
        Request::Operate { command: GroupCommand::Client(KvCommand::Batch(batch)), .. }
        | Request::Query(GroupQuery::Batch(batch)) => {
            let mut shards = batch.iter().flat_map(Txn::keys).map(|key| shard_of(key, shard_count));
            shards.next().is_some_and(|first| shards.any(|shard| shard != first))
        }
        _ => false,
    }
}

impl Clerk {
    /// These shards by their presumed owners, if any.
    pub(in crate::shardkv) fn by_owner(
        &self,
        shards: &[ShardId],
    ) -> BTreeMap<Option<GroupId>, Vec<ShardId>> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for shard in shards {
            groups
                .entry(self.config.as_ref().and_then(|it| it.owner(*shard)))
                .or_default()
                .push(*shard);
        }
        groups
    }

    /// Sends requests until each shard has had an answer, or until the deadline. `request` is for
    /// some of the shards, and a group must refuse it unless it serves the first one. `on_response`
    /// removes the shards that a response settles from the open ones.
    ///
    /// # Errors
    /// [`Failure::CrossShard`] if a group is not upgraded, or [`Failure::ShardCountMismatch`].
    pub(in crate::shardkv) async fn visit(
        &mut self,
        shards: &[ShardId],
        request: &impl Fn(&[ShardId]) -> GroupRequest,
        deadline: Time,
        mut on_response: impl FnMut(GroupId, GroupResponse, &mut Vec<ShardId>),
    ) -> Result<(), Failure> {
        let mut open = shards.to_vec();
        if !self.config_is_doubtful {
            let groups = self.by_owner(shards);
            for (group, response) in self.ask_groups(&groups, request, deadline).await {
                if response == Response::RefusedByState(GroupReply::CrossShard) {
                    return Err(Failure::CrossShard);
                } else if !is_not_served(&response) {
                    on_response(group, response, &mut open);
                }
            }
        }
        // The other shards are moving, or their groups are in trouble.
        while let Some(&first) = open.first() {
            match self.request(Target::Shard(first), &request(&open), deadline).await {
                Ok((group, response)) => on_response(group, response, &mut open),
                Err(Failure::Unknown | Failure::Unavailable) => break,
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    /// Tries each server of these groups at most once. Returns the responses that have arrived.
    pub(in crate::shardkv) async fn ask_groups(
        &mut self,
        groups: &BTreeMap<Option<GroupId>, Vec<ShardId>>,
        request: &impl Fn(&[ShardId]) -> GroupRequest,
        deadline: Time,
    ) -> Vec<(GroupId, GroupResponse)> {
        self.older = None;
        // This creates the missing links.
        groups.values().for_each(|shards| _ = self.route(&Target::Shard(shards[0])));
        let shard_count = self.config.as_ref().map_or(1, |config| config.shards.len() as u32);
        let now = self.env.now();
        let policy = self.retry_policy;
        let asking = self.groups.iter_mut().filter_map(|(group, link)| {
            let request = request(groups.get(&Some(*group))?);
            let round = policy.attempt_timeout * link.servers.len() as u32 + policy.backoff;
            let until = deadline.min(now + round);
            Some(async move {
                let end = overtime_end(&request, deadline);
                Some((*group, link.request(&request, shard_count, until, end).await.ok()?))
            })
        });
        join_all(Vec::from_iter(asking)).await.into_iter().flatten().collect()
    }

    /// Sends a request to the presumed leader of a shard once, and ignores the response.
    pub(in crate::shardkv) fn notify(&mut self, shard: ShardId, request: &GroupRequest) {
        let deadline = self.env.now() + self.retry_policy.attempt_timeout;
        let Some((_, link)) = self.route(&Target::Shard(shard)) else { return };
        let leader = link.clerk.presumed_leader();
        let body = labgob::encode(request).expect("the request is small");
        let env = self.env.clone();
        let kind = KINDS.for_request(request);
        self.env.spawn(async move { _ = env.call(leader, kind, body, deadline).await });
    }

    /// Waits before another try.
    pub(in crate::shardkv) async fn pause(&self, deadline: Time) {
        self.env.sleep_until(deadline.min(self.env.now() + self.retry_policy.backoff)).await;
    }
}
