//! The focus `lost-data`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "lost-data", about: "", weight: |_| 2, install: |_, _, _| {} };
