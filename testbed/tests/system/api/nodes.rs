//! Requests of nodes and operators besides ADD and DEL: address spaces of slots, full slots, reports of ledgers, and
//! listing, retiring and accepting nodes.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_client::Client;
use quorate_proto::reason::Reason;
use quorate_proto::v1::{
    self, AllocateRequest, Claim, InlineRange, Node, PoolChoice, Slot, Stamp, pool_choice::Choice,
};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::requests::{self, attachment, release};

const BUDGET: Duration = Duration::from_secs(5);

fn slot(cidr: &str, space: &str) -> Slot {
    let range = InlineRange { cidr: cidr.into(), whole_prefix: true, ..InlineRange::default() };
    let choices = vec![PoolChoice { choice: Some(Choice::Range(range)) }];
    Slot { choices, space: space.into() }
}

fn node(name: &str) -> Option<Node> {
    Some(requests::node(name))
}

/// The request of an ADD on `node-1`, in boot `b` of machine `m1`.
fn add(container: &str, epoch: u64, boot_ns: u64, slots: Vec<Slot>) -> AllocateRequest {
    AllocateRequest {
        attachment: Some(attachment("node-1", "blue", container)),
        stamp: Some(Stamp { epoch, boot_ns }),
        slots,
        boot_id: "b".into(),
        machine_id: "m1".into(),
        ..AllocateRequest::default()
    }
}

async fn allocate(client: &Client, request: AllocateRequest) -> Result<Vec<String>> {
    let allocation = client.allocate(request, BUDGET).await?.allocation.context("no allocation")?;
    Ok(allocation.addresses.into_iter().map(|a| format!("{} {}", a.space, a.cidr)).collect())
}

