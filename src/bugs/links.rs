//! Bugs that need a narrow link.

named_bugs! {}
