//! What a store keeps for one key, and how an engine stores it.

use super::expiry::Deadline;
use crate::engine::stream::ByteSlice;
use crate::engine::table::RowValue;
use crate::engine::types::Malformed;
use crate::rsm::digest::{self, AppendableDigest};
use bytes::Bytes;
use labgob::size_of_number;

/// The entry of an existing key. [`kvapi::KeyInfo`] explains the numbers.
#[derive(Clone, Default)]
pub(crate) struct Slot {
    value: Vec<u8>,
    /// The digest of the value, if it is known. A slot that is only read never needs it.
    digest: Option<AppendableDigest>,
    pub version: u64,
    pub revision: u64,
    pub value_revision: u64,
    pub flags: u32,
    /// `None` if the key never expires.
    pub deadline: Option<Deadline>,
}

/// Leaves out the cached digest, so that equal entries look equal.
impl std::fmt::Debug for Slot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Slot { value, digest: _, version, revision, value_revision, flags, deadline } = self;
        f.debug_struct("Slot")
            .field("value", &Bytes::copy_from_slice(value))
            .field("version", version)
            .field("revision", revision)
            .field("value_revision", value_revision)
            .field("flags", flags)
            .field("deadline", deadline)
            .finish()
    }
}

impl Slot {
    pub fn value(&self) -> &[u8] {
        &self.value
    }

    pub fn replace(&mut self, value: &[u8]) {
        self.value.clear();
        self.value.extend_from_slice(value);
        self.digest = Some(AppendableDigest::of(value));
    }

    pub fn append(&mut self, more: &[u8]) {
        self.remember_digest().append(more);
        self.value.extend_from_slice(more);
    }

    /// Computes the digest of the value once, for a slot that is about to change.
    pub fn remember_digest(&mut self) -> &mut AppendableDigest {
        self.digest.get_or_insert_with(|| AppendableDigest::of(&self.value))
    }

    pub fn digest(&self, key: &Bytes) -> u64 {
        let Slot { version, revision, value_revision, flags, deadline, .. } = self;
        let value = self.digest.unwrap_or_else(|| AppendableDigest::of(&self.value)).value();
        digest::of(&(key, value, version, revision, value_revision, flags, deadline))
    }

    /// The size of [`RowValue::encode`], in bytes.
    pub fn size(&self) -> u64 {
        let length = self.value.len() as u64;
        let numbers = [self.version, self.revision, self.value_revision, self.flags.into(), length];
        let deadline = match self.deadline {
            Some(Deadline::AfterNextTick(micros) | Deadline::At(micros)) => {
                2 + size_of_number(micros)
            }
            None => 1,
        };
        numbers.map(size_of_number).iter().sum::<u64>() + deadline + length
    }
}

impl RowValue for Slot {
    fn encode(&self) -> Bytes {
        let numbers = (self.version, self.revision, self.value_revision, self.flags);
        let mut bytes = Vec::with_capacity(self.size() as usize);
        labgob::encode_into(&mut bytes, &(numbers, self.deadline, ByteSlice(&self.value)))
            .expect("the size of a value is limited");
        assert_eq!(bytes.len() as u64, self.size(), "the size of a moving shard depends on it");
        bytes.into()
    }

    fn decode(bytes: &[u8]) -> Result<Slot, Malformed> {
        let (numbers, deadline, value): (_, _, &[u8]) =
            labgob::decode(bytes).map_err(|_| Malformed)?;
        let (version, revision, value_revision, flags) = numbers;
        let value = value.to_vec();
        Ok(Slot { value, digest: None, version, revision, value_revision, flags, deadline })
    }
}
