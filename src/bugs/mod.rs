//! Planted bugs that a run selects by name, through [`labrpc::Tuning`].
//!
//! Programs match on the enums `Bug` of the labs, so those cannot gain a variant. The rules of
//! [`crate::bug_macros`] hold here too. Each file has the bugs that need one kind of situation.
//! They have no targeted scenario: they measure whether the swarms reach that situation.

/// Declares a constant with the name of each bug, and the function `cards`. `suite` is the suite
/// whose swarm finds the bug.
macro_rules! named_bugs {
    ($($(#[doc = $doc:expr])+ $name:ident = $label:literal {
        suite: $suite:literal,
        layer: $layer:ident,
        difficulty: $difficulty:tt,
        rule: $rule:literal,
    })*) => {
        $($(#[doc = $doc])+ pub(crate) const $name: &str = $label;)*

        #[cfg(feature = "sim")]
        pub(super) fn cards() -> Vec<(&'static str, sim_model::system::BugInfo)> {
            vec![$(($suite, sim_model::system::BugInfo {
                name: $name,
                about: concat!($($doc),+).trim(),
                directed: None,
                classification: Some(
                    $crate::bug_macros::classification!($layer, $difficulty, $rule)
                ),
            })),*]
        }
    };
}

pub(crate) mod commands;
pub(crate) mod damage;
pub(crate) mod limits;
pub(crate) mod links;
pub(crate) mod pairs;
pub(crate) mod space;
pub(crate) mod stale;
pub(crate) mod syncs;
pub(crate) mod work;

/// True if the run plants this bug: `bug!(tuning, limits::NAME)`. The macros of the labs accept the
/// same form.
macro_rules! bug {
    ($tuning:expr, $kind:ident :: $name:ident) => {
        cfg!(feature = "zoo") && $tuning.plants($crate::bugs::$kind::$name)
    };
}
pub(crate) use bug;

/// The bugs of a suite, as the laboratory lists them. Without the feature `zoo`, there are none.
#[cfg(feature = "sim")]
pub(crate) fn cards(suite: &str) -> Vec<sim_model::system::BugInfo> {
    let kinds = [
        limits::cards,
        damage::cards,
        stale::cards,
        pairs::cards,
        work::cards,
        syncs::cards,
        links::cards,
        commands::cards,
        space::cards,
    ];
    let all = kinds.into_iter().flat_map(|cards| cards());
    all.filter(|(of, _)| cfg!(feature = "zoo") && *of == suite).map(|(_, card)| card).collect()
}
