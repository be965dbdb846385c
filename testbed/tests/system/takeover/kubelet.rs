//! Starts and stops pods, as the kubelet, the container runtime and Multus do together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::api::{Api, Kind};
use quorate_testbed::kubernetes::whereabouts::{self, Dropped};
use serde_json::json;

use super::Scale;
use super::node::Node;
use super::pod::{Pod, Sandbox, Workload, ipam};
use super::wire::Wire;

const BACK_OFF: Duration = Duration::from_millis(200);

/// The Kubernetes cluster. `api` is locked before the other fields.
pub(crate) struct Kubelets {
    pub(crate) scale: Scale,
    pub(crate) nodes: Vec<Node>,
    pub(crate) api: Arc<Mutex<Api>>,
    pub(crate) dropped: Mutex<Dropped>,
    pub(crate) wire: Mutex<Wire>,
    serial: AtomicUsize,
}

/// How long a start takes before and after the plugin chooses addresses.
#[derive(Clone, Copy, Default)]
pub(crate) struct Delays {
    pub(crate) before: Duration,
    pub(crate) after: Duration,
}

/// What becomes of a pod's DEL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Del {
    Runs,
    Lost,
}

impl Kubelets {
    pub(crate) fn new(scale: Scale, nodes: Vec<Node>) -> Kubelets {
        let (api, dropped, wire, serial) = Default::default();
        Kubelets { scale, nodes, api, dropped, wire, serial }
    }

    /// Creates the object of a pod.
    pub(crate) fn schedule(&self, workload: Workload, ordinal: usize, node: usize) -> Result<Pod> {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        let pod = Pod { workload, ordinal, serial, node: node % self.nodes.len() };
        self.api.lock().create(Kind::Pod, &pod.key(), &pod.object())?;
        Ok(pod)
    }

    /// A sandbox without addresses, with the definition as it is now.
    pub(crate) fn sandbox(&self, pod: &Pod) -> Result<Sandbox> {
        let id = format!("{:064x}", self.serial.fetch_add(1, Ordering::Relaxed));
        let config = self.api.lock().config(pod.workload.definition())?;
        let sandbox = Sandbox { pod: pod.clone(), id, config, addresses: Vec::new() };
        self.nodes[pod.node].create_netns(&sandbox)?;
        Ok(sandbox)
    }

    /// Starts the successor of a pod on the next node.
    pub(crate) fn succeed(&self, old: &Pod, delays: Delays) -> Result<Sandbox> {
        self.start(&self.schedule(old.workload, old.ordinal, old.node + 1)?, delays)
    }

    /// Tries sandboxes until one runs.
    pub(crate) fn start(&self, pod: &Pod, mut delays: Delays) -> Result<Sandbox> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE * 2 {
            // The move relies on the kubelet's time limit being shorter than its wait, however busy the machine is.
            let deadline = Instant::now() + self.scale.wait * 4 / 5;
            let mut sandbox = self.sandbox(pod)?;
            sleep(delays.before);
            match self.add(&mut sandbox, deadline) {
                Ok(()) => {
                    sleep(delays.after);
                    let mut api = self.api.lock();
                    if Instant::now() < deadline {
                        self.run(&mut api, &sandbox)?;
                        return Ok(sandbox);
                    }
                }
                Err(error) => self.wire.lock().tally.refused.push(format!("{error:#}")),
            }
            self.stop(&sandbox, Del::Runs)?;
            delays = Delays::default();
            sleep(BACK_OFF);
        }
        bail!("{} does not start: {:?}", pod.key(), self.wire.lock().tally.refused.last())
    }

    fn add(&self, sandbox: &mut Sandbox, deadline: Instant) -> Result<()> {
        let node = &self.nodes[sandbox.pod.node];
        sandbox.addresses = if sandbox.uses_quorate() {
            node.call("ADD", sandbox)?
        } else {
            let (mut api, pod) = (self.api.lock(), sandbox.pod.key());
            if Instant::now() >= deadline {
                return Ok(());
            }
            whereabouts::add(
                &mut api,
                &self.dropped.lock(),
                ipam(&sandbox.config),
                &pod,
                &sandbox.id,
            )?
        };
        node.write_cache(sandbox)
    }

    /// Lets a sandbox use its addresses.
    pub(crate) fn run(&self, api: &mut Api, sandbox: &Sandbox) -> Result<()> {
        self.nodes[sandbox.pod.node].list(sandbox);
        self.wire.lock().up(sandbox);
        api.patch(Kind::Pod, &sandbox.pod.key(), &sandbox.status())
    }

    /// Ends a sandbox. Its pod stays.
    pub(crate) fn stop(&self, sandbox: &Sandbox, del: Del) -> Result<()> {
        let node = &self.nodes[sandbox.pod.node];
        self.wire.lock().down(sandbox);
        node.runtime.stop(&sandbox.id);
        if del == Del::Runs {
            if sandbox.uses_quorate() {
                node.call("DEL", sandbox)?;
            } else {
                whereabouts::delete(&mut self.api.lock(), ipam(&sandbox.config), &sandbox.id)?;
            }
            if node.cache(sandbox).exists() {
                std::fs::remove_file(node.cache(sandbox))?;
            }
        }
        node.remove(sandbox)
    }

    /// Marks a pod as terminating. It keeps running.
    pub(crate) fn terminate(&self, pod: &Pod) -> Result<()> {
        let patch = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
        self.api.lock().patch(Kind::Pod, &pod.key(), &patch)
    }

    /// Ends a sandbox and removes its pod.
    pub(crate) fn delete(&self, sandbox: &Sandbox, del: Del) -> Result<()> {
        self.stop(sandbox, del)?;
        let key = sandbox.pod.key();
        self.api.lock().delete(Kind::Pod, &key);
        self.dropped.lock().retain(|_, pod| *pod != key);
        Ok(())
    }

    /// Runs whereabouts' reconciler.
    pub(crate) fn reconcile(&self) -> Result<()> {
        whereabouts::reconcile(&mut self.api.lock(), &mut self.dropped.lock())
    }
}
