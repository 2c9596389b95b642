//! Properties of the handshake with a peer that sends arbitrary bytes.
//!
//! * If an acceptor or a dialler accepts a peer as a node, the peer has sent exactly what this node
//!   would send, including the proof of the shared secret. Only two fields can differ: the
//!   question, which depends on the boots from which the peer has heard, and the byte after the
//!   mark of the nonce.
//! * Each end sends at most a hello, a verdict, an answer and a proof, and allocates at most
//!   [`BOUND`] bytes.

use super::gauge::peak_memory_of;
use super::tape::Tape;
use futures::FutureExt;
use labrpc::NodeId;
use labrpc::net::handshake::{HandshakeError, Identity, Remote, answer, dial, probe};
use labrpc::net::{BootHistory, LatestBoots, Secret};

/// The memory limit of a handshake in bytes. At most 4 KiB of input are kept, in a buffer that
/// grows by doubling.
pub const BOUND: usize = 16 << 10;
/// Maximum output of one end in bytes: a hello, a verdict with a boot number, an answer, and a
/// proof.
const SAID: usize = 75 + 1 + 4 + 8 + 32;
/// The positions of the token, of the question and of the nonce in a hello.
const TOKEN: std::ops::Range<usize> = 31..39;
const QUESTION: std::ops::Range<usize> = 39..43;
const NONCE: std::ops::Range<usize> = 43..75;
/// A node sends 1 here, and accepts any value.
const AFTER_MARK: usize = NONCE.start + 8;

/// The output and the result of one end, given its complete input.
type End = (Vec<u8>, Result<Remote, HandshakeError>);

fn identity(node: u32, boot: u32, token: u64, has_secret: bool) -> Identity {
    let secret = has_secret.then(|| Secret::new("a secret of sufficient length"));
    let (boots, peers) = (BootHistory::starting_with(boot, token), LatestBoots::default());
    Identity { cluster: 7, node: NodeId(node), boots, secret, peers }
}

/// The same node, which has not heard from any peer yet.
fn without_peers(us: &Identity) -> Identity {
    Identity { peers: LatestBoots::default(), ..us.clone() }
}

fn dialler(us: &Identity, wanted: NodeId, nonce: [u8; 32], heard: &[u8]) -> End {
    let mut stream = tokio::io::join(heard, Vec::new());
    let found = dial(&mut stream, &without_peers(us), wanted, None, nonce)
        .now_or_never()
        .expect("reading from a slice never blocks");
    (stream.into_inner().1, found)
}

fn acceptor(us: &Identity, nonce: [u8; 32], heard: &[u8]) -> End {
    let mut stream = tokio::io::join(heard, Vec::new());
    let found = answer(&mut stream, &without_peers(us), None, nonce)
        .now_or_never()
        .expect("reading from a slice never blocks");
    (stream.into_inner().1, found)
}

/// Returns all bytes that each of two compatible nodes sends in a handshake.
fn talk(
    near: &Identity,
    near_nonce: [u8; 32],
    far: &Identity,
    far_nonce: [u8; 32],
) -> (Vec<u8>, Vec<u8>) {
    let (mut said, mut heard) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        said = dialler(near, far.node, near_nonce, &heard).0;
        heard = acceptor(far, far_nonce, &said).0;
    }
    (said, heard)
}

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let has_secret = tape.below(2) == 1;
    let numbers = [1, 4].map(|first| (first + tape.below(3) as u32, tape.number() as u32));
    let [near, far] = numbers.map(|(node, boot)| identity(node, boot, boot.into(), has_secret));
    let nonces = [[tape.byte(); 32], [tape.byte(); 32]];
    let (said, heard) = talk(&near, nonces[0], &far, nonces[1]);
    let (mut to_far, mut to_near) = (said.clone(), heard.clone());
    match tape.below(4) {
        0 => (to_far, to_near) = (tape.bytes(100), tape.all()),
        _ => {
            tape.damage(&mut to_far, &heard);
            tape.damage(&mut to_near, &said);
        }
    }
    an_acceptor_is_not_deceived(&far, nonces[1], &to_far);
    a_dialler_is_not_deceived(&near, far.node, nonces[0], &to_near);
    a_probe_is_not_deceived(&to_near);
    if to_far == said {
        let found = acceptor(&far, nonces[1], &to_far).1;
        assert_eq!(found.ok(), Some(Remote { node: near.node, boot: numbers[0].1 }));
    }
    if to_near == heard {
        let found = dialler(&near, far.node, nonces[0], &to_near).1;
        assert_eq!(found.ok(), Some(Remote { node: far.node, boot: numbers[1].1 }));
    }
}

fn is_bounded(said: &[u8], cost: usize) {
    assert!(said.len() <= SAID, "{} bytes were sent", said.len());
    assert!(cost <= BOUND, "{cost} bytes were allocated");
}

fn nonce_of(hello: &[u8]) -> [u8; 32] {
    hello[NONCE].try_into().expect("an accepted peer has sent a complete hello")
}

fn token_of(hello: &[u8]) -> u64 {
    let bytes = hello[TOKEN].try_into().expect("an accepted peer has sent a complete hello");
    u64::from_le_bytes(bytes)
}

/// Replaces the fields that can differ in the output of a node with those that the peer has sent.
fn with_free_fields(mut said: Vec<u8>, heard: &[u8]) -> Vec<u8> {
    said[QUESTION].copy_from_slice(&heard[QUESTION]);
    said[AFTER_MARK] = heard[AFTER_MARK];
    said
}

fn an_acceptor_is_not_deceived(us: &Identity, nonce: [u8; 32], heard: &[u8]) {
    let ((said, found), cost) = peak_memory_of(|| acceptor(us, nonce, heard));
    is_bounded(&said, cost);
    if let Ok(Remote { node, boot }) = found {
        let them = identity(node.0, boot, token_of(heard), us.secret.is_some());
        let expected = talk(&them, nonce_of(heard), us, nonce).0;
        assert!(
            heard.starts_with(&with_free_fields(expected, heard)),
            "{node} would not send this: {heard:?}"
        );
    }
}

fn a_dialler_is_not_deceived(us: &Identity, wanted: NodeId, nonce: [u8; 32], heard: &[u8]) {
    let ((said, found), cost) = peak_memory_of(|| dialler(us, wanted, nonce, heard));
    is_bounded(&said, cost);
    if let Ok(Remote { node, boot }) = found {
        assert_eq!(node, wanted);
        let them = identity(node.0, boot, token_of(heard), us.secret.is_some());
        let expected = talk(us, nonce, &them, nonce_of(heard)).1;
        assert!(
            heard.starts_with(&with_free_fields(expected, heard)),
            "{node} would not send this: {heard:?}"
        );
    }
}

fn a_probe_is_not_deceived(heard: &[u8]) {
    let mut stream = tokio::io::join(heard, Vec::new());
    let (found, cost) = peak_memory_of(|| {
        probe(&mut stream, None, [9; 32]).now_or_never().expect("reading from a slice never blocks")
    });
    let asked = stream.into_inner().1;
    is_bounded(&asked, cost);
    if let Ok(peer) = found {
        let them = identity(peer.node.0, peer.boot, token_of(heard), peer.has_secret);
        let them = Identity { cluster: peer.cluster, ..them };
        let (said, found) = acceptor(&them, nonce_of(heard), &asked);
        assert!(matches!(found, Err(HandshakeError::Probe)), "{found:?}");
        // A probe also identifies a node whose nonce has no mark.
        let said = &with_free_fields(said, heard)[..NONCE.start];
        assert!(heard.starts_with(said), "{peer:?} would not send this");
    }
}
