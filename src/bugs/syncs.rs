//! Bugs that need a failed sync whose data stays readable.

named_bugs! {}
