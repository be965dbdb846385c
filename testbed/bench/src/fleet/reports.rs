//! The reports of all nodes at the same moment. The agents share one thread, and are too slow for that. So the connections
//! are made and the ledgers are read beforehand.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_agent::reconcile::records;
use quorate_agent::reconcile_loop::BUDGET;
use quorate_agent::report::to_wire;
use quorate_client::{Client, Options};
use quorate_proto::v1;
use quorate_shim::kernel;
use quorate_shim::session::client_options;

use super::nodes::{Node, Nodes};

/// The number of connections that are made at a time.
const AT_A_TIME: usize = 16;

/// The report of one node, ready to be sent.
pub(super) struct Prepared {
    client: Client,
    opening: v1::ReportRequest,
    claims: Vec<v1::Claim>,
}

pub(super) async fn prepare(nodes: &Nodes) -> Result<Vec<Prepared>> {
    stream::iter(&nodes.all).map(Prepared::new).buffer_unordered(AT_A_TIME).try_collect().await
}

pub(super) async fn send_at_once(all: Vec<Prepared>) -> Result<()> {
    try_join_all(all.into_iter().map(|one| tokio::spawn(one.send()))).await?.into_iter().collect()
}

impl Prepared {
    async fn new(node: &Node) -> Result<Prepared> {
        let file = node.file()?;
        let options = Options { incarnation: String::new(), ..client_options(&file)? };
        let client = Client::long_lived(options)?;
        client.ping(v1::PingRequest::default(), BUDGET).await?;
        let ledger = records::read(&file.state())?.records;
        let opening = v1::ReportRequest {
            node: Some(file.identity()),
            machine_id: file.machine_id,
            boot_id: kernel::boot_id()?,
            more: true,
            ..v1::ReportRequest::default()
        };
        let claims = ledger.iter().map(|record| to_wire(record, false)).collect();
        Ok(Prepared { client, opening, claims })
    }

    async fn send(self) -> Result<()> {
        let Prepared { client, opening, claims } = self;
        let opened = client.report(opening.clone(), BUDGET).await?;
        let incarnation = opened.header.context("the answer has no header")?.incarnation;
        let whole = v1::ReportRequest { claims, more: false, incarnation, ..opening };
        Ok(client.report(whole, BUDGET).await.map(drop)?)
    }
}
