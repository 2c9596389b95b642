//! Derives the seeds of a grading from the teacher's secret, so that students cannot tune for them.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::path::Path;

/// A shorter secret could be guessed.
const MIN_BYTES: usize = 16;

/// The key from which all seeds follow. It has no `Debug`, so that no message can show it.
#[derive(Clone)]
pub struct GradingSecret(Vec<u8>);

impl GradingSecret {
    /// Ignores white space at both ends, because editors add some.
    ///
    /// # Errors
    /// If the secret is too short.
    pub fn new(bytes: &[u8]) -> Result<GradingSecret, String> {
        let bytes = bytes.trim_ascii();
        if bytes.len() < MIN_BYTES {
            return Err(format!(
                "the secret has fewer than {MIN_BYTES} bytes (use `openssl rand -hex 32`)"
            ));
        }
        Ok(GradingSecret(bytes.to_vec()))
    }

    /// Reads the secret from a file.
    ///
    /// # Errors
    /// If the file is unreadable or too short.
    pub fn read(file: &Path) -> Result<GradingSecret, String> {
        let unreadable = |why| format!("cannot read the secret `{}`: {why}", file.display());
        userio::secret::warn_of_mark(file);
        GradingSecret::new(&userio::secret::read(file).map_err(unreadable)?)
    }

    /// The first eight bytes, big-endian, of HMAC-SHA256 of the text `PART/SCENARIO/NTH`.
    pub fn seed(&self, part: &str, scenario: &str, nth: u32) -> u64 {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes keys of any size");
        mac.update(format!("{part}/{scenario}/{nth}").as_bytes());
        u64::from_be_bytes(*mac.finalize().into_bytes().first_chunk().expect("it has 32 bytes"))
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}
