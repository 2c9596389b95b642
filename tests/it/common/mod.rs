//! Code shared by the tests that execute whole runs.

#[path = "../../../labrpc/tests/it/world/mod.rs"]
pub mod bare_world;
pub mod read_performance;
pub mod shard_performance;
pub mod throughput;

/// The seeds of a targeted scenario, each of which must reveal its bug. That is promised only for
/// the first 20 seeds, so any value of `SHARDLAB_SEEDS` selects exactly those.
#[cfg(feature = "zoo")]
pub fn targeted_seeds() -> std::ops::Range<u64> {
    if std::env::var_os("SHARDLAB_SEEDS").is_some() { 0..20 } else { 0..3 }
}

/// Defines a test for each scenario, and `NAMES`, a list of their names.
macro_rules! scenarios {
    ($($name:ident,)+) => {
        $(
            #[test]
            fn $name() {
                let name = stringify!($name).replace('_', "-");
                let seeds = sim::testing::seeds_or(10);
                sim::testing::passes_for(&shardlab::suites::raft(), &name, seeds);
            }
        )+

        pub const NAMES: &[&str] = &[$(stringify!($name)),+];
    };
}
pub(crate) use scenarios;

/// Asserts that every scenario of the suite `raft` with one of these origins has a test.
pub fn assert_all_tested(groups: &[sim::scenario::Origin], tested: &[&[&str]]) {
    let tested: Vec<String> =
        tested.iter().copied().flatten().map(|name| name.replace('_', "-")).collect();
    let suite = shardlab::suites::raft();
    let scenarios = suite.scenarios.iter().filter(|scenario| groups.contains(&scenario.origin));
    let missing: Vec<&str> = scenarios
        .map(|scenario| scenario.name)
        .filter(|name| !tested.iter().any(|it| it == name))
        .collect();
    assert!(missing.is_empty(), "these scenarios have no test: {missing:?}");
}
