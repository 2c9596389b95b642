//! Checks a history with hints about its unknown outcomes.
//!
//! Each operation with an unknown outcome may take effect at any later time or never, so a few
//! dozen of them can exhaust any search. But the simulator sees what became of them.
//!
//! The checker does not trust these hints. A history is linearizable if any *completion* of it is:
//! a history in which each open operation has a reply or is left out (Herlihy and Wing, 1990,
//! section 2.2). Hints only select a completion. So a wrong hint cannot hide a violation.

use super::check_store;
use super::{Limits, Verdict};
use history::{At, Call, History, Outcome, Reply};

/// If the search needs more memory than this, the checker tries the hints.
const UNAIDED_MEMORY: usize = 4 << 20;

/// A hint: the system executed an operation, but no client received the reply.
#[derive(Clone, Copy, Debug)]
pub struct Execution<'a> {
    /// The operation.
    pub call: &'a Call,
    /// Its result.
    pub reply: &'a Reply,
    /// When it took effect.
    pub at: At,
}

/// Checks the history of a key/value store, like [`check`](super::check). The hints also say that
/// all other operations with an unknown outcome never took effect.
pub fn check_with_hints(history: &History, hints: Vec<Execution<'_>>, limits: Limits) -> Verdict {
    let is_explained = || check_store(&complete(history, hints), limits).is_ok();
    // Try without hints first, so that campaigns also test the search that real histories need.
    match check_store(history, Limits { memory: limits.memory.min(UNAIDED_MEMORY) }) {
        Verdict::Unknown(_) if is_explained() => Verdict::Ok,
        Verdict::Ok => Verdict::Ok,
        // With more memory, the search may find an earlier violation or a shorter counterexample.
        Verdict::Unknown(_) | Verdict::Violated(_) => check_store(history, limits),
    }
}

/// The completion that the hints select. A hint that fits no open operation is ignored.
fn complete(history: &History, mut hints: Vec<Execution<'_>>) -> History {
    let mut completion = history.clone();
    let all = completion.operations.iter_mut();
    let mut open = Vec::from_iter(all.filter(|it| it.outcome == Outcome::Unknown));
    hints.sort_by_key(|hint| hint.at);
    for Execution { call, reply, at } in hints {
        // Of the operations that fit, the latest overlaps the fewest others.
        if let Some(nth) = open.iter().rposition(|it| it.invoked < at && it.call == *call) {
            open.remove(nth).outcome = Outcome::Ok { reply: reply.clone(), at };
        }
    }
    for operation in open {
        operation.outcome = Outcome::Fail { at: operation.invoked };
    }
    completion
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nth: u64) -> At {
        At { nth, nanos: nth }
    }

    fn append(value: &'static str) -> Call {
        Call::Append { key: "k".into(), value: value.into() }
    }

    /// One client appends `a` without a reply, another reads this value, and a third one appends
    /// `b` without a reply.
    fn history(read: &'static str) -> History {
        let mut history = History::new();
        history.invoke(1, append("a"), at(10));
        let get = history.invoke(2, Call::Get { key: "k".into() }, at(20));
        let reply = Reply::Value { value: Some(read.into()), version: 1 };
        history.ret(get, Outcome::Ok { reply, at: at(30) });
        history.invoke(3, append("b"), at(40));
        history
    }

    /// Whether the history is linearizable if this append took effect at this event.
    fn is_explained(history: &History, value: &'static str, nth: u64) -> bool {
        let call = &append(value);
        let hint = Execution { call, reply: &Reply::Written { version: 1 }, at: at(nth) };
        let completion = complete(history, vec![hint]);
        assert!(completion.operations.iter().all(|operation| operation.returned().is_some()));
        check_store(&completion, Limits::default()).is_ok()
    }

    #[test]
    fn a_hint_completes_its_operation_and_all_others_are_left_out() {
        assert!(is_explained(&history("a"), "a", 15));
        assert!(!is_explained(&history("a"), "b", 45));
    }

    #[test]
    fn a_hint_cannot_invent_an_operation_or_move_it_before_its_invocation() {
        assert!(!is_explained(&history("c"), "c", 15));
        assert!(!is_explained(&history("b"), "b", 15));
        assert!(!is_explained(&history("b"), "b", 45));
    }
}
