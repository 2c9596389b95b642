//! Detects an *outdated* disk: an old copy, or a disk that was emptied.
//!
//! A node must not forget what it has promised to others, so it relies on its disk. The node itself
//! cannot notice that its disk is outdated, but its peers can. Each boot has a number, and a token
//! that no other boot has. The disk of a node contains both for the latest boots of the node
//! ([`BootHistory`]). Each peer remembers the latest boot from which it has heard ([`PeerBoots`]).
//! If the disk does not contain that boot, the disk is outdated, or two processes use the id of the
//! node. The peer then refuses the node.
//!
//! The numbers alone would not suffice: a node with an old disk reaches any number if it starts
//! often enough while its peers cannot hear it.
//!
//! This rule does not detect a copy that was made after the latest boot began, because the copy
//! contains this boot.
//!
//! Both backends use this rule: real hosts in the handshake, and simulated nodes when they start
//! and before each message.

use crate::id::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of boots whose tokens a disk keeps. If a node has started this often since a peer
/// last heard from it, the peer refuses the node, even if the disk is up to date: the peer cannot
/// distinguish this disk from an outdated one.
const MAX_TOKENS: usize = 10_000;

/// One boot of a node. The default value stands for no boot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Incarnation {
    /// The number of the boot, counted on the disk of the node.
    pub boot: u32,
    /// Unique to this boot, even if a boot from an old copy of the disk has the same number. 0 if
    /// the node has no disk, or if its disk does not contain the token.
    pub token: u64,
}

/// The boots of a node, as its disk contains them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BootHistory {
    /// The number of the latest boot; 0 if there was none.
    latest: u32,
    /// The tokens of the latest boots, oldest first; at most [`MAX_TOKENS`].
    tokens: Vec<u64>,
}

impl BootHistory {
    /// A history that contains only this boot. Pass the token 0 if the node has no disk, or if the
    /// token is unknown.
    #[cfg(feature = "net")]
    pub fn starting_with(boot: u32, token: u64) -> BootHistory {
        BootHistory { latest: boot, tokens: vec![token] }
    }

    /// Adds a boot. Returns false, and changes nothing, if there is no higher number.
    pub fn add(&mut self, token: u64) -> bool {
        let Some(next) = self.latest.checked_add(1) else { return false };
        self.latest = next;
        if self.tokens.len() >= MAX_TOKENS {
            self.tokens.remove(0);
        }
        self.tokens.push(token);
        true
    }

    /// The latest boot.
    pub(crate) fn latest(&self) -> Incarnation {
        self.find(self.latest)
    }

    /// The boot with this number. The token is 0 if the history does not contain this boot.
    pub(crate) fn find(&self, boot: u32) -> Incarnation {
        let age = self.latest.checked_sub(boot).filter(|_| boot > 0);
        let token = age.and_then(|age| self.tokens.iter().rev().nth(age as usize));
        Incarnation { boot, token: token.copied().unwrap_or_default() }
    }
}

/// What a peer says about its boots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    /// The current boot of the peer.
    pub current: Incarnation,
    /// The boot about which the node has asked, with the token that the disk of the peer contains.
    pub remembered: Incarnation,
}

/// Why a node does not accept a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// The node has heard from a boot with this number, and the disk of the peer does not contain
    /// this boot.
    Outdated(u32),
    /// Since the node asked the peer, it has heard from another boot of the peer. The node must ask
    /// about that boot.
    AskAgain,
}

/// For each peer, the latest boot from which a node has heard. A node with a disk keeps this table
/// there.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PeerBoots(pub BTreeMap<NodeId, Incarnation>);

impl PeerBoots {
    /// The latest known boot of a peer. The node asks the peer for the token of this boot.
    pub fn latest(&self, peer: NodeId) -> Incarnation {
        self.0.get(&peer).copied().unwrap_or_default()
    }

