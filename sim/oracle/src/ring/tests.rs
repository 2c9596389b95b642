//! The cases of the oracle that no planted bug reaches.

use super::*;

const QUORUMS: RingQuorums = RingQuorums { r: 2, w: 2, sloppy: false };

fn write(oracle: &mut RingOracle, key: &'static str, value: &'static str, outcome: WriteOutcome) {
    let (key, value) = (key.into(), Some(value.into()));
    oracle.client_step(1, &RingClientStep::Write { key, value, quorums: QUORUMS });
    oracle.client_step(1, &RingClientStep::Written(outcome));
}

/// Returns the checks that this read violates.
fn read(oracle: &mut RingOracle, values: &[&'static str]) -> Vec<&'static str> {
    oracle.client_step(2, &RingClientStep::Get { key: "k".into(), quorums: QUORUMS });
    let values = values.iter().map(|value| Bytes::from(*value)).collect();
    oracle.client_step(2, &RingClientStep::Got(Some(values)));
    oracle.violations.drain(..).map(|(check, _)| check).collect()
}

#[test]
fn only_a_value_that_may_have_been_written_to_the_key_can_be_read() {
    let oracle = &mut RingOracle::new(3);
    write(oracle, "k", "unknown", WriteOutcome::Unknown);
    write(oracle, "k", "refused", WriteOutcome::Refused);
    write(oracle, "other", "elsewhere", WriteOutcome::Acknowledged);
    assert!(read(oracle, &[]).is_empty() && read(oracle, &["unknown"]).is_empty());
    for phantom in ["refused", "elsewhere", "invented"] {
        assert_eq!(read(oracle, &[phantom]), ["no-phantom"], "{phantom}");
    }
    assert_eq!(read(oracle, &["unknown", "unknown"]), ["no-false-conflict"]);
}

#[test]
fn a_write_may_be_lost_only_with_w_disks() {
    let oracle = &mut RingOracle::new(3);
    write(oracle, "k", "a", WriteOutcome::Acknowledged);
    for expected in [1, 0] {
        oracle.disk_lost(false);
        oracle.check_final_states(&RingStates::new());
        assert_eq!(oracle.violations.drain(..).count(), expected);
        assert_eq!(oracle.waived.len(), 1 - expected);
    }
}
