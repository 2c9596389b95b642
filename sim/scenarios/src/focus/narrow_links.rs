//! The focus `narrow-links`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "narrow-links", about: "", weight: |_| 2, install: |_, _, _| {} };