async fn listed(client: &Client, page_size: u32) -> Result<Vec<String>> {
    let (mut nodes, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::ListNodesRequest { page_size, page_token, ..Default::default() };
        let answer = client.list_nodes(request, BUDGET).await?;
        for info in answer.nodes {
            let machines: Vec<String> = info
                .machines
                .iter()
                .map(|m| format!("{}={}", m.machine_id, m.attachments))
                .collect();
            let name = info.node.unwrap_or_default().name;
            nodes.push(format!(
                "{name} {} {} {}",
                info.epoch,
                info.attachments,
                machines.join(",")
            ));
        }
        page_token = answer.next_page_token;
        if page_token.is_empty() {
            return Ok(nodes);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_slot_has_a_space_and_a_ping_lists_full_slots() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let own = "own:lan:10.2.0.8/31";
    let slots = vec![slot("10.2.0.8/31", own), slot("10.2.0.8/31", "")];
    let first = allocate(cluster.client(), add("a", 1, 1, slots.clone())).await?;
    ensure!(first == ["own:lan:10.2.0.8/31 10.2.0.8/31", "default 10.2.0.9/31"], "{first:?}");
    let ping = v1::PingRequest { slots: slots.clone(), ..v1::PingRequest::default() };
    let full = cluster.client().ping(ping.clone(), BUDGET).await?.full;
    ensure!(full.is_empty(), "{full:?}");
    allocate(cluster.client(), add("b", 1, 2, slots.clone())).await?;
    let full = cluster.client().ping(ping.clone(), BUDGET).await?.full;
    let counts: Vec<_> = full.iter().map(|f| (f.position, f.allocated, f.capacity)).collect();
    ensure!(counts == [(0, 2, 2), (1, 2, 2)], "{full:?}");
    ensure!(full[0].pools == ["10.2.0.8/31"], "{full:?}");
    // The state is the same after a restart.
    let before = cluster.status(0).await?.digest;
    cluster.restart_gracefully(0).await?;
    cluster.ready().await?;
    cluster.client().ping(v1::PingRequest::default(), BUDGET).await?;
    let after = cluster.status(0).await?.digest;
    ensure!(before == after, "{before} {after}");
    let full = cluster.client().ping(ping, BUDGET).await?.full;
    ensure!(full.len() == 2, "{full:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_is_answered_even_if_another_incarnation_is_pinned() -> Result<()> {
    let cluster = Cluster::single().await?;
    allocate(cluster.client(), add("a", 1, 1, vec![slot("10.2.0.0/24", "")])).await?;
    let mut options = quorate_client::Options::new(cluster.endpoints());
    options.incarnation = "of-another-life".to_owned();
    let claim = |container: &str, address: &str| Claim {
        attachment: Some(attachment("node-1", "blue", container)),
        addresses: vec![address.into()],
        spaces: vec!["default".into()],
        ..Claim::default()
    };
    let claims =
        vec![claim("a", "10.2.0.0/24"), claim("b", "10.2.0.0/24"), claim("c", "10.2.0.7/24")];
    let request = v1::ReportRequest { node: node("node-1"), claims, ..Default::default() };
    let answer = Client::new(options)?.report(request.clone(), BUDGET).await?;
    let differences: Vec<_> = answer
        .differences
        .iter()
        .map(|difference| {
            let container = difference.attachment.clone().unwrap_or_default().container_id;
            let holder = difference.holder.as_ref().map(|holder| holder.container_id.clone());
            (container, difference.address.clone(), holder)
        })
        .collect();
    let expected = [
        ("b".to_owned(), "10.2.0.0".to_owned(), Some("a".to_owned())),
        ("c".to_owned(), "10.2.0.7".to_owned(), None),
    ];
    ensure!(differences == expected, "{differences:?}");
    let others = v1::ReportRequest { node: node("node-2"), ..request };
    let Err(error) = cluster.client().report(others, BUDGET).await else { bail!("accepted") };
    let field = error.metadata.get("field").map(String::as_str);
    ensure!(field == Some("claims[0].attachment.node"), "{error:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retired_node_gets_addresses_again_once_it_is_accepted() -> Result<()> {
    let cluster = Cluster::single().await?;
    let client = cluster.client();
    let slots = vec![slot("10.2.0.0/24", "")];
    for (container, boot_ns) in [("a", 1), ("b", 2)] {
        allocate(client, add(container, 1, boot_ns, slots.clone())).await?;
    }
    let mut other = add("a", 1, 1, slots.clone());
    other.attachment = Some(attachment("node-2", "blue", "a"));
    allocate(client, other).await?;
    ensure!(listed(client, 1).await? == ["node-1 1 2 m1=2", "node-2 1 1 m1=1"]);

    let request =
        v1::RetireNodeRequest { node: node("node-1"), machine_id: String::new(), force: false };
    let released = client.retire_node(request, BUDGET).await?.released;
    ensure!(released.len() == 2, "{released:?}");
    ensure!(listed(client, 0).await? == ["node-1 2 0 ", "node-2 1 1 m1=1"]);
    let Err(late) = client.allocate(add("c", 1, 900, slots.clone()), BUDGET).await else {
        bail!("an ADD from before the retirement succeeded")
    };
    ensure!(late.reason == Some(Reason::StaleEpoch), "{late:?}");
    ensure!(late.metadata.get("epoch").is_some_and(|epoch| epoch == "2"), "{late:?}");
    // The node is alive after all. Its containers may use addresses that others have by now, so it has to be accepted.
    let Err(dead) = client.allocate(add("c", 3, 900, slots.clone()), BUDGET).await else {
        bail!("a retired machine got an address")
    };
    ensure!(dead.reason == Some(Reason::NodeRetired), "{dead:?}");
    let accept =
        v1::AcceptNodeRequest { node: node("node-1"), machine_id: "m1".into(), force: false };
    client.accept_node(accept, BUDGET).await?;
    allocate(client, add("c", 3, 900, slots.clone())).await?;

    let show = v1::GetAddressRequest { address: "10.2.0.0".into(), ..Default::default() };
    let history = client.get_address(show, BUDGET).await?.history;
    ensure!(history.first().is_some_and(|e| e.kind() == v1::EventKind::Retired), "{history:?}");

    let unknown =
        v1::RetireNodeRequest { node: node("node-9"), machine_id: String::new(), force: false };
    let Err(error) = client.retire_node(unknown, BUDGET).await else { bail!("accepted") };
    ensure!(error.code == tonic::Code::NotFound, "{error:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accepted_machine_takes_over_the_attachments_of_its_node() -> Result<()> {
    let cluster = Cluster::single().await?;
    let client = cluster.client();
    allocate(client, add("a", 1, 1, vec![slot("10.2.0.0/24", "")])).await?;
    let request =
        v1::AcceptNodeRequest { node: node("node-1"), machine_id: "m2".into(), force: false };
    let accepted = client.accept_node(request, BUDGET).await?;
    ensure!(accepted.accepted == 1, "{accepted:?}");
    let get = v1::GetAttachmentRequest {
        attachment: Some(attachment("node-1", "blue", "a")),
        ..Default::default()
    };
    let allocation = client.get_attachment(get, BUDGET).await?.allocation.context("gone")?;
    ensure!(allocation.machine_id == "m2" && allocation.boot_id == "b", "{allocation:?}");
    ensure!(allocation.revision == accepted.header.context("no header")?.revision);
    ensure!(listed(client, 0).await? == ["node-1 1 1 m2=1"]);
    let mut end = release(&attachment("node-1", "blue", "a"));
    end.stamp = Some(Stamp { epoch: 1, boot_ns: 2 });
    ensure!(client.release(end, BUDGET).await?.released == ["10.2.0.0"]);
    let nobody =
        v1::AcceptNodeRequest { node: node("node-1"), machine_id: String::new(), force: false };
    ensure!(client.accept_node(nobody, BUDGET).await.is_err(), "accepted");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_is_left_out_only_while_it_is_the_same() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("blue", "10.0.0.0/24").await?;
    let list = async |known: &[u8], page_size, network: &str| {
        let request = v1::ListAttachmentsRequest {
            node: node("n"),
            known: known.to_vec(),
            page_size,
            network: network.into(),
            ..Default::default()
        };
        let page = cluster.client().list_attachments(request, BUDGET).await?;
        anyhow::Ok((page.allocations.len(), page.unchanged, page.fingerprint))
    };
    cluster.allocate("n", "blue", "a").await?;
    let (1, false, first) = list(&[], 0, "").await? else { bail!("not the whole list") };
    cluster.allocate("n1", "blue", "b").await?;
    assert_eq!(list(&first, 0, "").await?, (0, true, first.clone()), "another node has changed");
    assert_eq!(list(&first, 0, "blue").await?, (1, false, Vec::new()), "only one network");
    cluster.allocate("n", "blue", "c").await?;
    assert_eq!(list(&first, 1, "").await?, (1, false, Vec::new()), "only one page");
    assert!(matches!(list(&first, 0, "").await?, (2, false, second) if second != first));
    cluster.client().release(release(&attachment("n", "blue", "a")), BUDGET).await?;
    let (1, false, third) = list(&first, 0, "").await? else { bail!("another pod, and as many") };
    assert_eq!(list(&third, 0, "").await?, (0, true, third));
    Ok(())
}
