//! The handshake: both ends of a stream identify themselves and check that they belong together.
//!
//! ```text
//! dialler                                             acceptor
//!   hello: magic, version, has secret, cluster, id, target, boot, token, question, nonce ->
//!                       <- hello, in the same format; both sides check what they read
//!   answer; with a shared secret, proof: HMAC-SHA256 of "dialler", both hellos and the answer ->
//!                       <- verdict, answer, and the proof of "acceptor"
//! ```
//!
//! Each side proves that it knows the secret. The proof covers the role of its sender, the answer
//! and both hellos, and thus both nonces and both ids. A proof can be neither replayed on another
//! connection nor reflected to its sender.
//!
//! The handshake works over any stream, and does not protect the data that follows it: only an
//! encrypted stream does. With [TLS](super::tls), the peer's certificate must match the node id
//! that the peer claims. An acceptor treats a peer with a client id as a client, whatever its
//! certificate says.
//!
//! A dialler that sends no target id gets the acceptor's hello and no connection. This allows a
//! client that knows only an address to identify the node there.
//!
//! If the hellos or the secrets do not match, each side reports the problem from its own point of
//! view. An operator finds it in either log.
//!
//! A node remembers the latest boot of each peer that has a disk. Its *question* to a peer is the
//! number of this boot. The *answer* is the token that the disk of the peer contains for this
//! number. If the answer is wrong, the disk of the peer is outdated, or two processes use the id of
//! the peer. The node then refuses the peer. An acceptor reports the refusal to the dialler, which
//! must stop. With a shared secret, the refusal contains a proof, so only a node that knows the
//! secret can stop another node.
//!
//! All input is untrusted until the handshake succeeds. It is read into buffers of fixed size. The
//! only exception is a peer with another protocol version, from which up to 4 KiB are read and
//! discarded. A hello is accepted only if it is byte for byte what a node would write. The caller
//! must limit the duration of the handshake; a host does, with
//! [`Limits::handshake`](super::Limits::handshake).

use super::config::Secret;
use super::latest_boots::LatestBoots;
use super::tls::{PeerCertificate, certificate_name, is_node};
use crate::boots::{BootHistory, Claim, Incarnation, Refusal};
use crate::id::NodeId;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::io;
use std::time::{Duration, Instant};
use subtle::ConstantTimeEq;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub use super::handshake_error::{HandshakeError, TOO_OLD};

/// Version of the protocol between nodes, handshake included.
pub(super) const VERSION: u16 = 4;
/// Each nonce begins with this mark and a 1, which leaves 23 random bytes. A node without the mark
/// would misread the entries of the log. The 1 tells the receiver to refuse such nodes too.
const NONCE_MARK: [u8; 8] = *b"release3";
const MAGIC: [u8; 8] = *b"shardlab";
/// Magic and version: the part that is the same in all versions.
const PREAMBLE: usize = 10;
const HELLO: usize = PREAMBLE + 1 + 8 + 3 * 4 + 8 + 4 + 32;
const ANSWER: usize = 8;
const PROOF: usize = 32;

/// The target id of a peer that only asks for the identity of the node. No node has this id.
const ANY_NODE: NodeId = NodeId(0);

const WELCOME: u8 = 0;
const WRONG_SECRET: u8 = 1;
/// Followed by the number of the latest known boot of the dialler, the answer and, with a shared
/// secret, the proof of "refuser".
const OUTDATED: u8 = 2;
const WRONG_USER: u8 = 3;

/// The first bytes of a TLS handshake or alert, in any version.
const TLS: [&[u8]; 2] = [&[0x16, 0x03], &[0x15, 0x03]];
/// The first bytes of HTTP requests and responses.
const HTTP: [&[u8]; 9] =
    [b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI", b"PATC", b"PRI ", b"HTTP"];

/// The identity of this node in handshakes.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster id.
    pub cluster: u64,
    /// The node id.
    pub node: NodeId,
    /// The boots of this node.
    pub boots: BootHistory,
    /// The shared secret that peers must know.
    pub secret: Option<Secret>,
    /// The latest known boots of the peers.
    pub peers: LatestBoots,
}

