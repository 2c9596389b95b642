//! Scans, backups and restores. The caller prints or stores the objects.
//!
//! A backup is a scan of all keys. It keeps their siblings and version vectors, so a restore is a
//! merge: it can be repeated, and replaces no later write.

use super::{RingAccess, refuse};
use crate::procedure::ProcedureError;
use crate::ring::{Object, RingError};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};

/// The keys that a restore writes at once.
const CONCURRENCY: usize = 64;

/// The keys that a scan lists.
pub struct ScanRange {
    pub prefix: Bytes,
    pub after: Option<Bytes>,
    pub limit: usize,
}

/// Passes the keys with values to `visit`, in order. Returns whether the limit has left some out.
///
/// # Errors
/// That of `visit`, or [`RingError::Unavailable`] if too few nodes reply.
pub async fn scan<E: From<RingError>>(
    ring: &RingAccess,
    ScanRange { prefix, after, limit }: ScanRange,
    mut visit: impl FnMut(Vec<(Bytes, Object)>) -> Result<(), E>,
) -> Result<bool, E> {
    let mut left = limit;
    let mut more = false;
    let mut next = Some(after);
    while !more && let Some(after) = next {
        let mut page = ring.page(prefix.clone(), after).await?;
        more = page.objects.len() > left;
        page.objects.truncate(left);
        left -= page.objects.len();
        visit(page.objects)?;
        next = page.next.map(Some);
    }
    Ok(more)
}

/// Passes all keys to `save`. `ring` comes from [`RingAccess::for_backup`].
///
/// # Errors
/// As for [`scan`].
pub async fn back_up<E: From<RingError>>(
    ring: &RingAccess,
    save: impl FnMut(Vec<(Bytes, Object)>) -> Result<(), E>,
) -> Result<(), E> {
    let all = ScanRange { prefix: Bytes::new(), after: None, limit: usize::MAX };
    scan(&ring.clone().skipping_absent_hints().await, all, save).await.map(drop)
}

/// Checks that a ring may take a backup. Returns whether it has keys or tombstones. An error calls
/// the ring by this `name`.
///
/// # Errors
/// [`ProcedureError::Refused`] if it has some, unless `force` is set.
pub async fn prepare_restore(
    ring: &RingAccess,
    name: &str,
    force: bool,
) -> Result<bool, ProcedureError> {
    let first = match ring.page(Bytes::new(), None).await {
        Err(RingError::Unavailable) => {
            return refuse(format!("too few nodes of {name} reply: start or upgrade them"));
        }
        first => first?,
    };
    let has_keys = first.objects.len() + first.tombstones > 0;
    if has_keys && !force {
        return refuse(format!(
            "{name} already has keys or tombstones: restore to an empty ring, or merge with --force"
        ));
    }
    Ok(has_keys)
}

/// Merges the parts of a backup into a ring, until `next_part` returns `None`.
///
/// # Errors
/// That of `next_part`, or [`RingError`]. The ring may have a part of the keys.
pub async fn restore<E: From<RingError>>(
    ring: &RingAccess,
    mut next_part: impl FnMut() -> Result<Option<Vec<(Bytes, Object)>>, E>,
) -> Result<(), E> {
    loop {
        let Some(objects) = next_part()? else { return Ok(()) };
        let merges = Vec::from_iter(objects.into_iter().map(|(key, it)| merge(ring, key, it)));
        futures::stream::iter(merges).buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
    }
}

async fn merge(ring: &RingAccess, key: Bytes, object: Object) -> Result<(), RingError> {
    let mut clerk = ring.clerk().with_overtime();
    let deadline = ring.deadline();
    loop {
        match clerk.restore(key.clone(), object.clone(), deadline).await {
            Err(RingError::Unknown) if ring.env.now() < deadline => {}
            result => return result,
        }
    }
}
