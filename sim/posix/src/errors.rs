//! The errors that the calls of a guest return.

use labrpc::DiskError;

/// The error numbers of WASI.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Errno {
    Access = 2,
    AddressInUse = 3,
    AddressNotAvailable = 4,
    Again = 6,
    BadDescriptor = 8,
    ConnectionRefused = 14,
    ConnectionReset = 15,
    DestinationRequired = 17,
    Exists = 20,
    Fault = 21,
    FileTooLarge = 22,
    Invalid = 28,
    Io = 29,
    IsDirectory = 31,
    TooManyFiles = 33,
    MessageTooLong = 35,
    NameTooLong = 37,
    NetworkUnreachable = 40,
    NoDevice = 43,
    NotFound = 44,
    NoSuchOption = 50,
    NoSpace = 51,
    NotImplemented = 52,
    NotConnected = 53,
    NotDirectory = 54,
    NotEmpty = 55,
    NotSocket = 57,
    NoDeviceOrAddress = 60,
    BrokenPipe = 64,
    IllegalSeek = 70,
    TimedOut = 73,
    NotCapable = 76,
}

pub type CallResult<T = ()> = Result<T, Errno>;

impl From<DiskError> for Errno {
    fn from(error: DiskError) -> Errno {
        match error {
            DiskError::NotFound(_) => Errno::NotFound,
            DiskError::Full(_) => Errno::NoSpace,
            _ => Errno::Io,
        }
    }
}
