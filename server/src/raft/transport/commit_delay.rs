//! Lets a new commit index wait a moment for the next entry.
//!
//! openraft sends it at once, in a request without entries. That doubles the messages of a write, and they compete with
//! the answer to the caller. So openraft is not asked for its next request until the log has grown, or the wait is over.
//!
//! While entries follow each other closely, they repeat an earlier commit index, which is always safe. A follower then
//! applies several at a time, instead of one before each sync.

use std::task::{Poll, ready};
use std::time::Duration;

use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::Instant as _;
use openraft::raft::AppendEntriesRequest;

use crate::runtime::Runtime;
use crate::types::{LogId, Moment, TypeConfig};

/// Longest wait of a commit index, and longest time for which one is repeated.
const DELAY: Duration = Duration::from_millis(10);

/// `grown_past` returns when the leader's log has more than that entry.
pub(super) fn delay_commits<RT: Runtime, F: Future<Output = ()> + Send>(
    mut requests: impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin,
    grown_past: impl Fn(Option<LogId>) -> F,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Unpin {
    let (mut sent, mut is_waiting, mut delay) = (None, false, None);
    let mut repeated: Option<(Option<LogId>, Moment<RT>)> = None;
    futures::stream::poll_fn(move |context| {
        if is_waiting && let Some(sent) = sent {
            let wait = delay.get_or_insert_with(|| Box::pin(RT::timeout(DELAY, grown_past(sent))));
            drop(ready!(wait.poll_unpin(context)));
        }
        let mut next = requests.poll_next_unpin(context);
        (is_waiting, delay) = (next.is_pending(), None);
        if let Poll::Ready(Some(request)) = &mut next {
            sent = Some(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id));
            let now = Moment::<RT>::now();
            match repeated.filter(|(_, until)| now < *until && !request.entries.is_empty()) {
                Some((commit, _)) => request.leader_commit = commit,
                None => repeated = Some((request.leader_commit, now + DELAY)),
            }
        }
        next
    })
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use openraft::EntryPayload;
    use tokio::sync::watch;

    use super::*;
    use crate::types::{Entry, Vote};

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

    #[tokio::test]
    async fn entries_repeat_a_commit_index_for_a_moment() {
        let request = |index, has_entry| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: vec![
                Entry {
                    log_id: LogId::new_term_index(1, index + 1),
                    payload: EntryPayload::Blank
                };
                usize::from(has_entry)
            ],
            leader_commit: Some(LogId::new_term_index(1, index)),
        };
        let commits = |has_entries| {
            let requests = futures::stream::iter(0..).map(move |index| request(index, has_entries));
            delay_commits(requests, |_| async {}).map(|sent| sent.leader_commit.unwrap().index)
        };
        assert_eq!(commits(false).take(3).collect::<Vec<_>>().await, [0, 1, 2]);
        let (mut sent, started) = (commits(true), Instant::now());
        let mut later = sent.by_ref().skip_while(|commit| std::future::ready(*commit == 0));
        assert!(later.next().await.is_some() && started.elapsed() >= DELAY);
    }
}
