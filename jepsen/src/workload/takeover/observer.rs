//! Records what the checker needs beside the pods: the rounds of the agents, and what the cluster knows.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_client::Client;
use quorate_proto::v1::{AddressInfo, ListAddressesRequest, ListNodesRequest, Origin};
use serde_json::Value;

use super::networks::LAUNCHER;
use super::node::Node;
use super::operator;
use super::site::Site;
use crate::history::call::Answer;
use crate::history::site::Act;

const CALL: Duration = Duration::from_secs(2);
/// The largest page. It has all addresses of a run.
const PAGE: u32 = 1_000;

/// Records one whole round of an agent after another.
pub(super) async fn rounds(site: &Site, node: &Node) -> Result<()> {
    let mut task = site.task();
    while !site.is_done() {
        task.begin(Act::Round { node: node.name.clone() });
        let mut first = u64::MAX;
        loop {
            node.check_agent()?;
            // A silent agent does not answer, and a restarted one counts from zero.
            let count = passes(node).await.ok();
            first = first.min(count.unwrap_or(first));
            // The pass that ends next may have begun before.
            if count.is_some_and(|count| count >= first + 2)
                && is_content(node).await.unwrap_or(false)
            {
                task.succeed(Answer::Done);
                break;
            }
            if !site.pause(&mut task, 150..250).await {
                task.give_up("the run has ended".to_owned());
                break;
            }
        }
    }
    Ok(())
}

/// The number of passes that the agent has ended.
pub(super) async fn passes(node: &Node) -> Result<u64> {
    let text = node.get("/metrics").await?;
    let lines = text.lines().filter(|line| line.starts_with("quorate_agent_reconciliations_total"));
    lines.map(|line| anyhow::Ok(line.rsplit(' ').next().context("no value")?.parse::<u64>()?)).sum()
}

/// Whether the agent's last pass reached the runtime and the cluster, and had no other problem.
async fn is_content(node: &Node) -> Result<bool> {
    let status: Value = serde_json::from_str(&node.get("/status").await?)?;
    Ok(status["parts"]["reconciliation"]["ok"] == true)
}

/// Records what the cluster knows, and calls the operator if it is recovering.
pub(super) async fn survey(site: &Site) -> Result<()> {
    let (mut task, client) = (site.task(), site.stage.client()?);
    while site.pause(&mut task, 300..700).await {
        task.begin(Act::Survey);
        match ask(&client).await {
            Ok((recovering, all)) => {
                let of_guests = of_guests(&all);
                let addresses = all.into_iter().map(|info| info.address).collect();
                task.succeed(Answer::Survey { recovering, addresses, of_guests });
                if recovering {
                    operator::finish_recovery(site, &mut task).await?;
                }
            }
            Err(error) => task.fail(error.to_string()),
        }
    }
    Ok(())
}

async fn ask(client: &Client) -> Result<(bool, Vec<AddressInfo>)> {
    let recovering = client.list_nodes(ListNodesRequest::default(), CALL).await?.recovering;
    let request = ListAddressesRequest { page_size: PAGE, ..ListAddressesRequest::default() };
    let page = client.list_addresses(request, CALL).await?;
    anyhow::ensure!(page.next_page_token.is_empty(), "there are more than {PAGE} addresses");
    Ok((recovering, page.addresses))
}

fn of_guests(all: &[AddressInfo]) -> Vec<(String, String)> {
    let (mut guests, mut others) = (Vec::new(), BTreeSet::new());
    for AddressInfo { address, allocation, .. } in all {
        let Some(owner) = allocation else { continue };
        if owner.pod.as_ref().is_some_and(|pod| pod.name.starts_with(LAUNCHER)) {
            let container = owner.attachment.clone().unwrap_or_default().container_id;
            guests.push((address.clone(), container));
        } else if owner.origin() == Origin::Unspecified {
            others.insert(address);
        }
    }
    guests.retain(|(address, _)| !others.contains(address));
    guests
}
