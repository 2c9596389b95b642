//! How a system call fails.

use libc::c_int;
use sim_posix::Errno;
use sim_streams::StreamError;

pub(super) type Answer<T = usize> = Result<T, CallError>;

#[derive(PartialEq, Eq)]
pub(super) enum CallError {
    Errno(c_int),
    /// What the process has done, as the end of a sentence. This fails the run.
    Unsupported(String),
}

impl CallError {
    pub(super) fn unsupported(what: impl Into<String>) -> CallError {
        CallError::Unsupported(what.into())
    }
}

/// The result of a call on the real machine.
pub(super) fn from_linux(result: isize) -> Answer {
    usize::try_from(result).or(Err(CallError::Errno(-result as c_int)))
}

impl From<c_int> for CallError {
    fn from(errno: c_int) -> CallError {
        CallError::Errno(errno)
    }
}

impl From<StreamError> for CallError {
    fn from(error: StreamError) -> CallError {
        Errno::from(error).into()
    }
}

impl From<Errno> for CallError {
    fn from(errno: Errno) -> CallError {
        CallError::Errno(match errno {
            Errno::Access | Errno::NotCapable => libc::EACCES,
            Errno::AddressInUse => libc::EADDRINUSE,
            Errno::AddressNotAvailable => libc::EADDRNOTAVAIL,
            Errno::Again => libc::EAGAIN,
            Errno::BadDescriptor => libc::EBADF,
            Errno::BrokenPipe => libc::EPIPE,
            Errno::ConnectionRefused => libc::ECONNREFUSED,
            Errno::ConnectionReset => libc::ECONNRESET,
            Errno::DestinationRequired => libc::EDESTADDRREQ,
            Errno::Exists => libc::EEXIST,
            Errno::Fault => libc::EFAULT,
            Errno::FileTooLarge => libc::EFBIG,
            Errno::IllegalSeek => libc::ESPIPE,
            Errno::Invalid => libc::EINVAL,
            Errno::Io => libc::EIO,
            Errno::IsDirectory => libc::EISDIR,
            Errno::MessageTooLong => libc::EMSGSIZE,
            Errno::NameTooLong => libc::ENAMETOOLONG,
            Errno::NetworkUnreachable => libc::ENETUNREACH,
            Errno::NoDevice => libc::ENODEV,
            Errno::NoDeviceOrAddress => libc::ENXIO,
            Errno::NoSpace => libc::ENOSPC,
            Errno::NoSuchOption => libc::ENOPROTOOPT,
            Errno::NotConnected => libc::ENOTCONN,
            Errno::NotDirectory => libc::ENOTDIR,
            Errno::NotEmpty => libc::ENOTEMPTY,
            Errno::NotFound => libc::ENOENT,
            Errno::NotImplemented => libc::ENOSYS,
            Errno::NotSocket => libc::ENOTSOCK,
            Errno::TimedOut => libc::ETIMEDOUT,
            Errno::TooManyFiles => libc::EMFILE,
        })
    }
}
