//! The queue of the writer.
//!
//! Its length has no limit, because openraft's core must never block. Instead, a semaphore limits the bytes of all queued
//! entries: `append` waits for its permits before it queues anything.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, oneshot};

use super::super::stop_reason::StopReason;
use crate::types::{Entry, LogId, Vote};

/// Receives the result once a command is durable.
pub(super) type Done = oneshot::Sender<Result<(), Arc<StopReason>>>;

/// Reports a finished append to openraft. (openraft's own type for this depends on the runtime.)
pub(super) type Flushed = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A queued write.
pub(super) enum Command {
    /// Store entries.
    Append { entries: Vec<Entry>, flushed: Flushed, permits: OwnedSemaphorePermit },
    /// Store the vote.
    Vote { vote: Vote, done: Done },
    /// Delete the entries after that one.
    Truncate { after: Option<LogId> },
    /// Delete the entries up to that one. Need not be durable.
    Purge { upto: LogId },
    /// Store the committed log id. Need not be durable.
    Committed { committed: Option<LogId> },
    /// Sync all earlier writes.
    Barrier { done: Done },
}

#[derive(Default)]
struct Waiting {
    commands: Vec<Command>,
    /// Whether one of the commands cannot wait.
    is_due: bool,
    closed: bool,
}

/// The queue of one writer.
#[derive(Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    /// Stores at most one wake-up, for the one writer.
    ready: Notify,
}

impl Queue {
    /// Adds a command. Returns it if the queue is closed.
    pub(super) fn push(&self, command: Command) -> Result<(), Command> {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return Err(command);
        }
        // A commit index alone is not worth waking the writer. It is written with the next command, or at the end.
        if matches!(command, Command::Committed { .. }) {
            waiting.commands.pop_if(|last| matches!(last, Command::Committed { .. }));
            waiting.commands.push(command);
            return Ok(());
        }
        waiting.commands.push(command);
        waiting.is_due = true;
        drop(waiting);
        self.ready.notify_one();
        Ok(())
    }

    /// Waits for commands, and returns all that are queued. `None` once the queue is closed and empty.
    pub(super) async fn take(&self) -> Option<Vec<Command>> {
        loop {
            {
                let mut waiting = self.waiting.lock();
                if std::mem::take(&mut waiting.is_due) || waiting.closed {
                    return Some(std::mem::take(&mut waiting.commands))
                        .filter(|all| !all.is_empty());
                }
            }
            // A command that was added since has left a wake-up, so this returns at once.
            self.ready.notified().await;
        }
    }

    /// Closes the queue for new commands.
    pub(super) fn close(&self) {
        self.waiting.lock().closed = true;
        self.ready.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command() -> Command {
        Command::Truncate { after: None }
    }

    #[test]
    fn only_the_last_commit_index_is_written_and_it_waits_for_another_command_or_the_end() {
        let queue = Queue::default();
        let taken = || futures::FutureExt::now_or_never(queue.take()).flatten();
        let commit = |index| {
            assert!(
                queue
                    .push(Command::Committed { committed: Some(LogId::new_term_index(1, index)) })
                    .is_ok()
            )
        };
        (1..=3).for_each(commit);
        assert!(taken().is_none());
        assert!(queue.push(command()).is_ok());
        assert!(
            matches!(taken().unwrap()[..], [Command::Committed { committed: Some(id) }, _] if id.index == 3)
        );
        commit(4);
        queue.close();
        assert_eq!(taken().unwrap().len(), 1);
    }

    #[tokio::test]
    async fn no_wake_up_is_lost() {
        let queue = Arc::new(Queue::default());
        for _ in 0..3 {
            assert!(queue.push(command()).is_ok());
        }
        assert_eq!(queue.take().await.map(|all| all.len()), Some(3));
        // The wake-up of those three is still stored. `take` must find the queue empty and wait again.
        let waiting = tokio::spawn({
            let queue = queue.clone();
            async move { queue.take().await.map(|all| all.len()) }
        });
        tokio::task::yield_now().await;
        assert!(queue.push(command()).is_ok());
        assert_eq!(waiting.await.unwrap(), Some(1));
        let waiting = tokio::spawn({
            let queue = queue.clone();
            async move { queue.take().await.is_none() }
        });
        tokio::task::yield_now().await;
        queue.close();
        assert!(waiting.await.unwrap());
        assert!(queue.push(command()).is_err());
        assert!(queue.take().await.is_none());
    }
}
