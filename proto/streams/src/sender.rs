//! The end of a stream that calls.
//!
//! A stream takes calls for one second. So a connection at rest has none, and needs no pings. A replica that stops or renews
//! a connection does not wait long.
//!
//! The first call of that second goes alone, because a stream for one call would cost more.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{self, join, select};
use futures::{Stream, StreamExt as _, stream};
use prost::Message;
use quorate_proto::v1::streams_client::StreamsClient;
use quorate_proto::v1::{StreamedAnswer, StreamedCall};
use tokio::sync::{mpsc, oneshot};
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::{Request, Status};

use crate::messages;

/// For how long a stream takes calls.
const LIFE: Duration = Duration::from_secs(1);
/// For how long it then waits for answers. No replica gives a call more time.
const LAST_ANSWER: Duration = Duration::from_secs(120);
/// Most calls of a stream that have no answer yet. Further ones go alone.
const MAX_WAITING: usize = 4_096;

/// The runtime in which streams run.
pub trait Tasks: 'static {
    /// Starts a task.
    fn spawn(task: impl Future<Output = ()> + Send + 'static);

    /// Waits for this long.
    fn sleep(time: Duration) -> impl Future<Output = ()> + Send;
}

/// Sends calls to one replica. Clones share their streams.
#[derive(Clone, Debug, Default)]
pub struct Sender(Arc<Mutex<Arc<Calls>>>);

/// The calls of one stream.
#[derive(Debug, Default)]
struct Calls(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    /// Its second is not over.
    is_current: bool,
    /// `None` once it takes no more calls.
    queue: Option<mpsc::Sender<StreamedCall>>,
    last_id: u64,
    callers: BTreeMap<u64, oneshot::Sender<Result<StreamedAnswer, Status>>>,
}

impl Sender {
    /// Makes a call in a stream over that connection. `None` if the call has had no effect, and must be sent alone.
    /// The caller sets a time limit.
    pub async fn call<T: Tasks, A: Message + Default>(
        &self,
        connection: &(
             impl GrpcService<Body, ResponseBody = Body, Future: Send> + Clone + Send + 'static
         ),
        method: &str,
        request: &Request<impl Message>,
    ) -> Option<Result<A, Status>> {
        let call = messages::call(method, request)?;
        let answer = {
            let mut calls = lock(&self.0);
            let mut waiting = lock(&calls.0);
            if !waiting.is_current {
                drop(waiting);
                *calls = Calls::begin::<T>(connection.clone());
                return None;
            }
            waiting.add(call)?
        };
        Some(answer.await.unwrap_or_else(|_dropped| Err(ended())).and_then(messages::response))
    }
}

impl Waiting {
    fn add(
        &mut self,
        call: StreamedCall,
    ) -> Option<oneshot::Receiver<Result<StreamedAnswer, Status>>> {
        let queue = self.queue.as_ref().filter(|_| self.callers.len() < MAX_WAITING)?;
        self.last_id += 1;
        queue.try_send(StreamedCall { id: self.last_id, ..call }).ok()?;
        let (caller, answer) = oneshot::channel();
        self.callers.insert(self.last_id, caller);
        Some(answer)
    }
}

impl Calls {
    /// Begins a second. Its stream is opened for its first call.
    fn begin<T: Tasks>(
        connection: impl GrpcService<Body, ResponseBody = Body, Future: Send> + Send + 'static,
    ) -> Arc<Calls> {
        let (queue, mut queued) = mpsc::channel(MAX_WAITING);
        let waiting = Waiting { is_current: true, queue: Some(queue), ..Waiting::default() };
        let calls = Arc::new(Calls(Mutex::new(waiting)));
        let own = Arc::clone(&calls);
        T::spawn(async move {
            let life = async {
                T::sleep(LIFE).await;
                own.close();
            };
            let work = async {
                let Some(first) = queued.recv().await else { return };
                let rest = stream::poll_fn(move |context| queued.poll_recv(context));
                let status =
                    own.exchange(connection, stream::once(future::ready(first)).chain(rest)).await;
                own.fail(&status);
            };
            select(pin!(join(work, life)), pin!(T::sleep(LIFE + LAST_ANSWER))).await;
            own.fail(&ended());
        });
        calls
    }

    /// Gives each answer to its caller. Returns the error for those that are left when the stream has ended.
    async fn exchange(
        &self,
        connection: impl GrpcService<Body, ResponseBody = Body>,
        calls: impl Stream<Item = StreamedCall> + Send + 'static,
    ) -> Status {
        let mut answers = match StreamsClient::new(connection).exchange(calls).await {
            Ok(answers) => answers.into_inner(),
            // Each call would have failed in the same way alone.
            Err(status) => return status,
        };
        // A later error proves nothing about the calls, whatever its code.
        while let Ok(Some(answer)) = answers.message().await {
            let caller = lock(&self.0).callers.remove(&answer.id);
            // The caller may have given up.
            drop(caller.map(|caller| caller.send(Ok(answer))));
        }
        ended()
    }

    fn close(&self) {
        let mut waiting = lock(&self.0);
        (waiting.is_current, waiting.queue) = (false, None);
    }

    /// Further calls of this second go alone.
    fn fail(&self, status: &Status) {
        let mut waiting = lock(&self.0);
        waiting.queue = None;
        for caller in std::mem::take(&mut waiting.callers).into_values() {
            drop(caller.send(Err(status.clone())));
        }
    }
}

fn ended() -> Status {
    Status::unavailable("the connection has ended before the answer came")
}

/// No code panics while it holds a lock, so the value is always complete.
fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
