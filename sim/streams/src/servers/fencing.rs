//! The checker of a lock's fencing tokens.

use std::collections::BTreeMap;

/// What the clients know of one lock.
#[derive(Default)]
pub(super) struct FencedLock {
    /// By token.
    grants: BTreeMap<u64, Grant>,
    /// The client that has got the lock, and has not begun to release it.
    pub(super) holder: Option<u32>,
}

struct Grant {
    client: u32,
    is_released: bool,
}

impl FencedLock {
    /// The highest token so far.
    pub(super) fn latest(&self) -> Option<u64> {
        self.grants.keys().next_back().copied()
    }

    /// `earlier` was the [latest](Self::latest) token when the client asked for the lock.
    pub(super) fn grant(
        &mut self,
        client: u32,
        token: u64,
        earlier: Option<u64>,
    ) -> Result<(), String> {
        if let Some(higher) = earlier.filter(|it| *it > token) {
            let other = self.grants[&higher].client;
            return Err(format!(
                "C{client} got token {token} after C{other} had got token {higher}"
            ));
        }
        match self.grants.insert(token, Grant { client, is_released: false }) {
            // A client whose release has failed may still have the lock.
            Some(old) if old.client != client || old.is_released => {
                Err(format!("C{client} got token {token}, which C{} had got before", old.client))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn release(&mut self, token: u64) {
        self.grants.entry(token).and_modify(|it| it.is_released = true);
    }
}

#[test]
fn a_token_is_new_and_higher_unless_calls_overlap_or_a_release_has_failed() {
    let after_token_5 = |is_released: bool, client, token, earlier| {
        let mut lock = FencedLock::default();
        lock.grant(1, 5, None).unwrap();
        is_released.then(|| lock.release(5));
        lock.grant(client, token, earlier).err().unwrap_or_default()
    };
    assert_eq!(after_token_5(true, 2, 6, Some(5)), "");
    assert_eq!(after_token_5(true, 2, 4, None), "");
    assert_eq!(after_token_5(false, 1, 5, Some(5)), "");
    assert_eq!(after_token_5(true, 2, 4, Some(5)), "C2 got token 4 after C1 had got token 5");
    assert_eq!(after_token_5(false, 2, 5, None), "C2 got token 5, which C1 had got before");
    assert_eq!(after_token_5(true, 1, 5, Some(5)), "C1 got token 5, which C1 had got before");
}
