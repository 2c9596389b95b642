//! Uses random bytes to check the properties from `tests/fuzz/` for frames, handshakes and the log.

#[path = "../../../tests/fuzz/src/frames.rs"]
mod frames;
#[path = "../../../tests/fuzz/src/handshake.rs"]
mod handshake;
#[path = "../../../tests/fuzz/src/wal.rs"]
mod wal;

use proptest::prelude::*;
use testkit::{gauge, tape};

fn tapes() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..700)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_500))]

    #[test]
    fn frame_properties_hold(tape in tapes()) {
        frames::holds(&tape);
    }

    #[test]
    fn handshake_properties_hold(tape in tapes()) {
        handshake::holds(&tape);
    }

    #[test]
    fn log_properties_hold(tape in tapes()) {
        wal::holds(&tape);
    }
}
