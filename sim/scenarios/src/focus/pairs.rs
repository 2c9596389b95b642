//! The focus `pairs`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "pairs", about: "", weight: |_| 2, install: |_, _, _| {} };
