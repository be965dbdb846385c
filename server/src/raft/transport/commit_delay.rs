//! Lets a new commit index wait a moment for the next entry.
//!
//! openraft sends it at once, in a request without entries. That doubles the messages of a write, and they compete with
//! the answer to the caller. The request cannot be dropped, since openraft would take an earlier acknowledgement for it
//! (see `append_acks`). So openraft is not asked for it.

use std::task::{Poll, ready};
use std::time::Duration;

use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;

use crate::runtime::Runtime;
use crate::types::{LogId, TypeConfig};

/// Followers apply an entry at most this much later.
const DELAY: Duration = Duration::from_millis(10);

/// `grown_past` returns when the leader's log has more than that entry.
pub(super) fn delay_commits<RT: Runtime, F: Future<Output = ()> + Send>(
    mut requests: impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin,
    grown_past: impl Fn(Option<LogId>) -> F,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin {
    let (mut sent, mut is_waiting, mut delay) = (None, false, None);
    futures::stream::poll_fn(move |context| {
        if is_waiting && let Some(sent) = sent {
            let wait = delay.get_or_insert_with(|| Box::pin(RT::timeout(DELAY, grown_past(sent))));
            drop(ready!(wait.poll_unpin(context)));
        }
        let next = requests.poll_next_unpin(context);
        (is_waiting, delay) = (next.is_pending(), None);
        if let Poll::Ready(Some(request)) = &next {
            sent = Some(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id));
        }
        next
    })
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::*;
    use crate::types::Vote;

    #[tokio::test]
    async fn a_commit_index_waits_but_not_for_ever_and_an_entry_never() {
        let id = |index| Some(LogId::new_term_index(1, index));
        let request = |index| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(1, 1),
            prev_log_id: id(index),
            entries: Vec::new(),
            leader_commit: None,
        };
        let (log, (raft, requests)) =
            (&watch::Sender::new(id(1)), futures::channel::mpsc::unbounded());
        let mut sent = delay_commits(requests, |last| async move {
            drop(log.subscribe().wait_for(|now| *now != last).await)
        });
        // No timer fires while this task does not wait.
        for (last, is_sent) in [(1, true), (2, true), (2, false)] {
            assert!(sent.next().now_or_never().is_none());
            log.send_replace(id(last));
            raft.unbounded_send(request(last)).unwrap();
            assert_eq!(sent.next().now_or_never().is_some(), is_sent);
        }
        assert_eq!(sent.next().await.unwrap().prev_log_id, id(2));
    }
}
