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
//! A bug that needs more than one line calls a function in its lab's `bugs` folder.
//! `cargo xtask strip-bugs` writes a copy of the labs without any of them.
//!
//! Without the feature `zoo`, `bug!` is the constant `false` and the compiler removes the branch.

/// Declares the enum `Bug` of a lab, its lists of bugs, and its macro `bug!`.
///
/// The first argument is always `($)`, because a macro cannot write a `$` itself. The second is the
/// module of the lab. The lists follow. Each has a name, and one row for each bug. A row that lacks
/// a field does not compile. In each row,
///
/// * `difficulty` is an estimate from before the bug existed. If the estimate was made later,
///   `(Easy, because "...")` gives the reason;
/// * `directed` names the scenario that is made for the bug, and the check that reports the bug
///   there first; `none` if no scenario of this suite can show the bug.
macro_rules! bugs {
    (($d:tt) $lab:ident $($list:ident $($(#[doc = $doc:expr])+ $name:ident = $label:literal {
        layer: $layer:ident,
        difficulty: $difficulty:tt,
        rule: $rule:literal,
        directed: $directed:tt,
    })+);+) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Bug {
            $($($(#[doc = $doc])+ $name,)+)+
        }

        impl Bug {
            $(
                /// The bugs of one list, in the order of their rows.
                pub const $list: &'static [Bug] = &[$(Bug::$name),+];
            )+

            /// The name on the command line and in plans.
            pub const fn name(self) -> &'static str {
                match self { $($(Bug::$name => $label),+),+ }
            }

            /// Says what is wrong, in one or two sentences.
            pub fn about(self) -> &'static str {
                match self { $($(Bug::$name => concat!($($doc),+).trim()),+),+ }
            }

            /// Returns these bugs as the laboratory lists them. Without the feature `zoo`, there
            /// are none.
            #[cfg(feature = "sim")]
            pub(crate) fn cards(bugs: &[Bug]) -> Vec<sim_model::system::BugInfo> {
                let planted = if cfg!(feature = "zoo") { bugs } else { &[] };
                planted.iter().map(|bug| bug.card()).collect()
            }

            #[cfg(feature = "sim")]
            fn card(self) -> sim_model::system::BugInfo {
                let (classification, directed) = match self {
                    $($(Bug::$name => (
                        $crate::bug_macros::classification!($layer, $difficulty, $rule),
                        $crate::bug_macros::directed!($directed),
                    )),+),+
                };
                let name = self.name();
                let about = self.about();
                sim_model::system::BugInfo { name, about, directed, classification: Some(classification) }
            }
        }

        /// Plants a bug if the configuration of `owner` selects it: see [`crate::bug_macros`].
        /// Without a name, it is true for any bug. For a name with a path, see [`crate::bugs`].
        #[allow(unused_macro_rules, reason = "not every lab needs each form")]
        macro_rules! bug {
            ($d owner:expr, $d ($d bug:ident)::+ => let $d value:ident = $d wrong:expr) => {
                let $d value = if bug!($d owner, $d ($d bug)::+) { $d wrong } else { $d value };
            };
            ($d owner:expr, $d ($d bug:ident)::+ => $d wrong:expr) => {
                if bug!($d owner, $d ($d bug)::+) {
                    $d wrong;
                }
            };
            ($d tuning:expr, $d kind:ident :: $d bug:ident) => {
                $crate::bugs::bug!($d tuning, $d kind :: $d bug)
            };
            ($d owner:expr, $d bug:ident) => {
                cfg!(feature = "zoo")
                    && $d owner.config.bug == Some($crate::$lab::bugs::Bug::$d bug)
            };
            ($d owner:expr) => {
                cfg!(feature = "zoo") && $d owner.config.bug.is_some()
            };
        }
        pub(crate) use bug;
    };
}
pub(crate) use bugs;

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

#[cfg(feature = "sim")]
macro_rules! directed {
    (($scenario:literal, $check:literal)) => {
        Some(($scenario, $check))
    };
    (none) => {
        None
    };
}
#[cfg(feature = "sim")]
pub(crate) use directed;
