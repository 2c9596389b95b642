//! Settings by name, with which a simulation changes what is constant on real nodes.
//!
//! A limit of a megabyte is never reached in a run of twenty seconds. So code asks for each such
//! limit by name, and a run may lower it. The module `settings` has the names.

use std::sync::Arc;

/// The settings and the planted bug of a run. They are equal on all nodes and in all boots. The
/// default has none of them.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Tuning(Option<Arc<Tuned>>);

#[derive(PartialEq, Eq, Debug)]
struct Tuned {
    settings: Vec<(&'static str, u64)>,
    bug: Option<String>,
}

impl Tuning {
    /// These values by name, and the name of a planted bug.
    pub fn new(settings: Vec<(&'static str, u64)>, bug: Option<String>) -> Tuning {
        Tuning((!settings.is_empty() || bug.is_some()).then(|| Arc::new(Tuned { settings, bug })))
    }

    /// The value of a setting, if the run has set it.
    #[inline]
    pub fn get(&self, name: &str) -> Option<u64> {
        self.0.as_ref()?.get(name)
    }

    /// The limit `usual`, unless the run has set a lower one.
    #[inline]
    pub fn limit<T: TryFrom<u64> + Ord + Copy>(&self, name: &str, usual: T) -> T {
        self.get(name).and_then(|set| T::try_from(set).ok()).map_or(usual, |set| set.min(usual))
    }

    /// Whether the run plants the bug with this name. Always false without the feature `zoo`.
    #[inline]
    pub fn plants(&self, bug: &str) -> bool {
        cfg!(feature = "zoo") && self.0.as_ref().is_some_and(|it| it.bug.as_deref() == Some(bug))
    }
}

impl Tuned {
    fn get(&self, name: &str) -> Option<u64> {
        self.settings.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_lowers_its_own_limit_and_never_raises_it() {
        let tuning = Tuning::new(vec![("rows", 300)], None);
        assert_eq!(tuning.limit("rows", 1_000_usize), 300);
        assert_eq!(tuning.limit("rows", 200_u64), 200);
        assert_eq!(tuning.limit("rows", 200_u8), 200);
        assert_eq!(tuning.limit("bytes", 1_000), 1_000);
    }
}
