//! Tests for both ends of a handshake over a pipe.

use super::*;
use std::future::Future;
use tokio::io::{DuplexStream, duplex};

fn identity(cluster: u64, node: u32, secret: Option<&str>) -> Identity {
    let boots = BootHistory::starting_with(node * 10, node.into());
    let (secret, peers) = (secret.map(Secret::new), LatestBoots::default());
    Identity { cluster, node: NodeId(node), boots, secret, peers }
}

/// The same node after further boots with these tokens.
fn after_boots(node: &Identity, tokens: &[u64]) -> Identity {
    let mut node = node.clone();
    assert!(tokens.iter().all(|token| node.boots.add(*token)));
    node
}

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

type Outcome = Result<Remote, HandshakeError>;

/// Returns the results of the dialler and of the acceptor. Each drops its end when it is done.
fn both(dialler: Identity, wanted: u32, acceptor: Identity) -> (Outcome, Outcome) {
    let (near, far) = duplex(1_000);
    let dial = async move { dial(&mut { near }, &dialler, NodeId(wanted), None, [1; 32]).await };
    let answer = async move { answer(&mut { far }, &acceptor, None, [2; 32]).await };
    run(async { futures::join!(dial, answer) })
}

fn errors(outcome: (Outcome, Outcome)) -> (String, String) {
    (outcome.0.unwrap_err().to_string(), outcome.1.unwrap_err().to_string())
}

#[test]
fn compatible_nodes_learn_the_identity_of_their_peer() {
    for secret in [None, Some("a secret that they share")] {
        let (dialler, acceptor) = both(identity(7, 1, secret), 2, identity(7, 2, secret));
        assert_eq!(dialler.unwrap(), Remote { node: NodeId(2), boot: 20 });
        assert_eq!(acceptor.unwrap(), Remote { node: NodeId(1), boot: 10 });
    }
}

#[test]
fn a_node_without_the_mark_is_refused_but_a_client_is_not() {
    let acceptor = identity(7, 2, None);
    let answer_to_unmarked = |id| {
        let peer = Identity { node: NodeId(id), ..identity(7, 1, None) };
        let hello = Hello::of(&peer, NodeId(2), NodeId(2), [1; 32]);
        let heard = [Hello { nonce: [1; 32], ..hello }.to_bytes(), vec![0; ANSWER]].concat();
        run(answer(&mut tokio::io::join(&heard[..], Vec::new()), &acceptor, None, [2; 32]))
    };
    let refusal = answer_to_unmarked(1).unwrap_err().to_string();
    assert!(refusal.contains("stop all nodes, install this release on each"), "{refusal}");
    let client = crate::net::FIRST_CLIENT;
    assert_eq!(answer_to_unmarked(client).unwrap().node, NodeId(client));
}

#[test]
fn both_sides_report_a_mismatch() {
    let (dialler, acceptor) = errors(both(identity(7, 1, None), 2, identity(9, 2, None)));
    assert!(
        dialler.starts_with("belongs to cluster 9, but this node belongs to cluster 7: check"),
        "{dialler}"
    );
    assert!(
        acceptor.starts_with("belongs to cluster 7, but this node belongs to cluster 9: check"),
        "{acceptor}"
    );

    let (dialler, acceptor) = errors(both(identity(7, 1, None), 3, identity(7, 2, None)));
    assert!(dialler.starts_with("is S2, but S3 was expected at this address"), "{dialler}");
    assert!(acceptor.starts_with("expected S3 at this address, but this node is S2"), "{acceptor}");

    let (dialler, acceptor) = errors(both(identity(7, 2, None), 2, identity(7, 2, None)));
    assert!(dialler.starts_with("claims to be S2, which is the id of this node"), "{dialler}");
    assert!(acceptor.starts_with("claims to be S2, which is the id of this node"), "{acceptor}");
}

#[test]
fn nodes_with_different_secrets_reject_each_other() {
    let (one, other) = (Some("a secret that is long"), Some("another that is long"));
    let (dialler, acceptor) = errors(both(identity(7, 1, one), 2, identity(7, 2, other)));
    assert!(dialler.starts_with("has a different shared secret"), "{dialler}");
    assert!(acceptor.starts_with("has a different shared secret"), "{acceptor}");

    let (dialler, acceptor) = errors(both(identity(7, 1, one), 2, identity(7, 2, None)));
    assert!(dialler.starts_with("has no shared secret"), "{dialler}");
    assert!(acceptor.starts_with("has a shared secret, but this node has none"), "{acceptor}");
}

/// With a shared secret, the dialler also checks the proof in the refusal.
#[test]
fn a_node_with_an_outdated_disk_is_refused_and_learns_the_reason() {
    for secret in [None, Some("a secret that they share")] {
        let (near, far) = (identity(7, 1, secret), identity(7, 2, secret));
        let later = after_boots(&near, &[5]);
        assert!(both(later.clone(), 2, far.clone()).1.is_ok());
        let (dialler, acceptor) = errors(both(near.clone(), 2, far.clone()));
        assert!(
            dialler
                .starts_with("refuses this node in boot 10, because it has heard from a boot 11"),
            "{dialler}"
        );
        assert!(
            acceptor.starts_with("claims to be S1 in boot 10, but this node has heard from a boot"),
            "{acceptor}"
        );
        for tokens in [&[6][..], &[6, 7], &[6, 7, 8]] {
            let copy = after_boots(&near, tokens);
            assert!(
                both(copy.clone(), 2, far.clone()).1.is_err(),
                "an old copy, started {tokens:?}"
            );
            assert!(both(far.clone(), 1, copy).0.is_err(), "a dialler checks the acceptor too");
        }
        let without_disk = Identity { boots: BootHistory::starting_with(1, 0), ..near };
        assert!(both(without_disk, 2, far.clone()).1.is_ok(), "its boots have no order");
        assert!(both(later.clone(), 2, far.clone()).1.is_ok(), "the latest boot can connect again");
        let next = after_boots(&later, &[9, 10]);
        assert!(both(far.clone(), 1, next.clone()).0.is_ok(), "its disk contains the latest boot");
        assert!(both(next, 2, far).1.is_ok());
    }
}

