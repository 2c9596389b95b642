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
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type NodePages = Vec<(NodeId, LocalPage)>;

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

/// Which copies of a write a scan must meet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScanReach {
    /// Those on R homes.
    Homes,
    /// Also one of any W members, because a sloppy write can be on fallbacks alone.
    Fallbacks,
    /// Also a hint that reaches its homes after their replies, and is forgotten before the reply of
    /// its fallback. So the scan reads each page twice.
    MovingHints,
}

impl RingClerk {
    /// Lists the next keys with a prefix. Each key is as current as after a strict read with the R
    /// of `config`, but the keys are not read at one instant.
    ///
    /// # Errors
    /// [`RingError::Unavailable`] if, until the deadline, some key has fewer than R homes that
    /// reply.
    pub async fn scan(
        &self,
        config: &Arc<RingConfig>,
        prefix: Bytes,
        after: Option<Bytes>,
        deadline: Time,
    ) -> Result<RingPage, RingError> {
        self.scan_with(config, ScanReach::Homes, (prefix, after), deadline).await
    }

    pub(crate) async fn scan_with(
        &self,
        config: &Arc<RingConfig>,
        reach: ScanReach,
        (prefix, after): (Bytes, Option<Bytes>),
        deadline: Time,
    ) -> Result<RingPage, RingError> {
        if !(1..=config.n).contains(&config.quorums.r) {
            return Err(RingError::InvalidQuorum);
        }
        let request = &ClerkRequest::Scan { prefix, after };
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| self.contact(*node, |it, now| it.avoided_until <= now));
        let ask = |node| async move {
            match self.exchange(node, request, REPLY_TIMEOUT, deadline).await? {
                ClerkAnswer::Page(page) => Some((node, page)),
                _ => None,
            }
        };
        let read = |nodes: Vec<NodeId>| async move {
            let pages = join_all(nodes.into_iter().map(ask)).await;
            quorum_among(config, reach, pages.into_iter().flatten().collect())
        };
        loop {
            let mut pages = read(nodes).await;
            if let Some(first) = pages.take_if(|_| reach == ScanReach::MovingHints) {
                let second = read(first.iter().map(|(node, _)| *node).collect()).await;
                pages = second.map(|second| first.into_iter().chain(second).collect());
            }
            if let Some(pages) = pages {
                return Ok(self.merge(config, pages));
            } else if !self.pause(deadline).await {
                return Err(RingError::Unavailable);
            }
            nodes = self.nodes.clone();
        }
    }

    fn merge(&self, config: &Arc<RingConfig>, pages: NodePages) -> RingPage {
        let unfinished = pages.iter().filter(|(_, page)| page.has_more);
        let ends = unfinished.filter_map(|(_, page)| Some(page.objects.last()?.0.clone()));
        let next = if bug!(in self.env.tuning(), ScanFollowsLongestPage) {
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
        RingPage { objects: objects.collect(), tombstones, next }
    }
}

/// The current pages of the latest view. `None` unless they are enough.
fn quorum_among(
    config: &Arc<RingConfig>,
    reach: ScanReach,
    mut pages: NodePages,
) -> Option<NodePages> {
    let is_old = |(node, own): &&(NodeId, LocalPage)| {
        pages.iter().any(|(_, other)| other.stamps.get(node) > own.stamps.get(node))
    };
    let old = Vec::from_iter(pages.iter().filter(is_old).map(|(node, _)| *node));
    pages.retain(|(node, _)| !old.contains(node));
    let tables = pages.iter().map(|(_, page)| &page.members);
    let latest =
        tables.max_by_key(|table| table.values().map(|row| u128::from(row.version)).sum::<u128>());
    let view = RingView::new(config, latest?.clone());
    pages.retain(|(_, page)| page.members == *view.table());
    let nodes = BTreeSet::from_iter(pages.iter().map(|(node, _)| *node));
    let silent = view.members().filter(|member| !nodes.contains(member)).count();
    let meets_fallbacks = reach == ScanReach::Homes || silent < config.quorums.w;
    (meets_fallbacks && view.has_quorum_everywhere(&nodes, config.quorums.r)).then_some(pages)
}
