//! The checks that only the Go labs have, and the form of advice.

use sim::prelude::*;

pub const DEADLOCK: &CheckInfo = &CheckInfo::external(
    "deadlock",
    "Within 3 s, `Make`, `GetState` and `Snapshot` return, and a service takes the next message \
     from `applyCh`",
    "the course's advice on locking",
    "Find the goroutine that holds a lock while it waits: in `Call`, on a channel such as \
     `applyCh`, or for the same lock. If there is none, a function has returned without `Unlock`.",
);

pub const LAB_INTERFACE: &CheckInfo = &CheckInfo::external(
    "lab-interface",
    "Each call reaches a handler that can decode it, and `GetState` and `Start` return the \
     current term",
    "the comments in the skeleton; Figure 2",
    "The names of handlers, and of all fields in their messages, begin with a capital letter. A \
     server adopts the term of a message only if that term is higher than its own.",
);

/// Checks, words of the message with `*` for a gap, the first part to which the advice applies, and
/// the advice.
pub type Advice = (&'static [&'static str], &'static str, &'static str, &'static str);

pub const UNORDERED_SAVES: Advice = (
    &["data-race"],
    "`persister`",
    "2",
    "Call `Save` while you still hold the lock. Otherwise an older state can be saved after a \
     newer one, and a restart then forgets a vote or an entry.",
);

pub(crate) const SHARED_ARGUMENTS: Advice = (
    &["data-race"],
    " encode",
    "2",
    "`Call` encodes its arguments and its reply without your lock, so give it a copy of each slice \
     and map, such as the entries. To see the other failures first, add `--disable data-race`.",
);

pub const OWN_PANIC: &str = "Either a type or a function of the skeleton differs from what \
    shardlab expects, or shardlab has a bug. If you have changed none of them, please report this.";

pub(crate) const MISUSED_TIMER: Advice = (
    &["panic"],
    "time.(*Ti",
    "2",
    "Call `Stop` and `Reset` only on the pointer that `time.NewTimer` or `time.NewTicker` has \
     returned. Check that it is set by then, and that it is not a copy of the struct: since Go \
     1.23, a call on a copy corrupts memory.",
);
