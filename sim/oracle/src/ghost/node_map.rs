//! A map by node, for the checks that look at each message.

use labrpc::NodeId;

/// An array with a slot for each node. The ids in a plan are small.
pub(crate) struct NodeMap<T>(Vec<Option<T>>);

impl<T> NodeMap<T> {
    pub fn get(&self, node: &NodeId) -> Option<&T> {
        self.0.get(node.slot())?.as_ref()
    }

    pub fn get_mut(&mut self, node: &NodeId) -> Option<&mut T> {
        self.0.get_mut(node.slot())?.as_mut()
    }

    #[inline]
    pub fn slot(&mut self, node: NodeId) -> &mut Option<T> {
        if self.0.len() <= node.slot() {
            self.grow(node);
        }
        &mut self.0[node.slot()]
    }

    #[cold]
    fn grow(&mut self, node: NodeId) {
        self.0.resize_with(node.slot() + 1, || None);
    }

    pub fn insert(&mut self, node: NodeId, value: T) {
        *self.slot(node) = Some(value);
    }

    pub fn remove(&mut self, node: &NodeId) -> Option<T> {
        self.0.get_mut(node.slot())?.take()
    }
}

impl<T> Default for NodeMap<T> {
    fn default() -> NodeMap<T> {
        NodeMap(Vec::new())
    }
}
