//! The list of a service's servers, which changes with the membership.

use labrpc::NodeId;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The servers of a service. Clones share one list, so an update reaches all clerks that use it.
#[derive(Clone, Debug)]
pub struct SharedServers(Arc<Mutex<Arc<[NodeId]>>>);

impl SharedServers {
    pub fn list(&self) -> Arc<[NodeId]> {
        self.lock().clone()
    }

    /// Replaces the list. An empty list is ignored: a service always has servers.
    pub fn set(&self, servers: &[NodeId]) {
        let mut known = self.lock();
        if !servers.is_empty() && **known != *servers {
            *known = servers.into();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Arc<[NodeId]>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<Vec<NodeId>> for SharedServers {
    fn from(servers: Vec<NodeId>) -> SharedServers {
        SharedServers(Arc::new(Mutex::new(servers.into())))
    }
}
