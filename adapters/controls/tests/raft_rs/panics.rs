//! Tells the panics of the library apart by their lines, because `unwrap` has only one message.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

#[track_caller]
pub fn assert_panics<T>(place: &str, text: &str, action: impl FnOnce() -> T) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            LAST_PANIC.set(info.to_string());
            print(info);
        }));
    });
    assert!(panic::catch_unwind(AssertUnwindSafe(action)).is_err(), "no panic at {place}");
    let report = LAST_PANIC.take();
    assert!(report.contains(&format!("{place}:")) && report.contains(text), "{report}");
}
