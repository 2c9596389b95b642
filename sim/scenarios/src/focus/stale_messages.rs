//! The focus `stale-messages`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "stale-messages", about: "", weight: |_| 2, install: |_, _, _| {} };
