//! Lets handshakes begin one at a time, each after the work that is already waiting.
//!
//! A handshake is the largest part of an ADD. If a replica began them as they came, too many at once would hold up its
//! heartbeats and each other. Every caller would give up and try again, and none would ever get an answer.

use std::io;
use std::time::Duration;

use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

/// A connection that has waited longer lets newer ones go first, since its caller may give up before the handshake ends.
/// The plugin and the other replicas do so after 500 ms.
const PROMPT: Duration = Duration::from_millis(200);

/// Two queues, each in the order of arrival.
#[derive(Debug, Default)]
pub(crate) struct HandshakeTurns {
    prompt: Mutex<()>,
    /// Only the first of these has a place in the other queue.
    late: Mutex<()>,
}

impl HandshakeTurns {
    /// Waits until the caller has sent something, and then for its turn. Fails if it gives up.
    pub(crate) async fn wait(&self, stream: &TcpStream) -> io::Result<()> {
        stream.readable().await?;
        let since = Instant::now();
        let _turn = tokio::select! {
            biased;
            turn = self.turn() => turn,
            // Unlike READABLE, this ignores the data that has arrived, and is ready when the caller closes.
            _closed = stream.ready(Interest::PRIORITY) => {
                return Err(if since.elapsed() < PROMPT {
                    io::ErrorKind::UnexpectedEof.into()
                } else {
                    io::Error::other("the caller gave up, since this replica is busy")
                });
            }
        };
        // Puts this task behind all others that are ready to run.
        yield_now().await;
        Ok(())
    }

    async fn turn(&self) -> MutexGuard<'_, ()> {
        if let Ok(turn) = timeout(PROMPT, self.prompt.lock()).await {
            return turn;
        }
        let _first = self.late.lock().await;
        self.prompt.lock().await
    }
}

#[cfg(test)]
mod tests {
    use futures::stream::FuturesUnordered;
    use futures::{FutureExt as _, StreamExt as _};
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    /// Both ends of a connection whose first bytes have arrived.
    async fn greeted() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut caller = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        caller.write_all(b"hello").await.unwrap();
        let (accepted, _from) = listener.accept().await.unwrap();
        accepted.readable().await.unwrap();
        (caller, accepted)
    }

    #[tokio::test]
    async fn new_connections_go_first_and_late_ones_are_not_lost() {
        let turns = HandshakeTurns::default();
        let arrive = |name| turns.turn().map(move |_turn| name);
        let (busy, mut waiting) = (turns.turn().await, FuturesUnordered::new());
        waiting.extend(["late"; 3].map(arrive));
        assert!(timeout(2 * PROMPT, waiting.next()).await.is_err());
        waiting.extend(["new"; 2].map(arrive));
        assert!(futures::poll!(waiting.next()).is_pending());
        drop(busy);
        assert_eq!(waiting.collect::<Vec<_>>().await, ["late", "new", "new", "late", "late"]);
    }

    #[tokio::test]
    async fn a_caller_that_closes_leaves_the_queue_and_only_a_long_wait_is_blamed() {
        let turns = HandshakeTurns::default();
        let _busy = turns.turn().await;
        let (caller, accepted) = greeted().await;
        let mut waiting = Box::pin(turns.wait(&accepted));
        assert!(timeout(2 * PROMPT, &mut waiting).await.is_err());
        drop(caller);
        let waited = timeout(Duration::from_secs(30), waiting).await.unwrap();
        assert!(waited.unwrap_err().to_string().contains("busy"));

        let waited = turns.wait(&accepted).await;
        assert_eq!(waited.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
