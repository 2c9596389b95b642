//! How a hello tells a node of release 6f36aba7 from a later one.
//!
//! Both speak the same protocol, whose hello has no spare field. So a later node marks its nonce,
//! as TLS 1.3 does (RFC 8446, 4.1.3).

/// A byte follows, which is 1 if the fence is closed. The other 23 bytes stay random.
const MARK: [u8; 8] = *b"release3";

pub(crate) fn marked(mut nonce: [u8; 32], is_fence_closed: bool) -> [u8; 32] {
    nonce[..MARK.len()].copy_from_slice(&MARK);
    nonce[MARK.len()] = is_fence_closed.into();
    nonce
}

/// `None` if the nonce has no mark.
pub(crate) fn is_fence_closed(nonce: &[u8]) -> Option<bool> {
    Some(nonce.strip_prefix(&MARK)?.starts_with(&[1]))
}
