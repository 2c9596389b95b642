//! Why a [handshake](super::handshake) failed, in words for an operator.

use super::handshake::VERSION;
use super::tls;
use crate::id::NodeId;
use std::io;
use std::time::Duration;

/// What a node says about a peer whose release is older than the previous one.
pub const TOO_OLD: &str = "its release is too old for a rolling upgrade; stop all nodes, install \
                           this release on each, and start them (see docs/how-to/upgrade.md)";
const NEWER_RELEASE: &str = "it runs a newer release (see docs/how-to/upgrade.md)";

/// Why a handshake failed. The error messages are worded to follow "peer 10.0.0.3:7001".
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The peer speaks HTTP. It is usually a browser, or the HTTP port of a node.
    #[error("speaks HTTP, not the node protocol: nodes use separate ports for the two")]
    Http,
    /// The peer uses TLS, but this node does not.
    #[error(
        "speaks TLS, but this node does not: configure certificates on both sides or on neither"
    )]
    UnexpectedTls,
    /// This node uses TLS, but the peer does not.
    #[error(
        "does not speak TLS, but this node does: configure certificates on both sides or on neither"
    )]
    MissingTls,
    /// The peer closed the connection during the TLS handshake. It probably does not use TLS.
    #[error(
        "closed the connection during the TLS handshake ({0}): configure certificates on both sides or on neither"
    )]
    TlsAborted(io::Error),
    /// The TLS handshake failed for a reason other than certificates.
    #[error("failed the TLS handshake: {0}")]
    TlsFailed(String),
    /// The peer sent no certificate.
    #[error("sent no certificate: configure one that the cluster's authority has signed")]
    NoCertificate,
    /// The peer's certificate is invalid.
    #[error("sent a certificate {0}")]
    InvalidCertificate(String),
    /// The peer's certificate belongs to another node.
    #[error(
        "claims to be {node}, but its certificate does not name {node}: add {name} to the certificate's DNS names"
    )]
    NameMismatch {
        /// The node id that the peer claims.
        node: NodeId,
        /// The DNS name that its certificate must contain.
        name: String,
    },
    /// The peer rejected the certificate of this node.
    #[error("rejected the certificate of this node: {0}")]
    CertificateRejected(String),
    /// The peer speaks an unknown protocol.
    #[error("does not speak the node protocol: check the address")]
    UnknownProtocol,
    /// The peer runs an incompatible release.
    #[error(
        "speaks protocol version {theirs}, but this node speaks version {VERSION}: {}",
        if *theirs > VERSION { NEWER_RELEASE } else { TOO_OLD }
    )]
    Version {
        /// The protocol version of the peer.
        theirs: u16,
    },
    /// The peer is a node with this protocol version, but would misread the entries of the log.
    #[error("is refused, because {TOO_OLD}")]
    TooOld,
    /// The peer belongs to another cluster.
    #[error(
        "belongs to cluster {theirs}, but this node belongs to cluster {ours}: check the cluster id and the address"
    )]
    Cluster {
        /// The cluster id of the peer.
        theirs: u64,
        /// The cluster id of this node.
        ours: u64,
    },
    /// The peer has the same id as this node.
    #[error(
        "claims to be {node}, which is the id of this node: give each node a unique id, and check whether the address is this node's own"
    )]
    DuplicateId {
        /// The id.
        node: NodeId,
    },
    /// The node at this address is not the one that was dialled.
    #[error("is {found}, but {wanted} was expected at this address: check the peer addresses")]
    WrongNode {
        /// The node at the address.
        found: NodeId,
        /// The expected node.
        wanted: NodeId,
    },
    /// The peer expected another node at this address.
    #[error(
        "expected {wanted} at this address, but this node is {found}: check the addresses in the peer's configuration"
    )]
    WrongTarget {
        /// The node that the peer expected.
        wanted: NodeId,
        /// This node.
        found: NodeId,
    },
    /// This node has a shared secret, but the peer has none.
    #[error("has no shared secret, but this node has one: set the same secret on both")]
    PeerHasNoSecret,
    /// The peer has a shared secret, but this node has none.
    #[error("has a shared secret, but this node has none: set the same secret on both")]
    NoSecret,
    /// Without credentials, only the processes of one user trust each other.
    #[error(
        "belongs to another user of this machine (uid {user}): run both as the same user, or give \
         the cluster a secret or TLS"
    )]
    OtherUser {
        /// The id of that user.
        user: u32,
    },
    /// The peer has refused this process, because it belongs to another user.
    #[error(
        "admits only the user who runs it: connect as that user, or give the cluster a secret or TLS"
    )]
    UserRefused,
    /// The shared secrets differ.
    #[error("has a different shared secret: set the same secret on both")]
    SecretMismatch,
    /// This node refuses the peer, because the disk of the peer is outdated, or because two
    /// processes use the id of the peer.
    #[error(
        "claims to be {node} in boot {boot}, but this node has heard from a boot {latest} that is \
         not in the files of {node}: these files are an old copy or were lost, or two processes \
         use its id; replace {node} with a new node (see `cluster replace`)"
    )]
    Outdated {
        /// The node id of the peer.
        node: NodeId,
        /// The boot that the peer claims.
        boot: u32,
        /// The latest boot of the peer that this node knows.
        latest: u32,
    },
    /// The peer refuses this node, because the disk of this node is outdated, or because two
    /// processes use the id of this node.
    #[error(
        "refuses this node in boot {boot}, because it has heard from a boot {latest} that is not \
         in the files of this node: these files are an old copy or were lost, or two processes use \
         its id; replace this node with a new one (see `cluster replace`)"
    )]
    Refused {
        /// The boot of this node.
        boot: u32,
        /// The latest boot of this node that the peer knows.
        latest: u32,
    },
    /// Since this node asked its question, it has heard from another boot of the peer.
    #[error("has restarted during the handshake: it has to connect again")]
    Restarted,
    /// The peer was silent or too slow.
    #[error("did not finish the handshake within {0:?}")]
    Timeout(Duration),
    /// The peer only asked for the identity of this node.
    #[error("asked for the identity of this node")]
    Probe,
    /// The connection attempt failed.
    #[error("cannot be reached: {0}")]
    Unreachable(io::Error),
    /// The stream failed or ended during the handshake.
    #[error("closed the connection during the handshake: {0}")]
    Io(io::Error),
}

impl From<io::Error> for HandshakeError {
    fn from(why: io::Error) -> HandshakeError {
        match why.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(inner) => tls::to_handshake_error(inner),
            // Drop the error text of the TLS library, which does not help an operator.
            None if why.kind() == io::ErrorKind::UnexpectedEof => {
                HandshakeError::Io(why.kind().into())
            }
            None => HandshakeError::Io(why),
        }
    }
}