    /// Checks that the disk of a peer contains the latest boot from which the node has heard.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn check(&self, peer: NodeId, claim: Claim) -> Result<(), Refusal> {
        let (known, Claim { current, remembered }) = (self.latest(peer), claim);
        let is_later = current.boot > known.boot;
        if current == known || (is_later && remembered == known) {
            Ok(())
        } else if is_later && remembered.boot != known.boot {
            Err(Refusal::AskAgain)
        } else {
            Err(Refusal::Outdated(known.boot))
        }
    }

    /// Remembers the current boot of a peer. Returns whether this boot was unknown.
    ///
    /// # Errors
    /// [`Refusal`], if [`PeerBoots::check`] fails. Then nothing changes.
    pub fn admit(&mut self, peer: NodeId, claim: Claim) -> Result<bool, Refusal> {
        self.check(peer, claim)?;
        Ok(self.0.insert(peer, claim.current) != Some(claim.current))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    /// The history of a disk after boots with these tokens.
    fn disk(tokens: &[u64]) -> BootHistory {
        let mut history = BootHistory::default();
        assert!(tokens.iter().all(|token| history.add(*token)));
        history
    }

    /// Lets a node with this disk connect to a node that asks about the latest boot that it knows.
    fn connect(known: &mut PeerBoots, history: &BootHistory) -> Result<bool, Refusal> {
        let remembered = history.find(known.latest(PEER).boot);
        known.admit(PEER, Claim { current: history.latest(), remembered })
    }

    #[test]
    fn a_disk_that_lacks_the_latest_known_boot_is_refused() {
        let mut known = PeerBoots::default();
        assert_eq!(connect(&mut known, &disk(&[10])), Ok(true));
        assert_eq!(connect(&mut known, &disk(&[10])), Ok(false), "it connects again");
        let latest = disk(&[10, 11, 12, 13]);
        assert_eq!(connect(&mut known, &latest), Ok(true), "a node may miss boots of a peer");
        let outdated = Err(Refusal::Outdated(4));
        assert_eq!(connect(&mut known, &disk(&[10, 11, 20])), outdated, "an old copy");
        assert_eq!(connect(&mut known, &disk(&[10, 11, 12, 20])), outdated, "a second process");
        assert_eq!(connect(&mut known, &disk(&[20])), outdated, "an emptied disk");
        assert_eq!(connect(&mut known, &latest), Ok(false), "a refusal changes nothing");
        assert_eq!(known.latest(NodeId(9)), Incarnation::default());
    }

    #[test]
    fn an_old_disk_is_refused_however_often_it_was_started() {
        let mut known = PeerBoots::default();
        assert_eq!(connect(&mut known, &disk(&[10, 11])), Ok(true));
        for boots in 1..5 {
            let copy = disk(&[&[10][..], &vec![20; boots]].concat());
            let emptied = disk(&vec![30; boots]);
            for history in [copy, emptied] {
                let outcome = connect(&mut known, &history);
                assert_eq!(outcome, Err(Refusal::Outdated(2)), "{history:?}");
            }
        }
    }

    #[test]
    fn a_node_asks_again_if_it_has_heard_from_another_boot_meanwhile() {
        let mut known = PeerBoots::default();
        let (second, third) = (disk(&[10, 11]), disk(&[10, 11, 12]));
        assert_eq!(connect(&mut known, &disk(&[10])), Ok(true));
        let late = Claim { current: third.latest(), remembered: third.find(1) };
        assert_eq!(connect(&mut known, &second), Ok(true));
        assert_eq!(known.admit(PEER, late), Err(Refusal::AskAgain));
        assert_eq!(connect(&mut known, &third), Ok(true));
        assert_eq!(known.admit(PEER, late), Ok(false), "this boot is known now");
    }

    #[test]
    fn a_history_is_bounded() {
        let boots = MAX_TOKENS as u32 + 2;
        let mut history = BootHistory::default();
        assert!((1..=boots).all(|boot| history.add(boot.into())));
        assert_eq!(history.tokens.len(), MAX_TOKENS);
        for boot in [3, 4, boots] {
            assert_eq!(history.find(boot), Incarnation { boot, token: boot.into() });
        }
        for boot in [0, 1, 2, boots + 1] {
            assert_eq!(history.find(boot), Incarnation { boot, token: 0 });
        }
        let last = BootHistory { latest: u32::MAX, tokens: vec![1] };
        let mut full = last.clone();
        assert!(!full.add(2) && full == last);
    }

    #[test]
    #[cfg(feature = "net")]
    fn the_number_0_stands_for_no_boot_and_never_has_a_token() {
        assert_eq!(BootHistory::starting_with(0, 7).find(0), Incarnation::default());
    }
}