/// The authenticated peer of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Remote {
    /// The node id.
    pub node: NodeId,
    /// The boot number.
    pub boot: u32,
}

/// The identity of the node at an address, as the node itself reports it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PeerInfo {
    /// The cluster id.
    pub cluster: u64,
    /// The node id.
    pub node: NodeId,
    /// The boot number.
    pub boot: u32,
    /// Whether peers must know a shared secret.
    pub has_secret: bool,
}

struct Hello {
    has_secret: bool,
    cluster: u64,
    node: NodeId,
    /// The node that the sender expects at the other end. An acceptor names itself.
    target: NodeId,
    boot: Incarnation,
    /// The number of the latest boot of the receiver from which the sender has heard; 0 if there is
    /// none.
    question: u32,
    nonce: [u8; 32],
}

impl Hello {
    /// The hello of this node to the node `to`.
    fn of(local: &Identity, target: NodeId, to: NodeId, mut nonce: [u8; 32]) -> Hello {
        nonce[..NONCE_MARK.len()].copy_from_slice(&NONCE_MARK);
        nonce[NONCE_MARK.len()] = 1;
        let Identity { cluster, node, ref boots, ref secret, ref peers } = *local;
        let (boot, question) = (boots.latest(), peers.latest(to));
        Hello { has_secret: secret.is_some(), cluster, node, target, boot, question, nonce }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HELLO);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        bytes.push(self.has_secret.into());
        bytes.extend_from_slice(&self.cluster.to_le_bytes());
        for number in [self.node.0, self.target.0, self.boot.boot] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes.extend_from_slice(&self.boot.token.to_le_bytes());
        bytes.extend_from_slice(&self.question.to_le_bytes());
        bytes.extend_from_slice(&self.nonce);
        bytes
    }

    /// Parses the bytes after the preamble. Accepts only what [`Hello::to_bytes`] writes: otherwise
    /// two different byte sequences could lead to the same proof.
    fn parse(rest: &[u8; HELLO - PREAMBLE]) -> Result<Hello, HandshakeError> {
        let has_secret = match rest[0] {
            0 => false,
            1 => true,
            _ => return Err(HandshakeError::UnknownProtocol),
        };
        let word =
            |at: usize| u32::from_le_bytes([rest[at], rest[at + 1], rest[at + 2], rest[at + 3]]);
        let long = |at: usize| u64::from(word(at)) | u64::from(word(at + 4)) << 32;
        let boot = Incarnation { boot: word(17), token: long(21) };
        if boot.boot == 0 && boot.token != 0 {
            return Err(HandshakeError::UnknownProtocol);
        }
        Ok(Hello {
            has_secret,
            cluster: long(1),
            node: NodeId(word(9)),
            target: NodeId(word(13)),
            boot,
            question: word(29),
            nonce: *rest[33..].first_chunk().expect("a hello ends with the nonce"),
        })
    }

    /// Checks the peer's cluster and node id, and that either both sides have a secret or neither
    /// does.
    fn check(&self, local: &Identity) -> Result<(), HandshakeError> {
        match (self.has_secret, local.secret.is_some()) {
            _ if self.cluster != local.cluster => {
                Err(HandshakeError::Cluster { theirs: self.cluster, ours: local.cluster })
            }
            _ if self.node == local.node => Err(HandshakeError::DuplicateId { node: local.node }),
            (true, false) => Err(HandshakeError::NoSecret),
            (false, true) => Err(HandshakeError::PeerHasNoSecret),
            _ => Ok(()),
        }
    }

    /// Checks the answer of an authenticated peer, and remembers the boot of the peer.
    fn admit(&self, local: &Identity, answer: Incarnation) -> Result<Remote, HandshakeError> {
        let Hello { node, boot: current, .. } = *self;
        if is_node(node) && !self.nonce.starts_with(&NONCE_MARK) {
            return Err(HandshakeError::TooOld);
        }
        let (boot, claim) = (current.boot, Claim { current, remembered: answer });
        // The boots of a node without a disk have no order, so there is nothing to check.
        let admitted = if current.token == 0 { Ok(()) } else { local.peers.admit(node, claim) };
        admitted.map_err(|refusal| match refusal {
            Refusal::Outdated(latest) => HandshakeError::Outdated { node, boot, latest },
            Refusal::AskAgain => HandshakeError::Restarted,
        })?;
        Ok(Remote { node, boot })
    }
}