/// An acceptor that sends a welcome has not yet proved that it knows the secret.
#[test]
fn a_dialler_rejects_a_welcome_without_a_proof() {
    let secret = Some("a secret that is long");
    let impostor = |proof: fn(Vec<u8>) -> Vec<u8>| {
        let (near, mut far) = duplex(1_000);
        let local = identity(7, 1, secret);
        let dial = async move { dial(&mut { near }, &local, NodeId(2), None, [1; 32]).await };
        let answer = async move {
            read_hello(&mut far).await.unwrap();
            let hello =
                Hello::of(&identity(7, 2, secret), NodeId(2), NodeId(1), [2; 32]).to_bytes();
            far.write_all(&hello).await.unwrap();
            let mut theirs = vec![0; ANSWER + PROOF];
            far.read_exact(&mut theirs).await.unwrap();
            far.write_all(&[WELCOME]).await.unwrap();
            far.write_all(&proof(theirs)).await.unwrap();
        };
        run(async { futures::join!(dial, answer) }).0.unwrap_err().to_string()
    };
    for proof in [|_| vec![0; ANSWER + PROOF], |theirs| theirs] as [fn(Vec<u8>) -> Vec<u8>; 2] {
        let said = impostor(proof);
        assert!(said.starts_with("has a different shared secret"), "{said}");
    }
}

/// A proof is invalid on another connection, where the acceptor has another nonce, and in the other
/// direction.
#[test]
fn a_proof_cannot_be_replayed() {
    let secret = Secret::new("a secret that is long");
    let words = Some("a secret that is long");
    let hello = Hello::of(&identity(7, 1, words), NodeId(2), NodeId(2), [1; 32]).to_bytes();
    let accepted = |nonce: u8, role: &'static [u8]| {
        let (mut near, far) = duplex(1_000);
        let theirs = Hello::of(&identity(7, 2, words), NodeId(2), NodeId(1), [2; 32]).to_bytes();
        let token = [0; ANSWER];
        let proof = proof(&secret, role, &[hello.clone(), theirs].concat(), token);
        let said = [&hello[..], &token, &proof].concat();
        run(async move {
            near.write_all(&said).await.unwrap();
            answer(&mut { far }, &identity(7, 2, words), None, [nonce; 32]).await
        })
    };
    assert!(accepted(2, b"dialler").is_ok(), "the first time");
    assert!(
        matches!(accepted(3, b"dialler"), Err(HandshakeError::SecretMismatch)),
        "a replayed proof"
    );
    assert!(
        matches!(accepted(2, b"acceptor"), Err(HandshakeError::SecretMismatch)),
        "a reflected proof"
    );
}

/// The error of an acceptor on a stream that ends after these bytes, and what the acceptor sent.
fn told(bytes: &[u8]) -> (String, Vec<u8>) {
    let (mut near, far) = duplex(1_000);
    run(async move {
        near.write_all(bytes).await.unwrap();
        let (mut read, write) = tokio::io::split(near);
        let answer = async move {
            answer(&mut { far }, &identity(7, 2, None), None, [2; 32])
                .await
                .unwrap_err()
                .to_string()
        };
        let listen = async move {
            let mut heard = Vec::new();
            close(write).await;
            read.read_to_end(&mut heard).await.unwrap();
            heard
        };
        futures::join!(answer, listen)
    })
}

async fn close(mut write: tokio::io::WriteHalf<DuplexStream>) {
    write.shutdown().await.unwrap();
}

#[test]
fn other_protocols_are_identified_and_get_no_reply() {
    for request in [
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
        "POST /v1/kv HTTP/1.1\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\n",
    ] {
        let (said, heard) = told(request.as_bytes());
        assert!(said.starts_with("speaks HTTP"), "{said}");
        assert!(heard.is_empty());
    }
    let (said, heard) = told(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03");
    assert!(said.starts_with("speaks TLS, but this node does not"), "{said}");
    assert!(heard.is_empty());
    // The alert of a TLS client that received something other than TLS.
    let (said, heard) = told(b"\x15\x03\x03\0\x02\x02\x28");
    assert!(said.starts_with("speaks TLS, but this node does not"), "{said}");
    assert!(heard.is_empty());
    let (said, heard) = told(b"SSH-2.0-OpenSSH_9.7\r\n");
    assert!(said.starts_with("does not speak the node protocol"), "{said}");
    assert!(heard.is_empty());
    let (said, _) = told(b"shard");
    assert!(said.starts_with("closed the connection during the handshake"), "{said}");
}

#[test]
fn both_sides_learn_the_other_protocol_version() {
    let mut hello = Hello::of(&identity(7, 1, None), NodeId(2), NodeId(2), [1; 32]).to_bytes();
    hello[MAGIC.len()] = 9;
    hello.extend_from_slice(&[5; 100]);
    let (said, heard) = told(&hello);
    assert!(
        said.starts_with("speaks protocol version 9, but this node speaks version 4"),
        "{said}"
    );
    assert_eq!(heard.len(), HELLO, "the acceptor sends its own version");
}
