//! The cases at the edge of each rule, which the example nodes do not reach for certain.

use super::WorkloadCheckers;
use super::logs::KafkaLog;
use labrpc::Time;
use serde_json::json;
use std::time::Duration;

#[test]
fn ids_are_compared_as_exact_json_values() {
    let mut ids = WorkloadCheckers::default().ids;
    let long = ["100000000000000000000000001", "100000000000000000000000002"];
    for id in ["1", "\"1\"", long[0], long[1], r#"{"a":1,"b":2}"#] {
        assert_eq!(ids.issued("n1", id), Ok(()));
    }
    assert!(ids.issued("n2", long[0]).is_err() && ids.issued("n2", r#"{"b":2, "a":1}"#).is_err());
}

#[test]
fn a_counter_may_have_any_subset_of_the_uncertain_additions() {
    let mut counter = WorkloadCheckers::default().counter;
    counter.add(10, true);
    [4, -5, 1].into_iter().for_each(|delta| counter.add(delta, false));
    let valid = (0..20).filter(|value| counter.final_read("n1", *value).is_ok());
    assert_eq!(Vec::from_iter(valid), [5, 6, 9, 10, 11, 14, 15]);
}

#[test]
fn an_element_must_stay_once_it_is_acknowledged_or_read() {
    let mut set = WorkloadCheckers::default().set;
    let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
    (0..3).for_each(|element| assert_eq!(set.new_element("n1"), element));
    set.acknowledged(0, at(1));
    assert_eq!(set.read("n2", [at(4), at(6)], &[json!(1)], false), Ok(()));
    assert_eq!(set.stable_latencies(), [3, 0].map(Duration::from_secs));
    for (read, is_valid) in
        [(json!([1, 0]), true), (json!([0]), false), (json!([1]), false), (json!([0, 1, 3]), false)]
    {
        assert_eq!(set.read("n2", [at(9); 2], read.as_array().unwrap(), true).is_ok(), is_valid);
    }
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
