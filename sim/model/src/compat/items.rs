//! Old names of the items of a system.

pub mod kv {

    #[deprecated(note = "use `sim::system::kv::ClerkSetup`")]
    pub type ClerkSetup = crate::system::kv::ClerkSetup;
    #[deprecated(note = "use `sim::system::kv::CallError`")]
    pub use crate::system::kv::CallError as Lost;
    #[deprecated(note = "use `sim::system::kv::LogPosition`")]
    pub type Place = crate::system::kv::LogPosition;
}

pub mod raft {

    #[deprecated(note = "use `sim::system::ApplyMsg`")]
    pub use crate::system::ApplyMsg;
    #[deprecated(note = "use `sim::system::Difficulty`")]
    pub use crate::system::Difficulty as Class;
    #[deprecated(note = "use `sim::system::DiskPart`")]
    pub use crate::system::DiskPart as Change;
    #[deprecated(note = "use `sim::system::Layer`")]
    pub use crate::system::Layer;
    #[deprecated(note = "use `sim::system::Recovered`")]
    pub type Recovered = crate::system::Recovered;
    #[deprecated(note = "use `sim::system::DiskSummary`")]
    pub type Summary = crate::system::DiskSummary;
}
