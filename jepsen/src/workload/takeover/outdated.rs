//! Launcher pods that change between a backup and its restore, in ways that chance would hardly bring about.
//!
//! | VM | after the backup | the recovery must |
//! | --- | --- | --- |
//! | 7 | its interface is removed and added again, and another pod gets the address that it kept | give that address to the other pod |
//! | 8 | its target pod gets an address that the backup has for a node which the operator skips | keep the guest's address, although the pod loses its own |
//! | 9 | it migrates, and the ADD of its target pod is repeated without the identity | keep the guest's address |
//! | 10 | it stops on the skipped node, another pod gets its address, and it starts again and again with `liveMigration` | give that address to none of its launcher pods |
//!
//! A claim loses one of its two addresses to that node too. It must not be prepared with only the other one. Another claim
//! loses its record, and must be recovered all the same.

use std::time::Duration;

use anyhow::Result;
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::whereabouts::INTERFACE;
use serde_json::json;

use super::kubelet::{Del, Running, Sandbox};
use super::node::Node;
use super::site::{Site, Task};
use super::{NAMESPACE, TEAL, claims};
use crate::checker::takeover::SKIPPED;
use crate::history::call::{Answer, Owner};
use crate::history::site::{Act, Ipam};

/// The cluster and name of a node without an agent. It is of another cluster, so no takeover waits for it.
pub(super) const SILENT_NODE: (&str, &str) = ("other", SKIPPED);
/// Long enough for a survey to see a source pod.
const SEEN: Duration = Duration::from_millis(1_500);
/// The last byte of an address that the silent node has in the backup.
const DISPUTED: u8 = 82;
/// The same for the claim.
const CLAIMED: u8 = 84;
/// The same for the VM that stops there.
const REUSED: u8 = 86;
/// The last byte of the claim that loses its record.
const UNRECORDED: u8 = 88;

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
    let [mut first, mut second, mut third, mut fourth, mut fifth] =
        std::array::from_fn(|_| site.task());
    let source = start(site, &mut first, pod(site, Some(7), 71)).await?;
    let launcher = start(site, &mut first, pod(site, Some(7), 72)).await?;
    site.stop(&mut first, source, Del::Runs).await?;
    let silent = SilentPod::start(site, &mut second, None, Some(DISPUTED)).await?;
    let before_claim = SilentPod::start(site, &mut fourth, None, Some(CLAIMED)).await?;
    let stopping = SilentPod::start(site, &mut fifth, Some(10), Some(REUSED)).await?;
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
    let restart = async {
        stopping.stop(site, &mut fifth).await?;
        start(site, &mut fifth, pod(site, None, REUSED)).await?;
        keep_restarting(site, &mut fifth, 10).await;
        Ok(())
    };
    let unrecorded =
        async { claims::lose_record(site, &format!("{}/24", address(UNRECORDED))).await };
    let (replug, conflict, drop_identity, claim, restart, unrecorded) =
        tokio::join!(replug, conflict, drop_identity, claim, restart, unrecorded);
    let errors = [
        replug.err(),
        conflict.err(),
        drop_identity.err(),
        claim.err(),
        restart.err(),
        unrecorded.err(),
    ];
    errors.into_iter().flatten().find(|error| !error.is::<NoAddress>()).map_or(Ok(()), Err)
}

/// Starts and stops a VM that takes any address, until the end. Calls fail while the cluster is lost or recovers.
async fn keep_restarting(site: &Site, task: &mut Task, vm: u8) {
    while site.pause(task, 100..400).await {
        if let Ok(launcher) = SilentPod::start(site, task, Some(vm), None).await {
            drop(launcher.stop(site, task).await);
        }
    }
}

/// A pod of the silent node.
struct SilentPod {
    owner: Owner,
    attachment: Option<v1::Attachment>,
}

impl SilentPod {
    async fn start(
        site: &Site,
        task: &mut Task,
        vm: Option<u8>,
        last: Option<u8>,
    ) -> Result<SilentPod> {
        let (cluster, name) = (SILENT_NODE.0.to_owned(), SILENT_NODE.1.to_owned());
        let (uid, pod) = site.names(vm);
        let owner = Owner::new(&name, TEAL.name, &uid, INTERFACE);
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
            stamp: Some(next_stamp(site)),
            pod: Some(v1::Pod { namespace: NAMESPACE.to_owned(), name: pod, uid, identity: None }),
            slots: vec![slot],
            requested: Vec::from_iter(last.map(address)),
            live_migration: true,
            ..v1::AllocateRequest::default()
        };
        task.begin(Act::Start { owner: owner.clone(), plugin: Ipam::Quorate });
        let answer = site.stage.client()?.allocate(request, PATIENCE).await;
        let given = answer.inspect_err(|error| task.fail(error.to_string()))?.allocation;
        let cidrs = given.into_iter().flat_map(|it| it.addresses).map(|held| held.cidr);
        let addresses = cidrs.map(|cidr| cidr.replace("/24", "")).collect();
        task.succeed(Answer::Plugin { addresses, gateway: None });
        Ok(SilentPod { owner, attachment })
    }

    async fn stop(self, site: &Site, task: &mut Task) -> Result<()> {
        let request = v1::ReleaseRequest {
            attachment: self.attachment,
            stamp: Some(next_stamp(site)),
            ..v1::ReleaseRequest::default()
        };
        task.begin(Act::Stop { owner: self.owner });
        let answer = site.stage.client()?.release(request, PATIENCE).await;
        task.succeed(Answer::Done);
        Ok(answer.map(drop)?)
    }
}

fn next_stamp(site: &Site) -> v1::Stamp {
    v1::Stamp { epoch: 1, boot_ns: site.serial().into() }
}
