//! Bugs that need damage to a leader, during a transfer or a repair, or while peers lag.

named_bugs! {}
