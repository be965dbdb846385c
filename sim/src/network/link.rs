//! One direction of a connection: how long a message takes, and whether it arrives.

use std::time::Duration;

use rand::RngExt;

use super::{Inner, Net, Quality, Service};
use crate::event::Moment;
use crate::runtime::{ProcessId, world};

/// A connection breaks if a side hears nothing for this long.
pub(super) const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// Delay until a lost message is sent again.
const RESEND_AFTER: Duration = Duration::from_millis(200);
/// Time between two checks whether a cut link is restored.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// A link from one name to another.
#[derive(Clone)]
pub(super) struct Link {
    pub(super) net: Net,
    pub(super) from: String,
    pub(super) to: String,
}

/// The connection broke.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection broke")]
pub(super) struct ConnectionBroken;

impl Inner {
    pub(super) fn quality(&self) -> &Quality {
        self.worse.as_ref().unwrap_or(&self.usual)
    }
}

impl Link {
    /// The link in the opposite direction.
    pub(super) fn back(&self) -> Link {
        Link { net: self.net.clone(), from: self.to.clone(), to: self.from.clone() }
    }

    /// The service at its end, with its process.
    pub(super) fn service(&self) -> Option<(ProcessId, Service)> {
        self.net.0.lock().services.get(&self.to).cloned()
    }

    /// Draws when a message that is sent now arrives. A cut can delay it further.
    pub(super) fn arrival(&self) -> Result<Moment, ConnectionBroken> {
        let mut inner = self.net.0.lock();
        let quality = inner.quality().clone();
        let usual = *inner.usual.delay.end();
        let (mut delay, lost, breaks) = world::rng(|rng| {
            let delay = rng.random_range(quality.delay);
            (delay, rng.random_bool(quality.loss), rng.random_bool(0.2))
        });
        if lost {
            inner.counters.lost += 1;
            if breaks {
                return Err(ConnectionBroken);
            }
            delay += RESEND_AFTER;
        }
        inner.counters.delayed += u64::from(delay > usual);
        Ok(world::after(delay))
    }

    pub(super) fn is_cut(&self) -> bool {
        let mut inner = self.net.0.lock();
        let cut = inner.cuts.iter().find(|(from, to)| *from == self.from && *to == self.to);
        let Some(way) = cut.cloned() else { return false };
        *inner.stopped.entry(way).or_default() += 1;
        true
    }

    /// Waits until a message arrives. An error if the link stays cut for so long that the connection breaks.
    pub(super) async fn arrive(&self, at: Moment) -> Result<(), ConnectionBroken> {
        world::sleep(Duration::from_nanos(at.saturating_sub(world::now()))).await;
        let patience = world::after(KEEP_ALIVE);
        while self.is_cut() {
            if world::now() >= patience {
                return Err(ConnectionBroken);
            }
            world::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Sends a message, and waits until it arrives.
    pub(super) async fn carry(&self) -> Result<(), ConnectionBroken> {
        match self.arrival() {
            Ok(at) => self.arrive(at).await,
            Err(broken) => {
                world::sleep(KEEP_ALIVE).await;
                Err(broken)
            }
        }
    }
}
