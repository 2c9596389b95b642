//! The shard of a key, from the specification of Redis Cluster ("Key distribution model").

const SLOTS: u64 = 16_384;

/// The shard of a key, if equal ranges of the slots form `shards` shards.
pub fn shard_of_key(key: &[u8], shards: u32) -> u32 {
    (u64::from(slot(key)) * u64::from(shards) / SLOTS) as u32
}

/// The low 14 bits of the remainder of a division by x^16 + x^12 + x^5 + 1.
fn slot(key: &[u8]) -> u32 {
    let mut remainder = 0;
    for byte in hashed_part(key).iter().chain(&[0, 0]) {
        for bit in (0..8).rev() {
            remainder = (remainder << 1) | u32::from((byte >> bit) & 1);
            if remainder > 0xffff {
                remainder ^= 0x1_1021;
            }
        }
    }
    remainder & 0x3fff
}

fn hashed_part(key: &[u8]) -> &[u8] {
    let mut start = None;
    for (at, byte) in key.iter().enumerate() {
        match (byte, start) {
            (b'{', None) => start = Some(at + 1),
            (b'}', Some(start)) if start == at => break,
            (b'}', Some(start)) => return &key[start..at],
            _ => {}
        }
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first is the check value in the specification. The others are from the manual of
    /// `CLUSTER KEYSLOT` and from the tutorial of Redis Cluster.
    #[test]
    fn keys_have_the_slots_that_redis_documents() {
        let keys = ["123456789", "somekey", "foo{hash_tag}", "bar{hash_tag}", "foo", "hello"];
        let slots = keys.map(|key| slot(key.as_bytes()));
        assert_eq!(slots, [0x31c3, 11_058, 2_515, 2_515, 12_182, 866]);
        assert_eq!([1, 3, 16].map(|shards| shard_of_key(b"foo", shards)), [0, 2, 11]);
    }

    #[test]
    fn hash_tags_follow_the_examples_of_the_specification() {
        for (key, part) in [
            ("{user1000}.following", "user1000"),
            ("foo{}{bar}", "foo{}{bar}"),
            ("foo{{bar}}zap", "{bar"),
            ("foo{bar}{zap}", "bar"),
        ] {
            assert_eq!(hashed_part(key.as_bytes()), part.as_bytes());
        }
    }
}
