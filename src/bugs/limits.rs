//! Bugs that need a size that crosses a limit.

named_bugs! {}
