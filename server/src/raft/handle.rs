//! openraft over our storage. It stands apart from [`crate::types`], so that the storage need not know Raft.
//!
//! openraft (0.10.0-alpha.37) loses track of its progress if a snapshot arrives while its earlier work is still queued,
//! or if the log already has the snapshot's last entry. Neither case is let through to it
//! (docs/develop/replication.md#faults-of-openraft).

use std::ops::Deref;
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use openraft::errors::Fatal;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, StreamAppendResult,
};
use openraft_rt_tokio::TokioRuntime;
use tokio::sync::Mutex;

use crate::runtime::Runtime;
use crate::storage::{Snapshot, StateMachine};
use crate::types::{TypeConfig, Vote};

type Inner<RT> = openraft::Raft<TypeConfig<RT>, StateMachine>;
/// The answer to an append request, or the reason why Raft has stopped.
pub type AppendAnswer<RT> = Result<StreamAppendResult<TypeConfig<RT>>, Fatal<TypeConfig<RT>>>;

/// The handle of a running Raft. It has all methods of openraft's, and replaces two of them. Clones share it.
pub struct Raft<RT: Runtime = TokioRuntime> {
    inner: Inner<RT>,
    /// Held while a snapshot is compared with the log and installed.
    installing: Arc<Mutex<()>>,
}

impl<RT: Runtime> Clone for Raft<RT> {
    fn clone(&self) -> Self {
        Raft { inner: self.inner.clone(), installing: self.installing.clone() }
    }
}

impl<RT: Runtime> From<Inner<RT>> for Raft<RT> {
    fn from(inner: Inner<RT>) -> Self {
        Raft { inner, installing: Arc::default() }
    }
}

impl<RT: Runtime> Deref for Raft<RT> {
    type Target = Inner<RT>;

    fn deref(&self) -> &Inner<RT> {
        &self.inner
    }
}

impl<RT: Runtime> Raft<RT> {
    /// Handles the append requests of a leader. Entries wait while a snapshot is installed, because they could extend
    /// the log past it. Heartbeats do not wait.
    pub fn stream_append<S>(&self, requests: S) -> BoxStream<'static, AppendAnswer<RT>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig<RT>>> + Send + 'static,
    {
        let installing = self.installing.clone();
        let requests = requests.then(move |request| {
            let installing = (!request.entries.is_empty()).then(|| installing.clone());
            async move {
                if let Some(installing) = installing {
                    drop(installing.lock().await);
                }
                request
            }
        });
        Box::pin(self.inner.stream_append(requests))
    }

    /// Installs the snapshot of a leader, unless the log already has all that it covers.
    pub async fn install_full_snapshot(
        &self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig<RT>, Snapshot>,
    ) -> Result<SnapshotResponse<TypeConfig<RT>>, Fatal<TypeConfig<RT>>> {
        let _installing = self.installing.lock().await;
        // An empty append tells whether the log has the snapshot's last entry. Its answer passes through openraft's
        // queue, so all earlier work has left the queue by then.
        let prev_log_id = snapshot.meta.last_log_id;
        let probe =
            AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: None };
        let mut answers = self.stream_append(futures::stream::iter([probe]));
        match answers.next().await.ok_or(Fatal::Stopped)?? {
            Ok(_matched) => Ok(SnapshotResponse { vote }),
            Err(StreamAppendError::HigherVote(vote)) => Ok(SnapshotResponse { vote }),
            Err(StreamAppendError::Conflict(_)) => {
                self.inner.install_full_snapshot(vote, snapshot).await
            }
        }
    }
}
