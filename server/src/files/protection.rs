//! The credentials that a store demands. A backup records them, so that a restore can keep them.

use serde::{Deserialize, Serialize};

/// What the node ports of a store demand.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Protection {
    pub has_secret: bool,
    pub has_tls: bool,
}

impl Protection {
    /// What `target` lacks to protect data as well as this store. Certificates replace a secret.
    pub fn lacking_in(self, target: Protection) -> Option<&'static str> {
        match (self, target) {
            (_, Protection { has_tls: true, .. }) => None,
            (Protection { has_tls: true, .. }, _) => Some("TLS"),
            _ => (self.has_secret && !target.has_secret).then_some("a shared secret"),
        }
    }
}
