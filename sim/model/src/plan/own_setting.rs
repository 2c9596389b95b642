//! The settings that a system adds to those of the laboratory.

/// A setting of one system.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct OwnSetting {
    /// The key in the `settings` of a plan. A dot tells it from those of the laboratory.
    pub name: &'static str,
    /// The values that a plan may set, the default first. A swarm draws each position equally
    /// often.
    pub values: &'static [u64],
    /// What the value means.
    pub about: &'static str,
}

impl OwnSetting {
    /// A setting with a name such as `library.option`.
    ///
    /// # Panics
    /// If the name has no dot, or if there is no value.
    pub const fn new(name: &'static str, values: &'static [u64], about: &'static str) -> Self {
        let mut dot = 0;
        while dot < name.len() && name.as_bytes()[dot] != b'.' {
            dot += 1;
        }
        assert!(dot < name.len() && !values.is_empty(), "a setting needs a dot and a value");
        OwnSetting { name, values, about }
    }

    /// The value in the run of this node.
    pub fn get(&self, env: &labrpc::Env) -> u64 {
        env.tuning().get(self.name).unwrap_or(self.values[0])
    }
}
