//! Tasks, the processes that they belong to, and the loop that polls them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::hash::{Hash, Hasher as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::ProcessId;
use super::clock::Clock;
use crate::event::Moment;

/// Limits that end a run which would not end by itself.
#[derive(Clone, Copy, Debug)]
pub struct RunLimits {
    /// Number of polls of tasks.
    pub polls: u64,
    /// Simulated time.
    pub time: Duration,
    /// Number of tasks at the same time.
    pub tasks: usize,
}

impl Default for RunLimits {
    fn default() -> RunLimits {
        RunLimits { polls: 20_000_000, time: Duration::from_secs(1_800), tasks: 100_000 }
    }
}

/// Why a run could not go on to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorldError {
    /// Every task waits for another one.
    #[error("deadlock: no task is ready, and no timer is set")]
    Deadlock,
    /// See [`RunLimits::polls`].
    #[error("it had not ended after {0} polls of tasks")]
    Polls(u64),
    /// See [`RunLimits::time`].
    #[error("it had not ended after {0:?} of simulated time")]
    Time(Duration),
    /// See [`RunLimits::tasks`].
    #[error("more than {0} tasks existed at the same time")]
    Tasks(usize),
}

/// The end of a run.
#[derive(Debug)]
pub struct WorldRun<T> {
    /// The result of the main task.
    pub result: Result<T, WorldError>,
    /// Hash of every poll with its time, and of the values added by [`super::world::mix`].
    pub hash: u64,
    /// Number of polls of tasks.
    pub polls: u64,
    /// Simulated time at the end.
    pub now: Moment,
}

type TaskId = u64;
type Work = Pin<Box<dyn Future<Output = ()>>>;

struct Task {
    process: ProcessId,
    /// `None` while it is polled.
    work: Option<Work>,
    waker: Waker,
}

/// Tasks that were woken and not polled since, ordered by id. There are seldom more than a few.
#[derive(Clone, Default)]
struct Ready(Arc<Mutex<Vec<TaskId>>>);

impl Ready {
    fn insert(&self, id: TaskId) {
        let mut ready = self.0.lock();
        if let Err(at) = ready.binary_search(&id) {
            ready.insert(at, id);
        }
    }
}

struct TaskWaker {
    id: TaskId,
    ready: Ready,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.ready.insert(self.id);
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.ready.insert(self.id);
    }
}

/// The state of a simulation.
pub(super) struct World {
    pub(super) now: Moment,
    pub(super) rng: SmallRng,
    pub(super) hash: u64,
    /// The process of the task that is being polled or dropped.
    pub(super) current: ProcessId,
    clocks: BTreeMap<ProcessId, Clock>,
    paused: BTreeSet<ProcessId>,
    dead: BTreeSet<ProcessId>,
    ready: Ready,
    /// The ready tasks that are not paused. Only used while one is drawn; kept to reuse its memory.
    candidates: Vec<TaskId>,
    tasks: BTreeMap<TaskId, Task>,
    next_task: TaskId,
    timers: BTreeMap<(Moment, u64), Waker>,
    next_timer: u64,
    pub(super) polls: u64,
    /// Tasks that wait for a number of polls.
    pub(super) counting: Vec<(u64, Waker)>,
    /// The run has ended: no task can be started any more.
    pub(super) over: bool,
}

thread_local!(static WORLD: RefCell<Option<World>> = const { RefCell::new(None) });

/// Gives `f` access to the simulation of this thread. `f` must not poll a future or drop a value of a task, since
/// those call this function too.
///
/// # Panics
/// No simulation runs on this thread.
pub(super) fn with<T>(f: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| {
        let Some(world) = world else { panic!("no simulation runs on this thread") };
        f(world)
    })
}

/// The same for destructors, which may run after the simulation has ended.
pub(super) fn with_if_any<T>(f: impl FnOnce(&mut World) -> T) -> Option<T> {
    WORLD.try_with(|world| world.try_borrow_mut().ok()?.as_mut().map(f)).ok().flatten()
}

impl World {
    fn new(seed: u64) -> World {
        World {
            now: 0,
            rng: SmallRng::seed_from_u64(seed),
            hash: 0,
            current: 0,
            clocks: BTreeMap::new(),
            paused: BTreeSet::new(),
            dead: BTreeSet::new(),
            ready: Ready::default(),
            candidates: Vec::new(),
            tasks: BTreeMap::new(),
            next_task: 1,
            timers: BTreeMap::new(),
            next_timer: 0,
            polls: 0,
            counting: Vec::new(),
            over: false,
        }
    }

    pub(super) fn mix(&mut self, what: &impl Hash) {
        let mut hasher = Xxh3::with_seed(self.hash);
        what.hash(&mut hasher);
        self.hash = hasher.finish();
    }

    pub(super) fn clock(&mut self, process: ProcessId) -> &mut Clock {
        let now = self.now;
        self.clocks.entry(process).or_insert_with(|| Clock::starting(process, now))
    }

    /// Sets a timer. Returns its key.
    pub(super) fn set_timer(&mut self, at: Moment, waker: Waker) -> (Moment, u64) {
        self.next_timer += 1;
        let key = (at, self.next_timer);
        self.timers.insert(key, waker);
        key
    }

    pub(super) fn forget_timer(&mut self, key: (Moment, u64)) {
        self.timers.remove(&key);
    }

    /// Wakes all tasks of a process, so that they compute their timers again.
    pub(super) fn wake_all(&mut self, process: ProcessId) {
        let of_process = self.tasks.iter().filter(|(_, task)| task.process == process);
        of_process.for_each(|(id, _)| self.ready.insert(*id));
    }

