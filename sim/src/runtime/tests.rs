use std::sync::Arc;
use std::time::Duration;

use openraft::{AsyncRuntime, Instant as _};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::*;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The order in which tasks run that wait for the same watch channel, and the hash of the run. tokio's channel wakes
/// them in a random order.
fn order(seed: u64) -> (Vec<usize>, u64) {
    let ran = run(seed, RunLimits::default(), async {
        let (sender, receiver) = watch::channel(0);
        let order = Arc::new(Mutex::new(Vec::new()));
        for at in 0..12 {
            let (mut receiver, order) = (receiver.clone(), order.clone());
            world::spawn(1, async move {
                receiver.changed().await.unwrap();
                order.lock().push(at);
            });
        }
        world::sleep(ms(1)).await;
        sender.send(1).unwrap();
        world::sleep(ms(1)).await;
        order.lock().clone()
    });
    (ran.result.unwrap(), ran.hash)
}

#[test]
fn the_order_of_tasks_follows_from_the_seed_alone() {
    let first = order(1);
    for _ in 0..20 {
        assert_eq!(order(1), first);
    }
    assert_ne!(order(2).0, first.0);
}

#[test]
fn time_jumps_when_no_task_is_ready() {
    let ran = run(1, RunLimits::default(), async {
        world::sleep(Duration::from_secs(1_000)).await;
        world::timeout(ms(10), world::sleep(ms(20))).await
    });
    assert_eq!(ran.result.unwrap(), Err(Elapsed));
    assert_eq!(ran.now, 1_000_010_000_000);
    assert!(ran.polls < 10);
}

#[test]
fn limits_end_a_run() {
    let limits = RunLimits { polls: 100, time: ms(50), tasks: 10 };
    let forever = run(1, limits, std::future::pending::<()>());
    assert_eq!(forever.result, Err(WorldError::Deadlock));
    let late = run(1, limits, async { world::sleep(ms(60)).await });
    assert_eq!(late.result, Err(WorldError::Time(ms(50))));
    let busy = run(1, limits, async {
        loop {
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(busy.result.map(|(): ()| ()), Err(WorldError::Polls(100)));
}

/// Records the process in which it is dropped.
struct DropRecorder(Arc<Mutex<Vec<ProcessId>>>);

impl Drop for DropRecorder {
    fn drop(&mut self) {
        self.0.lock().push(world::current());
        // A killed process cannot start tasks.
        world::spawn(world::current(), async { panic!("its process was killed") });
    }
}

#[test]
fn killed_processes_drop_only_their_own_tasks() {
    let dropped = Arc::new(Mutex::new(Vec::new()));
    let seen = dropped.clone();
    let ran = run(1, RunLimits::default(), async move {
        for process in [1, 2, 3, 1] {
            let dropped = DropRecorder(seen.clone());
            world::spawn(process, async move {
                let _recorder = dropped;
                std::future::pending::<()>().await;
            });
        }
        world::sleep(ms(1)).await;
        world::kill_all(&[1, 3]);
        let killed = seen.lock().clone();
        world::sleep(ms(1)).await;
        killed
    });
    assert_eq!(ran.result.unwrap(), [1, 3, 1]);
    assert_eq!(*dropped.lock(), [1, 3, 1, 2], "the remaining task is dropped at the end");
}

#[test]
fn a_task_that_kills_its_own_process_ends_after_its_poll() {
    let reached = Arc::new(Mutex::new(0));
    let seen = reached.clone();
    run(1, RunLimits::default(), async move {
        world::spawn(1, async move {
            world::kill(1);
            *seen.lock() += 1;
            world::sleep(ms(1)).await;
            *seen.lock() += 1;
        });
        world::sleep(ms(5)).await;
    });
    assert_eq!(*reached.lock(), 1);
}

#[test]
fn a_faster_clock_shortens_sleeps_that_have_begun() {
    let ran = run(1, RunLimits::default(), async {
        let ended = Arc::new(Mutex::new(0));
        let seen = ended.clone();
        world::spawn(1, async move {
            let before = LocalInstant::now();
            SimRuntime::sleep(ms(100)).await;
            assert!(before.elapsed() >= ms(100) && before.elapsed() < ms(101));
            *seen.lock() = world::now();
        });
        world::sleep(ms(20)).await;
        world::set_clock(1, 1_000_000);
        world::sleep(ms(500)).await;
        *ended.lock()
    });
    assert_eq!(ran.result.unwrap(), 60_000_000);
}

#[test]
fn the_clock_of_a_paused_process_goes_on() {
    let ran = run(1, RunLimits::default(), async {
        let count = Arc::new(Mutex::new(0));
        let seen = count.clone();
        world::spawn(1, async move {
            loop {
                world::sleep(ms(10)).await;
                *seen.lock() += 1;
            }
        });
        world::sleep(ms(55)).await;
        world::freeze(1, true);
        let before = (*count.lock(), world::local_ns(1));
        world::sleep(ms(100)).await;
        let during = (*count.lock(), world::local_ns(1));
        world::freeze(1, false);
        world::sleep(ms(15)).await;
        let after = *count.lock();
        (before.0, during.0, during.1 - before.1, after)
    });
    assert_eq!(ran.result.unwrap(), (5, 5, 100_000_000, 7));
}
