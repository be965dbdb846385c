//! Functions for code that runs in the simulation: time, chance, tasks, and faults of processes and clocks.

use std::future::{Future, poll_fn};
use std::hash::Hash;
use std::task::Poll;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;

use super::ProcessId;
use super::executor::{self, with, with_if_any};
use super::time::{Elapsed, Sleep, Timeout};
use crate::event::Moment;

/// Wall-clock time at which every simulation begins, in milliseconds since 1970.
const BEGINNING_MS: i64 = 1_790_000_000_000;

/// Time since the simulation began, by its own clock.
pub fn now() -> Moment {
    with(|world| world.now)
}

/// A duration in nanoseconds.
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// The moment that is `time` from now.
pub fn after(time: Duration) -> Moment {
    now() + nanos(time)
}

/// Draws from the random numbers of the simulation. All chance must come from here.
pub fn rng<T>(f: impl FnOnce(&mut SmallRng) -> T) -> T {
    with(|world| f(&mut world.rng))
}

/// The process of the current task.
pub fn current() -> ProcessId {
    with_if_any(|world| world.current).unwrap_or(0)
}

/// Calls a function as that process, so that it reads the clock of that process.
pub fn as_process<T>(process: ProcessId, f: impl FnOnce() -> T) -> T {
    let before = with(|world| std::mem::replace(&mut world.current, process));
    let result = f();
    with(|world| world.current = before);
    result
}

/// False in the destructors that run after the end of a simulation, or after a panic.
pub fn is_running() -> bool {
    !std::thread::panicking() && with_if_any(|world| !world.over).unwrap_or(false)
}

/// Starts a task of a process. Does nothing if the process was killed.
pub fn spawn(process: ProcessId, work: impl Future<Output = ()> + 'static) {
    executor::spawn(process, Box::pin(work));
}

/// Kills a process: drops all its tasks. If it kills itself, the current task is dropped after its poll.
pub fn kill(process: ProcessId) {
    executor::kill(&[process]);
}

/// Kills several processes at the same instant.
pub fn kill_all(processes: &[ProcessId]) {
    executor::kill(processes);
}

/// Pauses all tasks of a process, or continues them. Its clock goes on in any case.
pub fn freeze(process: ProcessId, paused: bool) {
    with(|world| world.pause(process, paused));
}

/// Sleeps by the simulation's clock.
pub fn sleep(time: Duration) -> Sleep {
    Sleep::by_world(time)
}

/// Sleeps for a random time.
pub async fn pause(least_ms: u64, most_ms: u64) {
    let ms = rng(|rng| rng.random_range(least_ms..=most_ms));
    sleep(Duration::from_millis(ms)).await;
}

/// True in this percentage of the calls.
pub fn chance(percentage: u32) -> bool {
    rng(|rng| rng.random_range(0..100) < percentage)
}

/// Waits until a condition holds. Checks it at once, and then after each `interval`.
pub async fn until(interval: Duration, holds: impl Fn() -> bool) {
    while !holds() {
        sleep(interval).await;
    }
}

/// Waits until tasks have been polled this many times. After a sleep all other tasks are idle; after some polls, they
/// are in the middle of their work.
pub async fn polls(count: u64) {
    let at = with(|world| world.polls.saturating_add(count));
    poll_fn(|cx| {
        with(|world| {
            if world.polls >= at {
                return Poll::Ready(());
            }
            world.counting.push((at, cx.waker().clone()));
            Poll::Pending
        })
    })
    .await;
}

/// Limits the time of a future, by the simulation's clock.
///
/// # Errors
/// It took longer.
pub async fn timeout<F: Future>(time: Duration, future: F) -> Result<F::Output, Elapsed> {
    Timeout::new(future, sleep(time)).await
}

/// Makes the monotonic clock of a process run too fast, by this many millionths.
pub fn set_clock(process: ProcessId, drift_ppm: i32) {
    with(|world| {
        let now = world.now;
        world.clock(process).drift(now, drift_ppm);
        world.wake_all(process);
    });
}

/// Sets the error of a process's wall clock.
pub fn set_wall(process: ProcessId, off_ms: i64) {
    with(|world| world.clock(process).wall_ms = off_ms);
}

/// The monotonic clock of a process, in nanoseconds.
pub fn local_ns(process: ProcessId) -> u64 {
    with(|world| {
        let now = world.now;
        world.clock(process).at(now)
    })
}

/// The wall clock of a process, in milliseconds since 1970.
pub fn wall_ms(process: ProcessId) -> u64 {
    with(|world| {
        let passed = i64::try_from(world.now / 1_000_000).unwrap_or(i64::MAX);
        let wall = BEGINNING_MS.saturating_add(passed).saturating_add(world.clock(process).wall_ms);
        u64::try_from(wall).unwrap_or(0)
    })
}

/// Adds a value to the hash of the run.
pub fn mix(what: &impl Hash) {
    with(|world| world.mix(what));
}
