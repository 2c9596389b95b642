//! How a lab declares the bugs that can be planted in it.
//!
//! A planted bug is a common mistake that `--bug NAME` switches on, to show that the checks find
//! it. Until then, `bug!` does nothing as a statement, and is false as a condition.
//!
//! | form | if the bug is planted |
//! |---|---|
//! | `bug!(self, Name => return true);` | runs the statement |
//! | `bug!(self, Name => let index = index.next());` | replaces the correct value of a variable |
//! | `is_current \|\| bug!(self, Name)` | is true |
//!
//! These forms read `self.config.bug`. Code without a configuration asks the [`labrpc::Tuning`] of
//! its node instead: `bug!(in tuning, Name)`.
//!
//! A bug that needs more than one line calls a function in its lab's `bugs` folder.
//! `cargo xtask strip-bugs` writes a copy of the labs without any of them.
//!
//! Without the feature `zoo`, `bug!` is the constant `false` and the compiler removes the branch.

/// Declares a constant of [`Bug`](crate::Bug) for each row, and the list `ROWS`. In each row,
///
/// * `suite` is the suite that finds the bug;
/// * `difficulty` is an estimate from before the bug existed. If the estimate was made later,
///   `(Easy, because "...")` gives the reason;
/// * `directed` names the scenario that is made for the bug, and the check that reports the bug
///   there first. A bug without one measures whether the swarms reach its situation.
macro_rules! bugs {
    ($($(#[doc = $doc:expr])+ $name:ident = $label:literal {
        suite: $suite:literal,
        layer: $layer:ident,
        difficulty: $difficulty:tt,
        rule: $rule:literal,
        $(directed: $directed:expr,)?
    })+) => {
        #[allow(non_upper_case_globals, reason = "the bugs are alternatives, like variants")]
        impl $crate::Bug {
            $($(#[doc = $doc])+ pub const $name: $crate::Bug = $crate::Bug::new($label);)+
        }

        pub(crate) const ROWS: &[$crate::bugs::BugRow] = &[$($crate::bugs::BugRow {
            bug: $crate::Bug::$name,
            suite: $suite,
            directed: &[$($directed)?],
            #[cfg(feature = "sim")]
            about: concat!($($doc),+),
            #[cfg(feature = "sim")]
            classification: $crate::bug_macros::classification!($layer, $difficulty, $rule),
        }),+];
    };
}
pub(crate) use bugs;

/// Plants a bug, in one of the forms above. Without a name, it is true for any bug.
macro_rules! bug {
    (in $tuning:expr, $bug:ident => let $value:ident = $wrong:expr) => {
        let $value = if bug!(in $tuning, $bug) { $wrong } else { $value };
    };
    (in $tuning:expr, $bug:ident => $wrong:expr) => {
        if bug!(in $tuning, $bug) {
            $wrong;
        }
    };
    (in $tuning:expr, $bug:ident) => {
        cfg!(feature = "zoo") && $tuning.plants($crate::Bug::$bug.name())
    };
    ($owner:expr, $bug:ident => let $value:ident = $wrong:expr) => {
        let $value = if bug!($owner, $bug) { $wrong } else { $value };
    };
    ($owner:expr, $bug:ident => $wrong:expr) => {
        if bug!($owner, $bug) {
            $wrong;
        }
    };
    ($owner:expr, $bug:ident) => {
        cfg!(feature = "zoo") && $owner.config.bug == Some($crate::Bug::$bug)
    };
    ($owner:expr) => {
        cfg!(feature = "zoo") && $owner.config.bug.is_some()
    };
}
pub(crate) use bug;

#[cfg(feature = "sim")]
macro_rules! classification {
    ($layer:ident, ($difficulty:ident, because $rationale:literal), $rule:literal) => {
        $crate::bug_macros::classification!($layer, $difficulty, $rule).with_rationale($rationale)
    };
    ($layer:ident, $difficulty:ident, $rule:literal) => {
        sim_model::system::BugClassification::new(
            sim_model::system::Layer::$layer,
            sim_model::system::Difficulty::$difficulty,
            $rule,
        )
    };
}
#[cfg(feature = "sim")]
pub(crate) use classification;
