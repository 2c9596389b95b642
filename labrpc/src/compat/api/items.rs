//! Old names of items. Each module here has the names that the public module of the same name
//! re-exports; `a_b` stands for `a::b`.

pub mod root {

    #[deprecated(note = "use `EntryPayload`")]
    pub use crate::EntryPayload as Content;
    #[deprecated(note = "use `OneWayMessage`")]
    pub type Incoming = crate::OneWayMessage;
    #[deprecated(note = "use `VoteRefusal`")]
    pub use crate::VoteRefusal as Refusal;
}

#[cfg(feature = "net")]
pub mod net {
    use crate::net::{PeerInfo, ProbeError, Tls};
    use std::time::Duration;

    #[deprecated(note = "use `HostConfig`")]
    pub type Config = crate::net::HostConfig;
    #[deprecated(note = "use `AdminRequests`")]
    pub use crate::net::AdminRequests as Desk;
    #[deprecated(note = "use `ProbeError`")]
    pub type NobodyThere = crate::net::ProbeError;
    #[deprecated(note = "use `PeerInfo`")]
    pub type Resident = crate::net::PeerInfo;

    #[deprecated(note = "use `probe`")]
    pub async fn who_is(
        address: &str,
        tls: Option<&Tls>,
        timeout: Duration,
    ) -> Result<PeerInfo, ProbeError> {
        crate::net::probe(address, tls, timeout).await
    }
}

#[cfg(feature = "net")]
pub mod net_frame {

    #[deprecated(note = "use `MessageCodec`")]
    pub type Frames = crate::net::frame::MessageCodec;
    #[deprecated(note = "use `FramedMessage`")]
    pub type Message = crate::net::frame::FramedMessage;
}

#[cfg(feature = "net")]
pub mod net_handshake {
    use crate::net::PeerInfo;
    use crate::net::handshake::HandshakeError;
    use crate::net::tls::PeerCertificate;
    use tokio::io::{AsyncRead, AsyncWrite};

    #[deprecated(note = "use `PeerInfo`")]
    pub type Resident = crate::net::handshake::PeerInfo;

    #[deprecated(note = "use `probe`")]
    pub async fn inquire<S: AsyncRead + AsyncWrite + Unpin>(
        stream: &mut S,
        peer_cert: Option<&PeerCertificate>,
        nonce: [u8; 32],
    ) -> Result<PeerInfo, HandshakeError> {
        crate::net::handshake::probe(stream, peer_cert, nonce).await
    }
}

#[cfg(feature = "net")]
pub mod net_tls {

    #[deprecated(note = "use `PeerCertificate`")]
    pub use crate::net::tls::PeerCertificate as Shown;
}

pub mod persister {
    use crate::persister::{Directory, RecoveryError};
    use crate::wal::Records;

    #[deprecated(note = "use `RecoveryError`")]
    pub use crate::persister::RecoveryError as Refused;
    #[deprecated(note = "use `LastSave`")]
    pub type Saved = crate::persister::LastSave;

    #[deprecated(note = "use `read_records`")]
    pub fn recover(
        directory: &dyn Directory,
        identity: &str,
    ) -> Result<Option<Records>, RecoveryError> {
        crate::persister::read_records(directory, identity)
    }
}

#[cfg(feature = "sim")]
pub mod sim {

    #[deprecated(note = "use `BootFn`")]
    pub type Booter = crate::sim::BootFn;
    #[deprecated(note = "use `SimCommand`")]
    pub use crate::sim::SimCommand as Command;
    #[deprecated(note = "use `DiskConditions`")]
    pub type DiskWeather = crate::sim::DiskConditions;
    #[deprecated(note = "use `CrashTiming`")]
    pub use crate::sim::CrashTiming as Edge;
    #[deprecated(note = "use `DiskVersion`")]
    pub use crate::sim::DiskVersion as Face;
    #[deprecated(note = "use `Observer`")]
    pub use crate::sim::Observer as Hook;
    #[deprecated(note = "use `SimHandle`")]
    pub type Lab = crate::sim::SimHandle;
    #[deprecated(note = "use `RunLimits`")]
    pub type Limits = crate::sim::RunLimits;
    #[deprecated(note = "use `DropReason`")]
    pub use crate::sim::DropReason as Loss;
    #[deprecated(note = "use `NetConditions`")]
    pub type NetWeather = crate::sim::NetConditions;
    #[deprecated(note = "use `NoObserver`")]
    pub use crate::sim::NoObserver as NoHook;
    #[deprecated(note = "use `SendOutcome`")]
    pub use crate::sim::SendOutcome as Sending;
    #[deprecated(note = "use `SimDuration`")]
    pub use crate::sim::SimDuration as Span;
    #[deprecated(note = "use `DurationRange`")]
    pub type Spread = crate::sim::DurationRange;
    #[deprecated(note = "use `EventTime`")]
    pub type Stamp = crate::sim::EventTime;
    #[deprecated(note = "use `LatencyTail`")]
    pub type Tail = crate::sim::LatencyTail;
    #[deprecated(note = "use `LazyText`")]
    pub use crate::sim::LazyText as Words;
    #[deprecated(note = "use `MessageAction`")]
    pub use crate::sim::MessageAction as Verdict;
}

pub mod wal {

    #[deprecated(note = "use `InvalidFrame`")]
    pub use crate::wal::InvalidFrame as Broken;
    #[deprecated(note = "use `Corruption`")]
    pub type Damage = crate::wal::Corruption;
}
