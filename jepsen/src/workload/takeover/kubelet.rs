//! Starts and stops a sandbox, as the kubelet, the container runtime and Multus do together.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ipnet::IpNet;
use quorate_testbed::kubernetes::api::Kind;
use quorate_testbed::kubernetes::whereabouts;
use quorate_testbed::kubernetes::whereabouts::{INTERFACE, NETWORK_STATUS};
use serde_json::{Value, json};

use super::networks::{LAUNCHER, Network, WAIT};
use super::node::{Node, Sandbox};
use super::site::{Site, Task};
use crate::history::call::Answer;
use crate::history::owner::Owner;
use crate::history::site::{Act, Ipam};

/// A sandbox that runs.
pub(super) struct Running<'a> {
    pub(super) sandbox: Sandbox<'a>,
    address: IpAddr,
}

/// What becomes of a pod's DEL.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Del {
    Runs,
    Lost,
}

/// The address of a sandbox, or why it does not start.
pub(super) type Given = Result<IpNet, String>;

impl Site {
    /// The container id and the name of a new pod, which may be a launcher pod of the VM with that number.
    pub(super) fn names(&self, vm: Option<u8>) -> (String, String) {
        let serial = self.serial();
        match vm {
            Some(vm) => (format!("vm{vm}.{serial}"), format!("{LAUNCHER}vm{vm}-{serial:x>5}")),
            None => (format!("p{serial}"), format!("p{serial}")),
        }
    }

    /// Creates the object of a pod, and reads the definition of its network.
    pub(super) fn new_pod<'a>(
        &self,
        network: Network,
        node: &'a Node,
        vm: Option<u8>,
    ) -> Result<Sandbox<'a>> {
        let ((id, name), mut api) = (self.names(vm), self.api.lock());
        let sandbox = Sandbox {
            node,
            owner: Owner::new(&node.name, network.name, &id, INTERFACE),
            name,
            config: api.config(&network.key())?,
            defined: Some((network, Instant::now())),
        };
        let annotations = json!({"k8s.v1.cni.cncf.io/networks": network.key()});
        let object = json!({
            "metadata": {"uid": sandbox.id(), "annotations": annotations},
            "spec": {"nodeName": node.name}, "status": {"phase": "Pending"},
        });
        api.create(Kind::Pod, &sandbox.key(), &object)?;
        Ok(sandbox)
    }

    /// Starts a sandbox after a delay. If it gets no address, its pod is deleted.
    pub(super) async fn start<'a>(
        &self,
        task: &mut Task,
        sandbox: Sandbox<'a>,
        delay: Duration,
    ) -> Result<Option<Running<'a>>> {
        task.begin(Act::Start { owner: sandbox.owner.clone(), plugin: sandbox.plugin() });
        sandbox.node.create_netns(&sandbox)?;
        tokio::time::sleep(delay).await;
        let given = match sandbox.plugin() {
            Ipam::Whereabouts => self.run(&sandbox, None)?,
            Ipam::Quorate => match self.add(&sandbox).await? {
                Ok(address) => self.run(&sandbox, Some(address))?,
                refused => refused,
            },
        };
        match given {
            Ok(address) => {
                task.succeed(Answer::Plugin { addresses: vec![address.addr().to_string()] });
                Ok(Some(Running { sandbox, address: address.addr() }))
            }
            Err(why) => {
                task.fail(why);
                self.remove(&sandbox, Del::Runs).await.map(|()| None)
            }
        }
    }

    /// Runs the ADD of Quorate's plugin.
    pub(super) async fn add(&self, sandbox: &Sandbox<'_>) -> Result<Given> {
        let outcome = sandbox.node.call(&self.stage, "ADD", sandbox).await?;
        let result: Value = serde_json::from_str(&outcome.stdout)
            .with_context(|| format!("the plugin printed no JSON: {outcome:?}"))?;
        if !outcome.success {
            return Ok(Err(result["msg"].as_str().unwrap_or_default().to_owned()));
        }
        let address = result["ips"][0]["address"].as_str();
        let address = address.with_context(|| format!("no address in {result}"))?.parse()?;
        Ok(Ok(address))
    }

    /// Lets a sandbox run, with this address or one from whereabouts.
    fn run(&self, sandbox: &Sandbox<'_>, address: Option<IpNet>) -> Result<Result<IpNet, String>> {
        let (mut api, key) = (self.api.lock(), sandbox.key());
        // A takeover relies on the kubelet's time limit being shorter than its wait, however busy the machine is.
        if let Some((network, read)) = sandbox.defined
            && read.elapsed() > WAIT * 4 / 5
            && api.config(&network.key())? != sandbox.config
        {
            return Ok(Err("the kubelet's time limit has passed".to_owned()));
        }
        let address = match address {
            Some(address) => address,
            None => {
                let (dropped, ipam) = (self.dropped.lock(), &sandbox.config["ipam"]);
                match whereabouts::add(&mut api, &dropped, ipam, &key, sandbox.id()) {
                    Ok(addresses) => *addresses.first().context("the network has no range")?,
                    Err(error) => return Ok(Err(error.to_string())),
                }
            }
        };
        sandbox.node.show(sandbox, address)?;
        if let Some((network, _)) = sandbox.defined {
            let status =
                json!([{"name": network.key(), "interface": INTERFACE, "ips": [address.addr()]}]);
            let patch = json!({
                "metadata": {"annotations": {NETWORK_STATUS: status.to_string()}},
                "status": {"phase": "Running"},
            });
            api.patch(Kind::Pod, &key, &patch)?;
        }
        Ok(Ok(address))
    }

    /// Deletes the object of a pod that keeps running. Only its node knows it from now on.
    pub(super) fn delete_by_force(&self, running: &Running<'_>) -> Result<()> {
        let (mut api, key) = (self.api.lock(), running.sandbox.key());
        api.delete(Kind::Pod, &key);
        let mut dropped = self.dropped.lock();
        dropped.insert(running.address, key);
        whereabouts::reconcile(&mut api, &mut dropped)
    }

    /// Ends a sandbox, and deletes its pod.
    pub(super) async fn stop(&self, task: &mut Task, running: Running<'_>, del: Del) -> Result<()> {
        let Running { sandbox, address } = running;
        task.begin(Act::Stop { owner: sandbox.owner.clone() });
        self.remove(&sandbox, del).await?;
        if del == Del::Lost {
            *self.leaked.lock() = Some((address, sandbox.key()));
        }
        task.succeed(Answer::Done);
        Ok(())
    }

    async fn remove(&self, sandbox: &Sandbox<'_>, del: Del) -> Result<()> {
        sandbox.node.stop(sandbox);
        match (del, sandbox.plugin()) {
            (Del::Lost, _) => {}
            // If it fails, the agent releases the address.
            (Del::Runs, Ipam::Quorate) => {
                drop(sandbox.node.call(&self.stage, "DEL", sandbox).await?)
            }
            (Del::Runs, Ipam::Whereabouts) => {
                whereabouts::delete(&mut self.api.lock(), &sandbox.config["ipam"], sandbox.id())?;
            }
        }
        sandbox.node.remove(sandbox, del == Del::Runs)?;
        let (mut api, key) = (self.api.lock(), sandbox.key());
        api.delete(Kind::Pod, &key);
        let mut dropped = self.dropped.lock();
        dropped.retain(|_, pod| *pod != key);
        whereabouts::reconcile(&mut api, &mut dropped)
    }
}
