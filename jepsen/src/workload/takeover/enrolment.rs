//! Two more Kubernetes clusters, without pods. Nodes of one enrol and renew until their certificates end. Of the other, the
//! state has only the registration, and the operator of a recovery forgets it at first.

use std::time::Duration;

use anyhow::Result;
use quorate_client::{CallError, Reason};
use quorate_proto::v1;
use quorate_testbed::applicant::{Applicant, new_key};
use quorate_testbed::certificates::Issued;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::tokens::TokenSigner;
use rand::RngExt;
use tokio::time::timeout;

use super::ctl::operate;
use super::site::{Site, Task};
use crate::history::call::Answer;
use crate::history::site::{Act, Job};

/// The cluster whose nodes enrol.
pub(super) const WEST: &str = "west";
/// The cluster whose nodes have never called.
pub(super) const NORTH: &str = "north";
const CALL: Duration = Duration::from_secs(2);

/// Registers [`NORTH`], before the first backup.
pub(super) async fn register(site: &Site) -> Result<()> {
    site.stage
        .client()?
        .register_cluster(TokenSigner::default().registration(NORTH), PATIENCE)
        .await?;
    Ok(())
}

/// Tries to skip a node in a recovery, and returns its line for the list.
pub(super) async fn skip_node(site: &Site, cluster: &str, name: &str) -> Result<String> {
    let node = Some(v1::Node { cluster: cluster.to_owned(), name: name.to_owned() });
    drop(
        site.stage.client()?.excuse_node(v1::ExcuseNodeRequest { node, force: false }, CALL).await,
    );
    Ok(format!("{cluster}/{name}"))
}

/// Runs one node after the other. Their certificates end in three ways in turn, from number `first`.
pub(super) async fn run(site: &Site, first: usize) -> Result<()> {
    let (mut task, admin) = (site.task(), site.stage.client()?);
    let mut ends = [Job::Retire, Job::Revoke, Job::Replace].into_iter().cycle().skip(first);
    while site.pause(&mut task, 100..500).await {
        let node = site.stage.applicant(WEST, &format!("n{}", site.serial()))?;
        let invite = v1::InviteNodeRequest { node: Some(node.node.clone()) };
        if let Ok(invitation) = admin.invite_node(invite, CALL).await
            && let Ok(Ok(own)) = timeout(CALL, node.enrol(&invitation.token)).await
            && let Some(end) = ends.next()
        {
            live(site, &mut task, &node, own, end).await?;
        }
    }
    Ok(())
}

async fn live(
    site: &Site,
    task: &mut Task,
    node: &Applicant,
    mut own: Issued,
    job: Job,
) -> Result<()> {
    let name = format!("{WEST}/{}", node.node.name);
    let renewal = || Act::Renew { node: name.clone() };
    for _ in 0..task.rng.random_range(1..5) {
        let Some(new) = renew(site, task, renewal(), node, &own).await? else { return Ok(()) };
        own = new;
    }
    match job {
        Job::Retire => {
            drop(operate(site, task, (job, &name), &["node", "retire", "--yes", &name]).await?)
        }
        Job::Revoke => drop(
            operate(site, task, (job, &name), &["certs", "revoke", &format!("node/{name}")])
                .await?,
        ),
        _ => drop(renew(site, task, Act::Operate { job, target: name.clone() }, node, &own).await?),
    }
    for _ in 0..3 {
        renew(site, task, renewal(), node, &own).await?;
    }
    Ok(())
}

/// Repeats a renewal with one key, as an agent does. `None` if it is refused, or the run ends.
async fn renew(
    site: &Site,
    task: &mut Task,
    act: Act,
    node: &Applicant,
    own: &Issued,
) -> Result<Option<Issued>> {
    if !site.pause(task, 300..1_200).await {
        return Ok(None);
    }
    let is_refusal = |error: &CallError| {
        matches!(error.reason, Some(Reason::PermissionDenied | Reason::NodeRetired))
    };
    let key = new_key()?;
    task.begin(act);
    loop {
        match timeout(CALL, node.renew_with(own, &key)).await {
            Ok(Ok(new)) => {
                task.succeed(Answer::Done);
                return Ok(Some(new));
            }
            Ok(Err(error)) if error.downcast_ref().is_some_and(is_refusal) => {
                task.fail(error.to_string())
            }
            _ if site.pause(task, 100..500).await => continue,
            _ => task.give_up("the run has ended".to_owned()),
        }
        return Ok(None);
    }
}
