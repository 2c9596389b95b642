//! Makes `rand::thread_rng` and `OsRng` of rand 0.8 follow the seed of a run.
//!
//! The real getrandom 0.2 makes a raw system call, which the simulator cannot see. This package
//! asks the C library, whose function the simulator replaces. Outside a run, the entropy is real.

/// Why the system gave no entropy.
#[derive(Debug)]
pub struct Error(std::io::Error);

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no entropy: {}", self.0)
    }
}

impl std::error::Error for Error {}

/// Fills the buffer with random bytes.
///
/// # Errors
/// If the system has no source of entropy.
pub fn getrandom(buffer: &mut [u8]) -> Result<(), Error> {
    // The C function refuses more than 256 bytes.
    for part in buffer.chunks_mut(256) {
        // SAFETY: pointer and length describe a slice that may be written.
        if unsafe { libc::getentropy(part.as_mut_ptr().cast(), part.len()) } != 0 {
            return Err(Error(std::io::Error::last_os_error()));
        }
    }
    Ok(())
}
