//! Launcher pods that change between a backup and its restore, in ways that chance would hardly bring about.
//!
//! | VM | after the backup | the recovery must |
//! | --- | --- | --- |
//! | 7 | its interface is removed and added again, and another pod gets the address that it kept | give that address to the other pod |
//! | 8 | its target pod gets an address that the backup has for a node which the operator skips | keep the guest's address, although the pod loses its own |
//! | 9 | it migrates, and the ADD of its target pod is repeated without the identity | keep the guest's address |
//!
//! A claim loses one of its two addresses to that node too. It must not be prepared with only the other one.

use std::time::Duration;

use anyhow::Result;
use futures::future::join4;
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use serde_json::json;

use super::kubelet::{Del, Running, Sandbox};
use super::node::Node;
use super::site::{Site, Task};
use super::{TEAL, claims};
use crate::history::call::{Answer, Owner};
use crate::history::site::{Act, Ipam};

/// The cluster and name of a node without an agent. It is of another cluster, so no takeover waits for it.
pub(super) const SILENT_NODE: (&str, &str) = ("other", "silent");
/// Long enough for a survey to see a source pod.
const SEEN: Duration = Duration::from_millis(1_500);
/// The last byte of an address that the silent node has in the backup.
const DISPUTED: u8 = 82;
/// The same for the claim.
const CLAIMED: u8 = 84;

/// On a slow machine, the cluster can be lost before a step.
#[derive(Debug, thiserror::Error)]
#[error("a pod in teal got no address")]
struct NoAddress;

fn address(last: u8) -> String {
    TEAL.range.replace("0/24", &last.to_string())
}

/// A pod that asks for one address.
fn pod(site: &Site, vm: Option<u8>, last: u8) -> Sandbox<'_> {
    // The agent of the last node may be paused.
    pod_on(site, &site.nodes[usize::from(last % 2)], vm, last)
}

/// The same on a given node.
pub(super) fn pod_on<'a>(site: &Site, node: &'a Node, vm: Option<u8>, last: u8) -> Sandbox<'a> {
    let (id, name) = site.names(vm);
    let config = json!({
        "cniVersion": "1.0.0", "name": TEAL.name, "type": "bridge",
        "ipam": {"type": "quorate", "pools": [TEAL.name]}, "runtimeConfig": {"ips": [address(last)]},
    });
    let owner = Owner::new(&node.name, TEAL.name, &id, INTERFACE);
    Sandbox { node, owner, name, config, defined: None }
}

async fn start<'a>(site: &'a Site, task: &mut Task, pod: Sandbox<'a>) -> Result<Running<'a>> {
    site.start(task, pod, Duration::ZERO).await?.ok_or_else(|| NoAddress.into())
}

/// Starts a VM with the address before `last`, and migrates it to `last`. Returns the target pod.
async fn migrate<'a>(site: &'a Site, task: &mut Task, vm: u8, last: u8) -> Result<Running<'a>> {
    let source = start(site, task, pod(site, Some(vm), last - 1)).await?;
    site.wait(SEEN).await;
    let target = start(site, task, pod(site, Some(vm), last)).await?;
    site.stop(task, source, Del::Runs).await?;
    Ok(target)
}

/// Does nothing unless the only fault is a restore. Its pods run until the end.
pub(super) async fn run(site: &Site) -> Result<()> {
    if !site.only_restores {
        return Ok(());
    }
    let [mut first, mut second, mut third, mut fourth] = std::array::from_fn(|_| site.task());
    let source = start(site, &mut first, pod(site, Some(7), 71)).await?;
    let launcher = start(site, &mut first, pod(site, Some(7), 72)).await?;
    site.stop(&mut first, source, Del::Runs).await?;
    let silent = SilentPod::start(site, &mut second, DISPUTED).await?;
    let before_claim = SilentPod::start(site, &mut fourth, CLAIMED).await?;
    if !site.until_backup().await {
        return Ok(());
    }
    let replug = async {
        let again = launcher.sandbox.clone();
        site.stop(&mut first, launcher, Del::Runs).await?;
        start(site, &mut first, again).await?;
        start(site, &mut first, pod(site, None, 71)).await
    };
    let conflict = async {
        silent.stop(site, &mut second).await?;
        migrate(site, &mut second, 8, DISPUTED).await
    };
    let drop_identity = async {
        let mut nameless = migrate(site, &mut third, 9, 92).await?.sandbox;
        nameless.config["ipam"]["identity"] = json!("");
        site.add(&nameless).await
    };
    let claim = async {
        before_claim.stop(site, &mut fourth).await?;
        claims::repeat_with(site, &mut fourth, &format!("{}/24", address(CLAIMED))).await;
        Ok(())
    };
    let (replug, conflict, drop_identity, claim) =
        join4(replug, conflict, drop_identity, claim).await;
    let errors = [replug.err(), conflict.err(), drop_identity.err(), claim.err()];
    errors.into_iter().flatten().find(|error| !error.is::<NoAddress>()).map_or(Ok(()), Err)
}

/// A pod of the silent node.
struct SilentPod {
    owner: Owner,
    attachment: Option<v1::Attachment>,
}

impl SilentPod {
    async fn start(site: &Site, task: &mut Task, last: u8) -> Result<SilentPod> {
        let (cluster, name) = (SILENT_NODE.0.to_owned(), SILENT_NODE.1.to_owned());
        let owner = Owner::new(&name, TEAL.name, &format!("pod-{last}"), INTERFACE);
        let attachment = Some(v1::Attachment {
            node: Some(v1::Node { cluster, name }),
            network: TEAL.name.to_owned(),
            container_id: owner.container().to_owned(),
            ifname: INTERFACE.to_owned(),
        });
        let choice = Some(v1::pool_choice::Choice::Pool(TEAL.name.to_owned()));
        let slot = v1::Slot { choices: vec![v1::PoolChoice { choice }], ..v1::Slot::default() };
        let request = v1::AllocateRequest {
            attachment: attachment.clone(),
            stamp: Some(v1::Stamp { epoch: 1, boot_ns: 1 }),
            slots: vec![slot],
            requested: vec![address(last)],
            ..v1::AllocateRequest::default()
        };
        task.begin(Act::Start { owner: owner.clone(), plugin: Ipam::Quorate });
        site.stage.client()?.allocate(request, PATIENCE).await?;
        task.succeed(Answer::Plugin { addresses: vec![address(last)], gateway: None });
        Ok(SilentPod { owner, attachment })
    }

    async fn stop(self, site: &Site, task: &mut Task) -> Result<()> {
        let request = v1::ReleaseRequest {
            attachment: self.attachment,
            stamp: Some(v1::Stamp { epoch: 1, boot_ns: 2 }),
            ..v1::ReleaseRequest::default()
        };
        task.begin(Act::Stop { owner: self.owner });
        site.stage.client()?.release(request, PATIENCE).await?;
        task.succeed(Answer::Done);
        Ok(())
    }
}
