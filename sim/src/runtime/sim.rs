//! The runtime as openraft and `quorate-server` use it.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::{AsyncRuntime, Instant as _, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use quorate_server::runtime::{Runtime, Worker};
use rand::RngExt;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::sync::oneshot;

use super::clock::LocalInstant;
use super::time::{Elapsed, Sleep, Timeout};
use super::watch::SimWatch;
use super::world;

/// The runtime of simulated replicas.
#[derive(Clone, Copy, Debug)]
pub struct SimRuntime;

/// The result of a task.
#[derive(Debug)]
pub struct JoinHandle<T>(oneshot::Receiver<T>);

/// The task was killed with its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task was killed")]
pub struct Killed;

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, Killed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(|ended| ended.map_err(|_dropped| Killed))
    }
}

impl AsyncRuntime for SimRuntime {
    type JoinError = Killed;
    type JoinHandle<T: OptionalSend + 'static> = JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = LocalInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = SimWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (ended, handle) = oneshot::channel();
        // The result is dropped if nothing waits for it.
        world::spawn(world::current(), async move { drop(ended.send(future.await)) });
        JoinHandle(handle)
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::until(LocalInstant::now() + duration)
    }

    fn sleep_until(deadline: LocalInstant) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, f: F) -> Timeout<F> {
        Timeout::new(f, Self::sleep(duration))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(at: LocalInstant, f: F) -> Timeout<F> {
        Timeout::new(f, Self::sleep_until(at))
    }

    fn is_panic(_error: &Killed) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(world::rng(RngExt::random))
    }

    fn new(_threads: usize) -> SimRuntime {
        SimRuntime
    }

    /// Never called: [`super::run`] runs the simulation.
    fn block_on<F: Future<Output = T>, T>(&mut self, _future: F) -> T {
        panic!("a simulated task never blocks its thread")
    }

    async fn spawn_blocking<F, T>(work: F) -> Result<T, io::Error>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let done = Self::spawn(async move { work() });
        done.await.map_err(io::Error::other)
    }
}

impl Runtime for SimRuntime {
    fn wall_ms() -> u64 {
        world::wall_ms(world::current())
    }

    fn draw_id() -> u64 {
        world::rng(|rng| rng.random_range(1..=u64::MAX))
    }

    fn draw_bits() -> u128 {
        world::rng(RngExt::random)
    }

    fn worker(_name: &str, work: impl Future<Output = ()> + Send + 'static) -> io::Result<Worker> {
        world::spawn(world::current(), work);
        // Joining the worker returns at once: a blocking wait would never end, since everything runs on this thread.
        Ok(Worker::new(|| {}))
    }
}