    pub(super) fn pause(&mut self, process: ProcessId, paused: bool) {
        if paused {
            self.paused.insert(process);
        } else {
            self.paused.remove(&process);
        }
    }

    /// Draws the next task from those that are ready and not paused.
    fn draw(&mut self) -> Option<TaskId> {
        let mut ready = self.ready.0.lock();
        self.candidates.clear();
        ready.retain(|id| {
            let task = self.tasks.get(id);
            let may_run = task.is_some_and(|task| !self.paused.contains(&task.process));
            self.candidates.extend(may_run.then_some(*id));
            task.is_some()
        });
        let id = match self.candidates[..] {
            [] => return None,
            [only] => only,
            _ => self.candidates[self.rng.random_range(0..self.candidates.len())],
        };
        ready.retain(|other| *other != id);
        Some(id)
    }

    /// Counts a poll, and wakes the tasks that have waited for this number.
    fn count(&mut self) {
        self.polls += 1;
        let polls = self.polls;
        self.counting.retain(|(at, waker)| {
            let waits = *at > polls;
            if !waits {
                waker.wake_by_ref();
            }
            waits
        });
    }

    /// Jumps to the time of the next timer. False if there is none.
    fn pass_time(&mut self) -> bool {
        let Some(((at, _), waker)) = self.timers.pop_first() else { return false };
        self.now = self.now.max(at);
        waker.wake();
        true
    }
}

/// Starts a task of a process. Does nothing if the process was killed.
pub(super) fn spawn(process: ProcessId, work: Work) {
    let refused = with_if_any(|world| {
        if world.over || world.dead.contains(&process) {
            return Some(work);
        }
        let id = world.next_task;
        world.next_task += 1;
        let waker = Waker::from(Arc::new(TaskWaker { id, ready: world.ready.clone() }));
        waker.wake_by_ref();
        world.tasks.insert(id, Task { process, work: Some(work), waker });
        None
    });
    // Dropped here, since its destructor may call `with`.
    drop(refused);
}

/// Kills processes. All of them are dead before the first of their tasks is dropped.
pub(super) fn kill(processes: &[ProcessId]) {
    let ended = with(|world| {
        world.dead.extend(processes);
        let of_processes = |task: &Task| processes.contains(&task.process);
        let ids: Vec<TaskId> =
            world.tasks.iter().filter(|(_, task)| of_processes(task)).map(|(id, _)| *id).collect();
        ids.into_iter().filter_map(|id| world.tasks.remove(&id)).collect::<Vec<Task>>()
    });
    ended.into_iter().for_each(drop_in_process);
}

/// Drops a task. Its destructors run as part of its process.
fn drop_in_process(task: Task) {
    let before = with_if_any(|world| std::mem::replace(&mut world.current, task.process));
    drop(task);
    with_if_any(|world| world.current = before.unwrap_or_default());
}

/// Runs a simulation until its main task has ended.
pub fn run<T: 'static>(
    seed: u64,
    limits: RunLimits,
    main: impl Future<Output = T> + 'static,
) -> WorldRun<T> {
    WORLD.set(Some(World::new(seed)));
    let ended = Arc::new(Mutex::new(None));
    let main_result = ended.clone();
    spawn(0, Box::pin(async move { *main_result.lock() = Some(main.await) }));
    let error = loop {
        if ended.lock().is_some() {
            break None;
        }
        if let Err(why) = step(limits) {
            break Some(why);
        }
    };
    tear_down();
    let Some(world) = WORLD.take() else { panic!("the simulation ended twice") };
    let result = match (ended.lock().take(), error) {
        (Some(result), None) => Ok(result),
        (_, error) => Err(error.unwrap_or(WorldError::Deadlock)),
    };
    WorldRun { result, hash: world.hash, polls: world.polls, now: world.now }
}

/// Polls one task, or jumps to the next timer if none is ready.
fn step(limits: RunLimits) -> Result<(), WorldError> {
    let drawn = with(|world| {
        let Some(id) = world.draw() else {
            let moved = world.pass_time();
            let late = u128::from(world.now) > limits.time.as_nanos();
            return match (moved, late) {
                (false, _) => Err(WorldError::Deadlock),
                (true, true) => Err(WorldError::Time(limits.time)),
                (true, false) => Ok(None),
            };
        };
        world.count();
        if world.polls > limits.polls {
            return Err(WorldError::Polls(limits.polls));
        }
        if world.tasks.len() > limits.tasks {
            return Err(WorldError::Tasks(limits.tasks));
        }
        let seen = u128::from(id) << 64 | u128::from(world.now);
        world.hash = xxh3_64_with_seed(&seen.to_le_bytes(), world.hash);
        let Some(task) = world.tasks.get_mut(&id) else { return Ok(None) };
        world.current = task.process;
        Ok(task.work.take().map(|work| (id, work, task.waker.clone())))
    })?;
    let Some((id, mut work, waker)) = drawn else { return Ok(()) };
    let poll = work.as_mut().poll(&mut Context::from_waker(&waker));
    let left = with(|world| match poll {
        Poll::Ready(()) => {
            world.tasks.remove(&id);
            Some(work)
        }
        Poll::Pending => match world.tasks.get_mut(&id) {
            Some(task) => {
                task.work = Some(work);
                None
            }
            // Its process was killed while it was polled.
            None => Some(work),
        },
    });
    drop(left);
    with(|world| world.current = 0);
    Ok(())
}

/// Drops the remaining tasks, in their order.
fn tear_down() {
    let left = with(|world| {
        world.over = true;
        std::mem::take(&mut world.tasks)
    });
    left.into_values().for_each(drop_in_process);
}
