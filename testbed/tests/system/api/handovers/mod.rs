//! The calls for handovers and imports, with real replicas.

mod watch;

use std::fmt::Debug;
use std::net::Ipv4Addr;

use anyhow::{Context, Result};
use quorate_proto::limits::{MAX_IMPORTS, MAX_PROGRESS_BYTES};
use quorate_proto::v1::{self, ImportOutcome};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests::{self, allocate, attachment};

const RANGE: &str = "10.0.0.0/15";

fn handover(cidr: &str, part: &[&str], progress: &str) -> v1::SetHandoverRequest {
    let mut request = requests::handover(cidr, part);
    request.handover.get_or_insert_default().progress = progress.into();
    request
}

fn foreign(i: u32, address: &str) -> v1::ForeignAttachment {
    let attachment = attachment(&format!("n{}", i % 500), "blue", &format!("{i:064x}"));
    let pod = v1::Pod { uid: i.to_string(), ..Default::default() };
    requests::foreign(attachment, Some(pod), address)
}

async fn import(
    cluster: &Cluster,
    all: &[v1::ForeignAttachment],
    dry_run: bool,
) -> Result<Vec<v1::ImportResult>> {
    let request = v1::ImportRequest { attachments: all.to_vec(), dry_run };
    Ok(cluster.client().import(request, PATIENCE).await?.results)
}

#[track_caller]
fn refused(answer: Result<impl Debug, impl Debug>, why: &str) {
    assert!(answer.is_err() && format!("{answer:?}").contains(why), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn a_large_import_is_replicated_and_survives_a_restore() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    let client = cluster.client().clone();
    let begun = client.set_handover(handover(RANGE, &["10.1.2.3/32"], "step 3"), PATIENCE).await?;
    let all: Vec<_> = (1..=65_536)
        .map(|i| foreign(i, &format!("{}/15", Ipv4Addr::from((10 << 24) + i))))
        .collect();
    for part in all.chunks(MAX_IMPORTS) {
        let results = import(&cluster, part, false).await?;
        assert!(results.iter().all(|result| result.outcome() != ImportOutcome::Conflict));
    }
    let add = |container| {
        client.allocate(allocate(&attachment("n1", "blue", container), RANGE), PATIENCE)
    };
    assert_eq!(add("a").await?.allocation.context("an address")?.addresses[0].cidr, "10.1.2.3/15");
    refused(add("b").await, "the range is in a handover");
    cluster.agreement().await?;

    let file = cluster.backup()?;
    cluster.for_all(Cluster::kill)?;
    let mut restored = Cluster::single().await?;
    restored.restore_backup(&file)?;
    let listed = restored.client().list_handovers(Default::default(), PATIENCE).await?.handovers;
    assert_eq!(Some(v1::Handover { age_ms: 0, ..listed[0].clone() }), begun.handover);
    assert!(listed[0].age_ms > 0);
    assert_eq!(restored.status(0).await?.allocations, 65_537);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_is_planned_recorded_and_confirmed() -> Result<()> {
    use ImportOutcome::{Conflict, Imported, Known};
    let cluster = Cluster::single().await?;
    let client = cluster.client();
    let all = [1, 1, 2].map(|i| foreign(i, "10.0.0.7/15"));
    let planned = import(&cluster, &all, true).await?;
    assert!(planned.iter().map(v1::ImportResult::outcome).eq([Imported, Known, Conflict]));
    assert_eq!(planned[2].other.as_ref().context("the other owner")?.attachment, all[0].attachment);
    client.set_handover(handover(RANGE, &["10.1.2.3/32"], "notes"), PATIENCE).await?;
    assert_eq!(import(&cluster, &all, false).await?, planned);
    for (command, text) in [
        (&["audit", "-o", "json"][..], "addresses imported: 1, known: 1, in conflict: 1"),
        (&["audit", "-o", "json"], "10.0.0.0/15 part=10.1.2.3/32"),
        (&["address", "show", "10.0.0.8"], "left to another plugin"),
    ] {
        let shown = cluster.ctl(command)?;
        assert!(shown.contains(text), "{shown}");
    }
    let free = v1::ListAddressesRequest { free: true, ..Default::default() };
    assert_eq!(client.list_addresses(free, PATIENCE).await?.addresses.len(), 1);
    let info = client.list_nodes(Default::default(), PATIENCE).await?.nodes.remove(0);
    assert_eq!((info.attachments, info.machines.len()), (1, 0));

    let request = v1::ListAttachmentsRequest { node: info.node.clone(), ..Default::default() };
    let listed = client.list_attachments(request, PATIENCE).await?;
    assert_eq!((&*listed.handovers[0].cidr, &*listed.handovers[0].progress), (RANGE, ""));
    assert_eq!(listed.allocations[0].origin(), v1::Origin::Imported);
    let confirm = |node, foreign: &v1::ForeignAttachment| {
        let request = requests::confirm(foreign.clone(), listed.allocations.clone());
        let node = Some(requests::node(node));
        client.confirm_imports(v1::ConfirmImportsRequest { node, ..request }, PATIENCE)
    };
    refused(confirm("n1", &all[2]).await, "attachment.attachment.node");
    refused(confirm("n2", &all[2]).await, "replaces[0].attachment.node");
    assert_eq!(confirm("n1", &all[0]).await?.allocations[0].origin(), v1::Origin::Confirmed);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_the_limits_are_refused() -> Result<()> {
    let cluster = Cluster::single().await?;
    let set = |request| cluster.client().set_handover(request, PATIENCE);
    let notes = "x".repeat(MAX_PROGRESS_BYTES);
    refused(set(handover(RANGE, &["10.2.0.0/24"], "")).await, "must be inside");
    refused(set(handover(RANGE, &[], &format!("{notes}x"))).await, "at most 262144");
    for i in 0..12 {
        set(handover(&format!("10.9.{i}.0/24"), &[], &notes)).await?;
    }
    refused(set(handover("10.9.0.0/24", &[], "")).await, "meanwhile");
    refused(set(handover(RANGE, &[], "x")).await, "3 MiB");
    for (address, count, why) in [
        ("10.0.0.7", 1, "prefix length"),
        ("::ffff:10.0.0.7/120", 1, "as IPv6"),
        ("10.0.0.7/15", 1_001, "at most 1000"),
    ] {
        refused(import(&cluster, &vec![foreign(1, address); count], true).await, why);
    }
    let owners: Vec<_> = (0..65).map(|i| foreign(i, "10.9.0.1/24")).collect();
    let addresses: Vec<_> = (2..19).map(|i| foreign(99, &format!("10.9.0.{i}/24"))).collect();
    for all in [owners, addresses] {
        let results = import(&cluster, &all, false).await?;
        let left_out = results.iter().position(|result| result.reason.starts_with("not imported"));
        assert_eq!(left_out, Some(all.len() - 1));
    }
    Ok(())
}
