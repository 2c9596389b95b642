//! The focus `failed-syncs`.

use super::Focus;

pub(super) const FOCUS: Focus =
    Focus { name: "failed-syncs", about: "", weight: |_| 2, install: |_, _, _| {} };
