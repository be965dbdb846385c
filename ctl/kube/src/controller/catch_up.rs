//! Lets a healing wait until objects and labels are applied to the new cluster. They may have changed during the outage.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// The recovery that waits, and how far each task is.
#[derive(Default)]
pub(super) struct CatchUp {
    /// The incarnation that recovers.
    asked: watch::Sender<String>,
    /// For each task, what was asked when its last complete round began.
    done: Mutex<Vec<watch::Receiver<String>>>,
}

/// The part of one task.
pub(super) struct Follower {
    asked: watch::Receiver<String>,
    begun: String,
    done: watch::Sender<String>,
}

impl CatchUp {
    /// Adds a task to wait for.
    pub(super) fn follow(&self) -> Follower {
        let done = watch::Sender::default();
        self.tasks().push(done.subscribe());
        Follower { asked: self.asked.subscribe(), begun: String::new(), done }
    }

    /// Asks every task for a round. Returns false if that was done for this incarnation already.
    pub(super) fn ask(&self, incarnation: &str) -> bool {
        self.asked
            .send_if_modified(|old| std::mem::replace(old, incarnation.to_owned()) != incarnation)
    }

    /// Whether every task has completed a round that began after the last request.
    pub(super) fn is_done(&self) -> bool {
        self.tasks().iter().all(|done| *done.borrow() == *self.asked.borrow())
    }

    fn tasks(&self) -> MutexGuard<'_, Vec<watch::Receiver<String>>> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Follower {
    pub(super) fn begin_round(&mut self) {
        self.begun.clone_from(&self.asked.borrow_and_update());
    }

    /// After a round that has left nothing to do.
    pub(super) fn complete_round(&self) {
        self.done.send_replace(self.begun.clone());
    }

    /// Returns when a round is asked for.
    pub(super) async fn asked(&mut self) {
        // The sender lives as long as the controller.
        drop(self.asked.changed().await);
    }
}
