//! A student's compiled Raft, and the kinds of its calls.

use crate::checkout::GoCheckout;
use sim::prelude::Kind;
use sim_wasm::GuestModule;

/// The kind of a call whose handler the source does not show.
const OTHER: Kind = Kind::new("call");

#[derive(Clone)]
pub(crate) struct GoRaft {
    pub(crate) part: &'static str,
    pub(crate) checkout: &'static GoCheckout,
    pub(crate) module: GuestModule,
    /// The calls for votes, for snapshots and for entries. A wrong guess only misdirects a fault.
    pub(crate) kinds: [&'static [Kind]; 3],
}

impl GoRaft {
    pub(crate) fn kind_of(&self, request: &[u8]) -> Kind {
        let method = split_request(request).0.rsplit(|byte| *byte == b'.').next();
        let mut all = self.kinds.into_iter().flatten();
        *all.find(|kind| Some(kind.name().as_bytes()) == method).unwrap_or(&OTHER)
    }
}

/// A request is a line with its method, and its arguments.
pub(crate) fn split_request(request: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = request.splitn(2, |byte| *byte == b'\n');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