/// Performs the handshake of the end that opened the stream, to reach the node `wanted`.
/// `peer_cert` is the peer's certificate if the stream uses TLS. `nonce` must be new and
/// unpredictable.
///
/// # Errors
/// [`HandshakeError`].
pub async fn dial<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    local: &Identity,
    wanted: NodeId,
    peer_cert: Option<&PeerCertificate>,
    nonce: [u8; 32],
) -> Result<Remote, HandshakeError> {
    dial_timed(stream, local, wanted, peer_cert, nonce, |_| ()).await.map(|(remote, _)| remote)
}

/// Like [`dial`], but also returns the shorter of its two round trips. A pause of either process
/// lengthens only one of them. Calls `inspect` while the peer waits for this end's answer.
pub(super) async fn dial_timed<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    local: &Identity,
    wanted: NodeId,
    peer_cert: Option<&PeerCertificate>,
    nonce: [u8; 32],
    inspect: impl FnOnce(&S),
) -> Result<(Remote, Duration), HandshakeError> {
    let ours = Hello::of(local, wanted, wanted, nonce);
    let start = Instant::now();
    send(stream, &ours.to_bytes()).await?;
    let hello = read_acceptor_hello(stream).await?;
    let first = start.elapsed();
    inspect(stream);
    hello.check(local)?;
    if hello.node != wanted {
        return Err(HandshakeError::WrongNode { found: hello.node, wanted });
    }
    check_name(peer_cert, &hello)?;
    let transcript = [ours.to_bytes(), hello.to_bytes()].concat();
    send(stream, &answer_to(hello.question, local, b"dialler", &transcript)).await?;
    match stream.read_u8().await? {
        WELCOME => {}
        OUTDATED => {
            let latest = stream.read_u32_le().await?;
            read_answer_to(ours.question, stream, local, b"refuser", &transcript).await?;
            return Err(HandshakeError::Refused { boot: ours.boot.boot, latest });
        }
        WRONG_USER => return Err(HandshakeError::UserRefused),
        _ => return Err(HandshakeError::SecretMismatch),
    }
    let answer = read_answer_to(ours.question, stream, local, b"acceptor", &transcript).await?;
    Ok((hello.admit(local, answer)?, first.min(start.elapsed() - first)))
}

/// Asks for the identity of the node at the other end, without opening a connection. For
/// `peer_cert` and `nonce` see [`dial`].
///
/// # Errors
/// [`HandshakeError`].
pub async fn probe<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    peer_cert: Option<&PeerCertificate>,
    nonce: [u8; 32],
) -> Result<PeerInfo, HandshakeError> {
    let (boots, peers) = (BootHistory::default(), LatestBoots::default());
    let nobody = Identity { cluster: 0, node: ANY_NODE, boots, secret: None, peers };
    send(stream, &Hello::of(&nobody, ANY_NODE, ANY_NODE, nonce).to_bytes()).await?;
    let hello = read_acceptor_hello(stream).await?;
    check_name(peer_cert, &hello)?;
    let Hello { has_secret, cluster, node, boot, .. } = hello;
    Ok(PeerInfo { cluster, node, boot: boot.boot, has_secret })
}

