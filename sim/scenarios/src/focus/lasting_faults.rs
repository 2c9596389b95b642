//! The focus `lasting-faults`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "lasting-faults", about: "", weight: |_| 2, install: |_, _, _| {} };
