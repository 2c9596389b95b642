//! Bugs that need a run in which the system gets much work done.

named_bugs! {}