/// Performs the handshake of the end that accepted the stream. For `peer_cert` and `nonce` see
/// [`dial`]. If the peer only asks for the identity of this node, the result is
/// [`HandshakeError::Probe`].
///
/// # Errors
/// [`HandshakeError`].
pub async fn answer<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    local: &Identity,
    peer_cert: Option<&PeerCertificate>,
    nonce: [u8; 32],
) -> Result<Remote, HandshakeError> {
    let hello_to = |peer| Hello::of(local, local.node, peer, nonce);
    let hello = match read_hello(stream).await {
        Ok(hello) => hello,
        Err(why) => {
            if matches!(why, HandshakeError::Version { .. }) {
                send_and_drain(stream, &hello_to(ANY_NODE).to_bytes()).await?;
            }
            return Err(why);
        }
    };
    let ours = hello_to(hello.node);
    send(stream, &ours.to_bytes()).await?;
    if hello.target == ANY_NODE {
        return Err(HandshakeError::Probe);
    }
    hello.check(local)?;
    if hello.target != local.node {
        return Err(HandshakeError::WrongTarget { wanted: hello.target, found: local.node });
    }
    let transcript = [hello.to_bytes(), ours.to_bytes()].concat();
    let answer = read_answer_to(ours.question, stream, local, b"dialler", &transcript).await;
    if matches!(answer, Err(HandshakeError::SecretMismatch)) {
        send(stream, &[WRONG_SECRET]).await?;
    }
    let answer = answer?;
    // A client may use any valid certificate, but a node only its own.
    if is_node(hello.node) {
        check_name(peer_cert, &hello)?;
    }
    let admitted = hello.admit(local, answer);
    let (mut verdict, role) = match &admitted {
        Ok(_) => (vec![WELCOME], &b"acceptor"[..]),
        Err(HandshakeError::Outdated { latest, .. }) => {
            ([&[OUTDATED][..], &latest.to_le_bytes()].concat(), &b"refuser"[..])
        }
        Err(_) => return admitted,
    };
    verdict.extend(answer_to(hello.question, local, role, &transcript));
    send(stream, &verdict).await?;
    admitted
}

/// Like [`answer`], for a peer that belongs to another user. Changes nothing that the node knows.
pub(super) async fn refuse_user<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    local: &Identity,
    nonce: [u8; 32],
) -> Result<(), HandshakeError> {
    let is_probe = read_hello(stream).await?.target == ANY_NODE;
    let ours = Hello::of(local, local.node, ANY_NODE, nonce).to_bytes();
    if is_probe {
        send(stream, &ours).await?;
        return Err(HandshakeError::Probe);
    }
    Ok(send_and_drain(stream, &[&ours[..], &[WRONG_USER]].concat()).await?)
}

/// Sends our hello and reads the rest of the peer's input. If a socket is closed with unread bytes,
/// the peer might not receive what was sent.
async fn send_and_drain<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    ours: &[u8],
) -> io::Result<()> {
    send(stream, ours).await?;
    let mut rest = Vec::new();
    stream.take(4 << 10).read_to_end(&mut rest).await.map(|_| ())
}

