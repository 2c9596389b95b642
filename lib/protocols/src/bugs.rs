//! The planted bugs of this package. `src/bugs/pipelines.rs` of shardlab describes them.

/// True if the backend plants the bug with this name. Always false without the feature `zoo`.
macro_rules! bug {
    ($backend:expr, $name:literal) => {
        (cfg!(feature = "zoo") && $backend.plants($name))
    };
}
pub(crate) use bug;
