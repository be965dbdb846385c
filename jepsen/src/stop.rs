//! Waiting that ends early when a run stops.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// How often a waiting task checks whether it has to stop.
const CHECK: Duration = Duration::from_millis(50);

/// Waits until a moment, or until `stop` is set. False in the second case.
pub(crate) async fn wait_until(moment: Instant, stop: &AtomicBool) -> bool {
    loop {
        if stop.load(Ordering::Relaxed) {
            return false;
        }
        let left = moment.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return true;
        }
        sleep(left.min(CHECK)).await;
    }
}
