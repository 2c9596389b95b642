//! Old names of methods, constants and variants, for the types of the backend `net`.

use crate::net::handshake::HandshakeError;
use crate::net::tls::PeerCertificate;
use crate::net::{AdminRequests, Host, Secret};
use crate::{Kind, NodeId};
use std::io;
use std::time::Duration;

#[doc(hidden)]
impl Host {
    #[deprecated(note = "use `unreachable_reason`")]
    pub fn trouble(&self, peer: NodeId) -> Option<String> {
        self.unreachable_reason(peer)
    }

    #[deprecated(note = "use `dropped_without_address`")]
    pub fn without_address(&self) -> u64 {
        self.dropped_without_address()
    }

    #[deprecated(note = "use `admin_requests`")]
    pub fn desk(&self, kind: Kind) -> AdminRequests {
        self.admin_requests(kind)
    }

    #[deprecated(note = "use `wait_until_halted`")]
    pub async fn halted(&self) -> String {
        self.wait_until_halted().await
    }
}

#[doc(hidden)]
impl Secret {
    #[deprecated(note = "use `MIN_LEN`")]
    pub const SHORTEST: usize = Self::MIN_LEN;
}

#[doc(hidden)]
impl HandshakeError {
    #[deprecated(note = "use `UnexpectedTls`")]
    pub const Tls: Self = Self::UnexpectedTls;
    #[deprecated(note = "use `MissingTls`")]
    pub const NoTls: Self = Self::MissingTls;

    #[deprecated(note = "use `TlsAborted`")]
    pub const fn NotInTls(value: io::Error) -> Self {
        Self::TlsAborted(value)
    }

    #[deprecated(note = "use `TlsFailed`")]
    pub const fn OtherTls(value: String) -> Self {
        Self::TlsFailed(value)
    }

    #[deprecated(note = "use `InvalidCertificate`")]
    pub const fn Unfit(value: String) -> Self {
        Self::InvalidCertificate(value)
    }

    #[deprecated(note = "use `UnknownProtocol`")]
    pub const Stranger: Self = Self::UnknownProtocol;
    #[deprecated(note = "use `PeerHasNoSecret`")]
    pub const TheyHaveNoSecret: Self = Self::PeerHasNoSecret;
    #[deprecated(note = "use `NoSecret`")]
    pub const WeHaveNoSecret: Self = Self::NoSecret;
    #[deprecated(note = "use `SecretMismatch`")]
    pub const Secret: Self = Self::SecretMismatch;

    #[deprecated(note = "use `Timeout`")]
    pub const fn Deadline(value: Duration) -> Self {
        Self::Timeout(value)
    }

    #[deprecated(note = "use `Probe`")]
    pub const Inquiry: Self = Self::Probe;
}

#[doc(hidden)]
impl PeerCertificate {
    #[deprecated(note = "use `is_valid_for`")]
    pub fn names(&self, cluster: u64, node: NodeId) -> bool {
        self.is_valid_for(cluster, node)
    }
}
