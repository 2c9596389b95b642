//! `Debug` for the parts of a state machine.

/// Implements `Debug` with only these fields. The report of a failed simulation compares this text
/// between replicas, so it must leave out caches and whatever else may differ.
macro_rules! replicated_debug {
    ($name:ident $(<$parameter:ident>)?: $($field:ident),+) => {
        impl $(<$parameter: std::fmt::Debug>)? std::fmt::Debug for $name $(<$parameter>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name))$(.field(stringify!($field), &self.$field))+.finish()
            }
        }
    };
}

pub(crate) use replicated_debug;
