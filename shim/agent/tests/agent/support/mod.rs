//! Helpers for all tests.

pub(crate) mod node;
pub(crate) mod server;

pub(crate) use node::{Agent, Node};
pub(crate) use server::{Reply, Server};

use std::path::Path;
use std::time::{Duration, Instant};

/// Time limit for things that a healthy agent does within a second, on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// Repeats a question until the answer is `Some`.
pub(crate) fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(start.elapsed() < PATIENCE, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Waits until a condition holds.
pub(crate) fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    until(what, || holds().then_some(()));
}

/// Removes a folder in which a running agent writes, which may need several attempts.
pub(crate) fn remove_used_folder(path: &Path) {
    until("the removal of a folder", || std::fs::remove_dir_all(path).ok());
}
