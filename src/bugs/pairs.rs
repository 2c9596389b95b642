//! Bugs that need a certain fault during a certain activity.

named_bugs! {}
