//! Puts whose keys and values a plan chooses.

use serde::{Deserialize, Serialize};

/// A put whose value the plan chooses: the key, the value and the version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExactPut(pub String, pub String, pub u32);

impl ExactPut {
    /// Puts that tempt a server to take a shortcut: empty and equal values, and similar keys.
    pub fn unusual() -> impl Iterator<Item = ExactPut> {
        let equal = [("e", "x", 0), ("e", "x", 0), ("e", "x", 1), ("e", "x", 1), ("e", "x", 9)];
        let empty = [("e", "", 2), ("e", "y", 0), ("", "z", 0), ("never", "x", 1)];
        let similar = [("E", " a b,c:d|\n", 0), ("e ", "é", 0), ("e:1", "1", 0)];
        let all = equal.into_iter().chain(empty).chain(similar);
        all.map(|(key, value, version)| ExactPut(key.into(), value.into(), version))
    }
}
