//! A limited number of slots for connections without authentication.
//!
//! An attacker could hold a connection open for ever, while an honest caller is done within moments. So when all slots are
//! taken, a new connection is not refused: the oldest one has to give its slot back, after it has had a fair time.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep_until};

/// Time that every connection gets, however many are waiting. An honest handshake or probe needs less.
const FAIR_TIME: Duration = Duration::from_secs(1);

/// All slots of one kind. A single task hands them out.
#[derive(Debug)]
pub(crate) struct ConnectionSlots {
    free: Arc<Semaphore>,
    /// Slots in use, the oldest first, each with the sender that asks for it back.
    taken: VecDeque<(Instant, oneshot::Sender<()>)>,
    most: usize,
}

/// A slot, which is free again when this is dropped. As a future, it resolves when the slot has to be given back.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    /// `None` once the slot was asked for.
    asked_for: Option<oneshot::Receiver<()>>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionSlots {
    pub(crate) fn new(most: usize) -> ConnectionSlots {
        ConnectionSlots { free: Arc::new(Semaphore::new(most)), taken: VecDeque::new(), most }
    }

    /// Waits for a slot: until one is free, or the oldest connection has had its time.
    pub(crate) async fn take(&mut self) -> ConnectionSlot {
        let permit = match self.free.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_all_taken) => self.wait().await,
        };
        if self.taken.len() >= 2 * self.most {
            self.forget_returned();
        }
        let (ask, asked_for) = oneshot::channel();
        self.taken.push_back((Instant::now(), ask));
        ConnectionSlot { asked_for: Some(asked_for), _permit: permit }
    }

    async fn wait(&mut self) -> OwnedSemaphorePermit {
        self.forget_returned();
        let oldest = self.taken.front().map_or_else(Instant::now, |(since, _)| *since);
        let returned = acquire(&self.free);
        tokio::pin!(returned);
        tokio::select! {
            biased;
            permit = &mut returned => return permit,
            () = sleep_until(oldest + FAIR_TIME) => {}
        }
        if let Some((_, ask)) = self.taken.pop_front()
            && ask.send(()).is_err()
        {
            tracing::trace!("a connection slot was returned just before it was asked for");
        }
        returned.await
    }

    fn forget_returned(&mut self) {
        self.taken.retain(|(_, ask)| !ask.is_closed());
    }
}

/// Waits for a permit.
pub(crate) async fn acquire(free: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    match free.clone().acquire_owned().await {
        Ok(permit) => permit,
        // The semaphore is never closed.
        Err(_closed) => std::future::pending().await,
    }
}

impl Future for ConnectionSlot {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if let Some(asked_for) = &mut self.asked_for {
            // An error means that the task that hands out slots has ended, because the process ends.
            if Pin::new(asked_for).poll(context).is_pending() {
                return Poll::Pending;
            }
            self.asked_for = None;
        }
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn the_oldest_connection_gives_way_after_a_fair_time() {
        let start = Instant::now();
        let mut slots = ConnectionSlots::new(2);
        let mut first = slots.take().await;
        let mut second = slots.take().await;
        assert!((&mut first).now_or_never().is_none(), "no other connection is waiting");
        let holder = tokio::spawn(async move {
            (&mut first).await;
            start.elapsed()
        });
        let third = slots.take().await;
        let held = holder.await.unwrap();
        assert!(held >= FAIR_TIME && start.elapsed() >= held, "{held:?}");
        assert!((&mut second).now_or_never().is_none(), "one slot was enough");
        drop(third);
        assert!(slots.take().now_or_never().is_some(), "a returned slot is free at once");
    }

    #[tokio::test]
    async fn a_returned_slot_is_used_before_a_connection_has_to_give_way() {
        let mut slots = ConnectionSlots::new(1);
        let mut first = slots.take().await;
        let returning = tokio::spawn(async move {
            tokio::task::yield_now().await;
            (&mut first).now_or_never()
        });
        slots.take().await;
        assert_eq!(returning.await.unwrap(), None);
    }

    #[tokio::test]
    async fn returned_slots_are_forgotten() {
        let mut slots = ConnectionSlots::new(3);
        for _ in 0..1000 {
            drop(slots.take().await);
        }
        assert!(slots.taken.len() <= 6, "{}", slots.taken.len());
    }
}