/// Writes and flushes, because a TLS stream may buffer data.
async fn send<S: AsyncWrite + Unpin>(stream: &mut S, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Identifies the protocol of a peer that did not start with TLS.
pub(super) async fn read_without_tls<S: AsyncRead + Unpin>(stream: &mut S) -> HandshakeError {
    match read_magic(stream).await {
        Ok(()) => HandshakeError::MissingTls,
        // A TLS alert without a TLS session.
        Err(HandshakeError::UnexpectedTls) => HandshakeError::UnknownProtocol,
        Err(why) => why,
    }
}

/// Reads the magic number, or identifies the protocol of the peer. The input can end early: a TLS
/// alert is shorter than the magic number.
async fn read_magic<S: AsyncRead + Unpin>(stream: &mut S) -> Result<(), HandshakeError> {
    let (mut magic, mut read) = ([0; MAGIC.len()], 0);
    while read < magic.len() {
        match stream.read(&mut magic[read..]).await? {
            0 => break,
            more => read += more,
        }
    }
    let begins_like =
        |starts: &[&[u8]]| starts.iter().any(|start| magic[..read].starts_with(start));
    match () {
        () if magic == MAGIC => Ok(()),
        () if begins_like(&HTTP) => Err(HandshakeError::Http),
        () if begins_like(&TLS) => Err(HandshakeError::UnexpectedTls),
        () if read < magic.len() => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
        () => Err(HandshakeError::UnknownProtocol),
    }
}

async fn read_hello<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Hello, HandshakeError> {
    read_magic(stream).await?;
    let theirs = stream.read_u16_le().await?;
    if theirs != VERSION {
        return Err(HandshakeError::Version { theirs });
    }
    let mut rest = [0; HELLO - PREAMBLE];
    stream.read_exact(&mut rest).await?;
    Hello::parse(&rest)
}

/// Reads the hello of an acceptor, which names itself as target.
async fn read_acceptor_hello<S: AsyncRead + Unpin>(
    stream: &mut S,
) -> Result<Hello, HandshakeError> {
    let hello = read_hello(stream).await?;
    if hello.target == hello.node { Ok(hello) } else { Err(HandshakeError::UnknownProtocol) }
}

/// Checks that the peer's certificate, if any, names the node that the peer claims to be.
fn check_name(peer_cert: Option<&PeerCertificate>, hello: &Hello) -> Result<(), HandshakeError> {
    let Hello { cluster, node, .. } = *hello;
    match peer_cert.is_none_or(|peer_cert| peer_cert.is_valid_for(cluster, node)) {
        true => Ok(()),
        false => Err(HandshakeError::NameMismatch { node, name: certificate_name(cluster, node) }),
    }
}

/// The answer of this node to a question, which is the number of a boot: the token of this boot.
/// With a shared secret, the proof follows.
fn answer_to(question: u32, local: &Identity, role: &[u8], transcript: &[u8]) -> Vec<u8> {
    let answer = local.boots.find(question).token.to_le_bytes();
    let mut bytes = answer.to_vec();
    if let Some(secret) = &local.secret {
        bytes.extend_from_slice(&proof(secret, role, transcript, answer));
    }
    bytes
}

/// Reads the answer of the peer, and checks its proof.
async fn read_answer_to<S: AsyncRead + Unpin>(
    question: u32,
    stream: &mut S,
    local: &Identity,
    role: &[u8],
    transcript: &[u8],
) -> Result<Incarnation, HandshakeError> {
    let mut answer = [0; ANSWER];
    stream.read_exact(&mut answer).await?;
    if let Some(secret) = &local.secret {
        let mut theirs = [0; PROOF];
        stream.read_exact(&mut theirs).await?;
        // Compare in constant time, so that the duration does not reveal how many bytes are
        // correct.
        if !bool::from(proof(secret, role, transcript, answer).ct_eq(&theirs)) {
            return Err(HandshakeError::SecretMismatch);
        }
    }
    match (question, u64::from_le_bytes(answer)) {
        (0, 1..) => Err(HandshakeError::UnknownProtocol),
        (boot, token) => Ok(Incarnation { boot, token }),
    }
}

fn proof(secret: &Secret, role: &[u8], transcript: &[u8], answer: [u8; ANSWER]) -> [u8; PROOF] {
    let mut mac =
        Hmac::<Sha256>::new_from_slice(secret.bytes()).expect("HMAC takes keys of any length");
    mac.update(role);
    mac.update(transcript);
    mac.update(&answer);
    mac.finalize().into_bytes().into()
}

#[cfg(test)]
#[path = "handshake_tests.rs"]
mod tests;
