//! The cases at the edge of each rule, which the example nodes do not reach for certain.

use super::logs::KafkaLog;
use super::set::SetElements;

#[test]
fn an_element_must_stay_once_it_is_acknowledged_or_read() {
    let mut set = SetElements::default();
    (0..3).for_each(|element| assert_eq!(set.new_element("n1"), element));
    set.acknowledged(0, 1);
    assert_eq!(set.read("n2", [4, 6], [Ok(1)], false), Ok(()));
    assert_eq!(Vec::from_iter(set.unstable_spans()), [[1, 4], [6, 6]]);
    for (read, is_valid) in [(&[1, 0][..], true), (&[0], false), (&[1], false), (&[0, 1, 3], false)]
    {
        assert_eq!(set.read("n2", [9; 2], read.iter().copied().map(Ok), true).is_ok(), is_valid);
    }
    assert!(set.read("n2", [9; 2], [Err("x".into())], false).unwrap_err().contains("`x`"));
}

#[test]
fn each_anomaly_of_a_log_has_its_name() {
    let expect = |name: &str, steps: fn(&mut KafkaLog) -> Result<(), String>| {
        let mut log = KafkaLog::default();
        (1..=3).for_each(|message| log.sending(message));
        log.sent("n1", 1, [10, 1]).unwrap();
        let verdict = format!("{:?}", steps(&mut log).and(log.check_all_polled()));
        assert!(verdict.contains(name), "{name}: {verdict}");
    };
    expect("Ok", |log| {
        log.polled("n1", 0, &[[20, 2]]).and(log.polled("n1", 0, &[[10, 1], [20, 2]]))
    });
    expect("lost write", |log| log.polled("n1", 0, &[[20, 2]]));
    expect("inconsistent offsets", |log| log.sent("n2", 2, [10, 2]));
    expect("duplicate", |log| log.polled("n1", 0, &[[10, 1], [11, 1]]));
    expect("no client sent", |log| log.polled("n1", 0, &[[11, 4]]));
    expect("nonmonotonic send", |log| log.sent("n1", 1, [9, 2]));
    expect("nonmonotonic poll", |log| log.polled("n1", 11, &[[10, 1]]));
    expect("poll skip", |log| log.polled("n1", 0, &[[9, 2], [11, 3]]));
    expect("poll skip", |log| log.polled("n1", 11, &[[12, 3]]).and(log.sent("n2", 2, [11, 2])));
    expect("aborted read", |log| log.refused(2).and(log.polled("n1", 0, &[[11, 2]])));
    expect("aborted read", |log| log.polled("n1", 0, &[[11, 2]]).and(log.refused(2)));
}

#[test]
fn a_whole_log_has_each_message_that_was_acknowledged_or_polled() {
    let mut log = KafkaLog::default();
    (1..=3).for_each(|message| log.sending(message));
    log.sent("n1", 1, [10, 1]).unwrap();
    log.polled("n2", 0, &[[10, 1], [11, 2]]).unwrap();
    assert_eq!(log.check_whole("n3", &[[10, 1], [11, 2]]), Ok(()));
    assert!(log.check_whole("n3", &[[10, 1]]).unwrap_err().contains("message 2 at offset 11"));
}
