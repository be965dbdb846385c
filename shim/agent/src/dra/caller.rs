//! The other end of a call.

use std::time::Duration;

use quorate_shim::clock::Instant;

/// DRANET, while it waits for an answer.
pub struct Caller {
    /// When the connection was accepted.
    pub(super) since: Instant,
    is_gone: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Caller {
    /// A caller that has just connected. `is_gone` must look at the connection each time, since a request can be read long
    /// after its caller has left.
    pub fn new(is_gone: impl Fn() -> bool + Send + Sync + 'static) -> Caller {
        Caller { since: Instant::now(), is_gone: Box::new(is_gone) }
    }

    /// What is left of a time limit that began with the call.
    pub(super) fn left_of(&self, limit: Duration) -> Duration {
        limit.saturating_sub(self.since.elapsed())
    }

    /// Whether it has closed the connection.
    pub(super) fn is_gone(&self) -> bool {
        (self.is_gone)()
    }
}
