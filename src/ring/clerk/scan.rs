//! Lists keys in order. Their hashes spread them over all nodes, so the clerk asks every node for
//! its next objects, and merges those of equal keys.

use super::{REPLY_TIMEOUT, RingClerk};
use crate::bugs::bug;
use crate::ring::packet::{ClerkAnswer, ClerkRequest, LocalPage};
use crate::ring::version::Versioning;
use crate::ring::{Object, RingConfig, RingError, RingView};
use bytes::Bytes;
use futures::future::join_all;
use labrpc::{NodeId, Time};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A part of a scan.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RingPage {
    /// The keys that have values, in order. There may be none, although the scan continues.
    pub objects: Vec<(Bytes, Object)>,
    /// The number of deleted keys that the ring has not forgotten yet.
    pub tombstones: usize,
    /// The scan continues after this key. `None` at its end.
    pub next: Option<Bytes>,
}

impl RingClerk {
    /// Lists the next keys with a prefix. Each key is as current as after a strict read with the R
    /// of `config`, but the keys are not read at one instant.
    ///
    /// # Errors
    /// [`RingError::Unavailable`] if, until the deadline, some key has fewer than R homes that
    /// reply. Nodes of the second release do not.
    pub async fn scan(
        &self,
        config: &Arc<RingConfig>,
        prefix: Bytes,
        after: Option<Bytes>,
        deadline: Time,
    ) -> Result<RingPage, RingError> {
        if !(1..=config.n).contains(&config.quorums.r) {
            return Err(RingError::InvalidQuorum);
        }
        let (request, mut nodes) = (&ClerkRequest::Scan { prefix, after }, self.nodes.clone());
        nodes.retain(|node| self.contact(*node, |it, now| it.avoided_until <= now));
        loop {
            let ask = |node| async move {
                match self.exchange(node, request, REPLY_TIMEOUT, deadline).await? {
                    ClerkAnswer::Page(page) => Some((node, page)),
                    _ => None,
                }
            };
            let pages = join_all(nodes.into_iter().map(ask)).await;
            if let Some(page) = self.merge(config, pages.into_iter().flatten().collect()) {
                return Ok(page);
            } else if !self.pause(deadline).await {
                return Err(RingError::Unavailable);
            }
            nodes = self.nodes.clone();
        }
    }

    /// `None` unless the pages are a quorum in one view.
    fn merge(
        &self,
        config: &Arc<RingConfig>,
        mut pages: Vec<(NodeId, LocalPage)>,
    ) -> Option<RingPage> {
        let is_old = |(node, own): &&(NodeId, LocalPage)| {
            pages.iter().any(|(_, other)| other.stamps.get(node) > own.stamps.get(node))
        };
        let old = Vec::from_iter(pages.iter().filter(is_old).map(|(node, _)| *node));
        pages.retain(|(node, _)| !old.contains(node));
        let tables = pages.iter().map(|(_, page)| &page.members);
        let latest = tables
            .max_by_key(|table| table.values().map(|row| u128::from(row.version)).sum::<u128>());
        let view = RingView::new(config, latest?.clone());
        pages.retain(|(_, page)| page.members == *view.table());
        if !view.has_quorum_everywhere(&pages.iter().map(|it| it.0).collect(), config.quorums.r) {
            return None;
        }
        let unfinished = pages.iter().filter(|(_, page)| page.has_more);
        let ends = unfinished.filter_map(|(_, page)| Some(page.objects.last()?.0.clone()));
        let next = if bug!(self.env.tuning(), operations::SCAN_FOLLOWS_LONGEST_PAGE) {
            ends.max()
        } else {
            ends.min()
        };
        let mut merged = BTreeMap::<Bytes, Object>::new();
        for (key, object) in pages.into_iter().flat_map(|(_, page)| page.objects) {
            if next.as_ref().is_none_or(|last| key <= last) {
                Versioning { config, key: &key }
                    .merge(merged.entry(key.clone()).or_default(), &object);
            }
        }
        let tombstones = merged.values().filter(|object| object.is_tombstone()).count();
        let objects = merged.into_iter().filter(|(_, object)| !object.is_tombstone());
        Some(RingPage { objects: objects.collect(), tombstones, next })
    }
}
