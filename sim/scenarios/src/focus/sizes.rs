//! The focus `sizes`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "sizes", about: "", weight: |_| 2, install: |_, _, _| {} };
