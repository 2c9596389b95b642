//! Writes with a condition.
//!
//! A program may pass the number in an `ETag` of HTTP wherever a version is expected. The two
//! ranges of numbers do not overlap.

use super::{Client, ClientError, Consistency, Incarnation, ReadResult};
use bytes::Bytes;
use kvapi::{OpKind, OpStatus, Precondition, Txn, TxnOp, TxnReply};
use shardlab::kvraft::{Expect, KvCommand, KvReply};
use shardlab::rsm::Failure;
use std::ops::Range;

/// The numbers that are entity tags. No version gets so large.
pub(crate) const ENTITY_TAGS: Range<u64> = Incarnation::LIMIT..Incarnation::LIMIT << 2;

/// The tag of the value that was written at this revision.
pub(crate) fn entity_tag(incarnation: Incarnation, value_revision: u64) -> u64 {
    incarnation.unique(value_revision).wrapping_add(ENTITY_TAGS.start)
}

/// The result of a compare-and-set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CasResult {
    /// The key met the condition, and now has the new value.
    Written { version: u64 },
    /// The key did not meet the condition. It keeps this value and version. An absent key has
    /// version 0.
    Mismatch { value: Option<Bytes>, version: u64 },
}

impl Client {
    /// Like [`Client::read_with`], but also returns the number in the key's `ETag`. In contrast to
    /// a version, it never comes back after a delete.
    ///
    /// # Errors
    /// As for [`Client::read_with`].
    pub async fn read_with_tag(
        &self,
        key: Bytes,
        consistency: Consistency,
    ) -> Result<(ReadResult, u64), ClientError> {
        let incarnation = self.incarnation().await?;
        let (found, revision) = self.read_with_revision(key, consistency).await?;
        Ok((found, entity_tag(incarnation, revision)))
    }

    /// Sets the value of a key if the key meets the condition (compare-and-set). In place of a
    /// version, the condition may have the number in an `ETag` of HTTP.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn cas(
        &self,
        key: impl Into<Bytes>,
        expect: Expect,
        value: impl Into<Bytes>,
    ) -> Result<CasResult, ClientError> {
        let (key, value) = (key.into(), value.into());
        if let Expect::Version(tag) = expect
            && ENTITY_TAGS.contains(&tag)
        {
            return self.cas_with_entity_tag(key, tag, value).await;
        }
        match self.write(KvCommand::Cas { key, expect, value }).await? {
            KvReply::Written { version } => Ok(CasResult::Written { version }),
            KvReply::CasFailed { value, version } => Ok(CasResult::Mismatch { value, version }),
            _ => Err(Failure::Unknown.into()),
        }
    }

    /// Sets the value of a key if the key exists. Returns the new version, or `None` if the key is
    /// absent.
    ///
    /// # Errors
    /// [`ClientError::Write`], [`ClientError::NoOwner`] or [`ClientError::TooLarge`].
    pub async fn update(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Option<u64>, ClientError> {
        match self.cas(key, Expect::Present, value).await? {
            CasResult::Written { version } => Ok(Some(version)),
            CasResult::Mismatch { .. } => Ok(None),
        }
    }

    /// Replaces each entity tag in the conditions with the revision that it stands for.
    pub(super) async fn resolve_entity_tags(&self, txn: &mut Txn) -> Result<(), ClientError> {
        for op in &mut txn.ops {
            if let Precondition::Version(tag) = op.condition
                && ENTITY_TAGS.contains(&tag)
            {
                let revision = self.incarnation().await?.revision(tag - ENTITY_TAGS.start);
                op.condition = Precondition::ValueRevision(revision);
            }
        }
        Ok(())
    }

    /// [`Client::cas`] with an entity tag.
    async fn cas_with_entity_tag(
        &self,
        key: Bytes,
        tag: u64,
        value: Bytes,
    ) -> Result<CasResult, ClientError> {
        let write = TxnOp::new(key.clone(), OpKind::set(value)).only_if(Precondition::Version(tag));
        let txn = Txn { guards: Vec::new(), ops: vec![write, TxnOp::get(key)] };
        let TxnReply::Committed(results) = self.transact(txn).await? else {
            return Err(Failure::Unknown.into());
        };
        let [written, read] = &results[..] else { return Err(Failure::Unknown.into()) };
        let version = read.before.map_or(0, |key| key.version);
        match written.status {
            OpStatus::Done => Ok(CasResult::Written { version }),
            OpStatus::ConditionFailed => {
                Ok(CasResult::Mismatch { value: read.value.clone(), version })
            }
            _ => Err(Failure::Unknown.into()),
        }
    }
}
