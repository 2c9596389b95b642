//! Bugs that need a message that arrives after the event that makes it stale.

named_bugs! {}
