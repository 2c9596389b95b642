//! The focus `damage`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "damage", about: "", weight: |_| 2, install: |_, _, _| {} };
