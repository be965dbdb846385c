//! Pods on many nodes, through the real plugin binary and real agents: created and deleted the way kubelet and
//! container runtimes do it, including their repeated and abandoned calls. Agents are killed and frozen in the middle of calls.
//!
//! - [`scale`]: numbers of pods and nodes, and time limits.
//! - [`site`]: the nodes of a run, and the waves of pods on them.
//! - `kubelet`: creates and deletes one pod.
//! - `call`: one run of the plugin, recorded in the history.
//! - `node`: a node with its agent and container runtime; `netns`: network namespaces.
//! - [`result`], [`table`]: the measured figures, next to published ones.

mod call;
mod kubelet;
mod netns;
mod node;
pub mod result;
mod sandbox;
pub mod scale;
pub mod site;
pub mod table;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use futures::FutureExt;

use self::scale::Scale;
use self::site::Site;
use super::definition::{Setting, Workload};
use crate::checker;
use crate::checker::deployment::POOL;
use crate::client::Client;
use crate::history::call::{Answer, Call, Pool, Read};
use crate::history::event::Process;
use crate::history::operation::Outcome;

/// Process that creates the pool. After an unknown outcome a client continues with its number plus [`STRIDE`]. Of each
/// [`STRIDE`] numbers, the first three therefore belong to these clients, and the others to plugin calls.
const CREATOR: u32 = 0;
/// Process that lists the pool during the run.
const OBSERVER: u32 = 1;
/// Process that lists the pool at the end.
const FINAL_OBSERVER: u32 = 2;
/// Pause between two listings.
const LIST_INTERVAL: Duration = Duration::from_secs(1);
/// Time for the agents to release leaked addresses, after all pods are deleted and all replicas are up.
const CLEAN_UP_TIME: Duration = Duration::from_secs(60);

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "deployment",
    about: "pods on 70 nodes, created and deleted as kubelet does it, through plugin and agents",
    // Not used: kubelets create pods as fast as they can.
    rate: 100,
    prepare: |setting| prepare(setting).boxed(),
    drive: |setting| drive(setting).boxed(),
    finish: |setting| finish(setting).boxed(),
    checkers: &[checker::deployment::check],
};

async fn prepare(setting: &Setting) -> Result<()> {
    let scale = Scale::of(&setting.plan);
    let mut client = Client::new(setting, Process::Client(CREATOR))?;
    let call = Call::CreatePool { pool: pool(&scale) };
    let outcome = client.call(call).await;
    if !matches!(outcome, Outcome::Ok(_)) {
        bail!("cannot create the pool of the deployment: {outcome:?}");
    }
    let site = Site::create(scale, setting).await?;
    // A fixed number of waves is a measurement, to which that wait belongs.
    if site.scale.waves.is_none() {
        kubelet::end_first_doubt(&site).await?;
    }
    setting.kept.put(site);
    Ok(())
}

/// The pods' pool: a /16, or its first addresses if the scale limits their number.
pub fn pool(scale: &Scale) -> Pool {
    let network = u32::from(std::net::Ipv4Addr::new(10, 60, 0, 0));
    let last = scale.addresses.map(|addresses| std::net::Ipv4Addr::from(network + addresses));
    Pool {
        name: POOL.to_owned(),
        cidr: "10.60.0.0/16".to_owned(),
        last: last.map(|last| last.to_string()).unwrap_or_default(),
        // The service's default.
        cool_down_ms: 30_000,
        ..Pool::default()
    }
}

async fn drive(setting: &Setting) -> Result<()> {
    let Some(site) = setting.kept.take::<Site>() else { bail!("the nodes were not created") };
    let finished = AtomicBool::new(false);
    let waves = async {
        let driven = kubelet::waves(&site, &setting.stop).await;
        finished.store(true, Ordering::Relaxed);
        driven
    };
    let listings = async {
        let mut client = Client::new(setting, Process::Client(OBSERVER))?;
        while !finished.load(Ordering::Relaxed) {
            if list(&mut client).await?.is_some() {
                site.listing_done();
            }
            tokio::time::sleep(LIST_INTERVAL).await;
        }
        Ok(())
    };
    tokio::try_join!(waves, listings)?;
    setting.kept.put(site);
    Ok(())
}

/// Waits until the agents have released all leaked addresses, up to a time limit.
async fn finish(setting: &Setting) -> Result<()> {
    let Some(site) = setting.kept.take::<Site>() else { bail!("the nodes were not created") };
    let mut client = Client::new(setting, Process::Client(FINAL_OBSERVER))?;
    let start = Instant::now();
    while list(&mut client).await? != Some(0) && start.elapsed() < CLEAN_UP_TIME {
        tokio::time::sleep(LIST_INTERVAL).await;
    }
    // Stops the agents, which had to run until here.
    drop(site);
    Ok(())
}

/// Lists the pool and returns the number of assigned addresses; `None` if the call was refused or its outcome is
/// unknown.
async fn list(client: &mut Client) -> Result<Option<usize>> {
    let call = Call::List { pool: POOL.to_owned(), read: Read::default() };
    match client.call(call).await {
        Outcome::Ok(Answer::List { owners, .. }) => Ok(Some(owners.len())),
        Outcome::Ok(other) => bail!("a listing was answered with {other:?}"),
        Outcome::Fail(_) | Outcome::Unknown(_) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::STRIDE;

    #[test]
    fn plugin_calls_never_share_a_number_with_a_client() {
        let numbers: Vec<u32> = (0..3_000).map(site::process).collect();
        assert!(numbers.iter().all(|number| number % STRIDE >= site::CLIENTS));
        assert!(numbers.is_sorted_by(|one, next| one < next));
    }
}
