//! The pods that run before the move, and their coming and going during it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

use anyhow::Result;
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::kubernetes::whereabouts;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::kubelet::{Del, Delays, Kubelets};
use super::pod::{Sandbox, Workload, ipam};

/// The running pods.
#[derive(Default)]
pub(crate) struct Population {
    /// They run during the whole move.
    pub(crate) steady: Vec<Sandbox>,
    /// They are terminating or were deleted by force, and whereabouts has dropped their entries.
    pub(crate) stuck: Vec<Sandbox>,
    /// They are replaced at random.
    pub(crate) changing: Vec<Sandbox>,
}

impl Population {
    /// Fills a cluster as months of whereabouts would: with gaps, and with entries of pods that are gone.
    pub(crate) fn create(kubelets: &Kubelets) -> Result<Population> {
        let (mut all, mut gone) = (Population::default(), Vec::new());
        let (mut left, mut ordinal) = (kubelets.scale.addresses, 0);
        while left > 0 {
            ordinal += 1;
            let workload = match ordinal % 7 {
                0 | 1 if left > 1 => Workload::StatefulSet,
                2 => Workload::Machine,
                _ => Workload::Deployment,
            };
            let sandbox = old_pod(kubelets, workload, ordinal)?;
            let (pod, count) = (&sandbox.pod, sandbox.addresses.len());
            match ordinal % 53 {
                0 => {
                    gone.push(sandbox);
                    continue;
                }
                1 | 2 => {
                    kubelets.terminate(pod)?;
                    all.stuck.push(sandbox);
                }
                3 => {
                    std::fs::remove_file(kubelets.nodes[pod.node].cache(&sandbox))?;
                    all.steady.push(sandbox);
                }
                4..25 => all.steady.push(sandbox),
                _ => all.changing.push(sandbox),
            }
            left -= count;
        }
        kubelets.reconcile()?;
        for forced in all.stuck.iter().step_by(2) {
            kubelets.api.lock().delete(Kind::Pod, &forced.pod.key());
        }
        gone.iter().try_for_each(|sandbox| kubelets.delete(sandbox, Del::Lost))?;
        Ok(all)
    }
}

fn old_pod(kubelets: &Kubelets, workload: Workload, ordinal: usize) -> Result<Sandbox> {
    let mut sandbox = kubelets.sandbox(&kubelets.schedule(workload, ordinal, ordinal)?)?;
    // After the routers, and with a gap now and then.
    let offset = i64::try_from(8 + ordinal + ordinal / 100)?;
    let (mut api, pod) = (kubelets.api.lock(), sandbox.pod.key());
    for range in whereabouts::ranges(ipam(&sandbox.config))? {
        sandbox.addresses.push(whereabouts::record(
            &mut api,
            range.net,
            offset,
            &pod,
            &sandbox.id,
        )?);
    }
    kubelets.nodes[sandbox.pod.node].write_cache(&sandbox)?;
    kubelets.run(&mut api, &sandbox)?;
    Ok(sandbox)
}

/// Threads that replace pods, and one for whereabouts' reconciler. They end when this is dropped.
pub(crate) struct Churn {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Result<Vec<Sandbox>>>>,
}

impl Churn {
    pub(crate) fn start(kubelets: &Arc<Kubelets>, pods: &[Sandbox], random: &mut StdRng) -> Churn {
        let mut churn = Churn { stop: Arc::default(), threads: Vec::new() };
        for pods in pods.chunks(pods.len().div_ceil(kubelets.scale.at_once)) {
            let (kubelets, stop, mut pods) = (kubelets.clone(), churn.stop.clone(), pods.to_vec());
            let mut random = StdRng::seed_from_u64(random.random());
            churn.threads.push(std::thread::spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    // Some pods change often, so that they meet what their predecessors left.
                    let among = if random.random() { pods.len().min(4) } else { pods.len() };
                    let pod = &mut pods[random.random_range(0..among)];
                    *pod = replace(&kubelets, pod, &mut random)?;
                }
                Ok(pods)
            }));
        }
        let (kubelets, stop) = (kubelets.clone(), churn.stop.clone());
        churn.threads.push(std::thread::spawn(move || {
            loop {
                // So rarely that the first import finds stale entries.
                std::thread::park_timeout(kubelets.scale.wait * 2);
                if stop.load(Ordering::Relaxed) {
                    return Ok(Vec::new());
                }
                kubelets.reconcile()?;
            }
        }));
        churn
    }

    /// Ends the threads, and returns the pods that run now.
    pub(crate) fn finish(&mut self) -> Result<Vec<Sandbox>> {
        self.stop.store(true, Ordering::Relaxed);
        let join = |thread: JoinHandle<_>| {
            thread.thread().unpark();
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        };
        let results: Vec<_> = self.threads.drain(..).map(join).collect();
        Ok(results.into_iter().collect::<Result<Vec<_>>>()?.concat())
    }
}

impl Drop for Churn {
    fn drop(&mut self) {
        // Threads are left only if the test has failed already.
        drop(self.finish());
    }
}

/// Replaces a pod or its sandbox. The pauses are part of the load: nothing waits for a result by them.
fn replace(kubelets: &Kubelets, old: &Sandbox, random: &mut StdRng) -> Result<Sandbox> {
    let long = kubelets.scale.wait.mul_f64(random.random_range(0.2..0.7));
    let (mut delays, mut grace) = (Delays::default(), Duration::from_millis(100));
    match random.random_range(0..10) {
        0 | 1 => delays.before = long,
        2 => delays.after = long,
        3 => grace = long,
        _ => {}
    }
    let del = if random.random_ratio(1, 5) { Del::Lost } else { Del::Runs };
    if old.pod.workload == Workload::Machine && random.random() {
        let target = kubelets.succeed(&old.pod, delays)?;
        sleep(long);
        kubelets.delete(old, del)?;
        return Ok(target);
    }
    if random.random_ratio(1, 10) {
        kubelets.stop(old, del)?;
        // Otherwise whereabouts' reconciler may drop the new entry, because the pod shows the old address.
        kubelets.api.lock().patch(Kind::Pod, &old.pod.key(), &old.pod.object())?;
        return kubelets.start(&old.pod, delays);
    }
    kubelets.terminate(&old.pod)?;
    sleep(grace);
    kubelets.delete(old, del)?;
    kubelets.succeed(&old.pod, delays)
}
