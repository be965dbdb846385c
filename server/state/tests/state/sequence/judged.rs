//! Hides the panics of failed attempts: proptest tries thousands of smaller sequences, and only the
//! last one matters.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

use proptest::test_runner::{TestCaseError, TestCaseResult};

use crate::recordings::Tape;

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    static SAID: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Runs assertions, and turns a panic into a failed test case.
pub(crate) fn judged(judgement: impl FnOnce()) -> TestCaseResult {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let loud = take_hook();
        set_hook(Box::new(move |info| {
            if QUIET.get() {
                SAID.replace(info.to_string());
            } else {
                loud(info);
            }
        }));
    });
    let _tape = Tape::start();
    QUIET.set(true);
    let result = catch_unwind(AssertUnwindSafe(judgement));
    QUIET.set(false);
    // The payload has the message, but not the source location, which only the hook gets.
    result.map_err(|_payload| TestCaseError::fail(SAID.take()))
}
