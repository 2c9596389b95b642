//! The cases at the edge of each rule, which the example nodes do not reach for certain.

use super::WorkloadCheckers;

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
