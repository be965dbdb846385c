//! One stream for all heartbeats to a follower. openraft would make a new call for each.
//!
//! An answer proves to a read that the leader still leads, so it must never count for a later heartbeat (G8). Waiting for an
//! answer therefore takes the stream, and returns it only with a good one. If the answer is late, the stream is gone.

use futures::StreamExt as _;
use futures::channel::mpsc;
use parking_lot::Mutex;

use super::network::{Answer, Answers, Append};
use crate::runtime::Runtime;
use crate::types::Vote;

/// An open stream of heartbeats.
pub(super) struct Heartbeats<RT: Runtime> {
    vote: Vote,
    requests: mpsc::Sender<Append<RT>>,
    /// Never locked: openraft needs a `Sync` client.
    answers: Mutex<Answers<RT>>,
}

impl<RT: Runtime> Heartbeats<RT> {
    /// A stream that has sent its first heartbeat, with that vote.
    pub(super) fn new(
        vote: Vote,
        requests: mpsc::Sender<Append<RT>>,
        answers: Answers<RT>,
    ) -> Self {
        Heartbeats { vote, requests, answers: answers.into() }
    }

    /// Sends the next heartbeat. `None` if that needs a new stream.
    pub(super) fn send(mut self, request: &Append<RT>) -> Option<Self> {
        (self.vote == request.vote && self.requests.try_send(request.clone()).is_ok())
            .then_some(self)
    }

    /// The answer to the last heartbeat, and the stream if it can take another.
    pub(super) async fn answer(mut self) -> (Option<Answer<RT>>, Option<Self>) {
        let answer = self.answers.get_mut().next().await;
        let is_good = matches!(answer, Some(Ok(Ok(_))));
        (answer, is_good.then_some(self))
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::AppendError;
    use openraft_rt_tokio::TokioRuntime;

    use super::*;

    #[tokio::test]
    async fn a_stream_serves_one_vote_and_ends_with_a_refusal() {
        let heartbeat = |term| Append::<TokioRuntime> {
            vote: Vote::new_committed(term, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let after_a_good_answer = async || {
            let (requests, later) = mpsc::channel(0);
            let refusals = later.map(|_| Ok(Err(AppendError::HigherVote(Vote::new(2, 2)))));
            let answers = futures::stream::iter([Ok(Ok(None))]).chain(refusals).boxed();
            Heartbeats::new(heartbeat(1).vote, requests, answers).answer().await.1.unwrap()
        };
        assert!(after_a_good_answer().await.send(&heartbeat(3)).is_none());
        let stream = after_a_good_answer().await.send(&heartbeat(1)).unwrap();
        assert!(matches!(stream.answer().await, (Some(Ok(Err(_))), None)));
    }
}
