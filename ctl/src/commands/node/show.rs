//! `quoratectl node show`

use std::collections::BTreeMap;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, List};
use quorate_ctl_core::query::finder::Finder;
use quorate_ctl_core::view::node::Node;
use quorate_ctl_core::view::placement;
use quorate_ctl_core::{parse, query};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View, fields};
use quorate_text::words::or_dash;
use serde::Serialize;

use crate::commands::address::entries::AddressEntry;
use crate::commands::pool::subnets::Subnet;
use crate::verb::Verb;

/// Show a node and all addresses that it holds
///
/// See quoratectl node list --help for the columns.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl node show east/worker-17")]
pub(crate) struct Show {
    /// Name of the node, with its cluster if there are several
    #[arg(value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    node: v1::Node,
}

impl Verb for Show {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let v1::Node { mut cluster, name } = self.node;
        let nodes = query::nodes(session).await?;
        if cluster.is_empty() {
            let mut named = nodes.iter().filter(|node| node.is(node.cluster(), &name));
            cluster = match (named.next(), named.next()) {
                (Some(node), None) => node.cluster().to_owned(),
                (None, _) => return Err(Error::UnknownNode(name)),
                _ => {
                    return Err(Error::Usage(
                        "several clusters have such a node: write it as CLUSTER/NODE",
                    ));
                }
            };
        }
        let Some(node) = nodes.into_iter().find(|node| node.is(&cluster, &name)) else {
            return Err(Error::UnknownNode(format!("{cluster}/{name}")));
        };
        let key = v1::Node { cluster, name };
        let (labels, subnets) = query::placement::of_node(session, &key).await?;
        let (labels, subnets) =
            (labels.map(placement::labels), subnets.iter().map(Subnet::from).collect());
        let request = v1::ListAddressesRequest { node: Some(key), ..Default::default() };
        let mut finder = Finder::new(session, request, 0).await?;
        let mut addresses = Vec::new();
        while let Some(lines) = finder.next().await? {
            addresses.extend(lines.into_iter().map(AddressEntry::from));
        }
        let spaces = finder.has_several_spaces();
        output::write(session.output, &NodeDetail { node, labels, subnets, addresses, spaces })
    }
}

/// A node, with all addresses that it holds.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeDetail {
    #[serde(flatten)]
    node: Node,
    /// Left out unless they have been set.
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    subnets: Vec<Subnet>,
    addresses: Vec<AddressEntry>,
    /// Whether the table has a column for the space.
    #[serde(skip)]
    spaces: bool,
}

impl View for NodeDetail {
    fn table(&self, style: Style) -> String {
        let rows = [
            ("Node", self.node.full_name().into()),
            ("Attachments", self.node.attachments.into()),
            ("Epoch", self.node.epoch.into()),
            ("Version", or_dash(self.node.version.as_deref().unwrap_or_default()).into()),
            ("Last contact", or_dash(self.node.last_contact().unwrap_or_default()).into()),
            ("Certificate", self.node.certificate.unwrap_or("-").into()),
            ("Machines", self.node.machines()),
        ];
        let list = List::inside(style).column_if("SPACE", self.spaces).column_if("NODE", false);
        let labels =
            self.labels.iter().map(|all| ("Labels", or_dash(&placement::labels_text(all)).into()));
        let subnets = Subnet::fitted(List::inside(style), &self.subnets)
            .column_if("CLUSTER", false)
            .column_if("NODE", false);
        let mut parts = vec![fields(style, rows.into_iter().chain(labels))];
        parts.extend((!self.subnets.is_empty()).then(|| subnets.into_table(&self.subnets)));
        parts.push(list.into_table(&self.addresses));
        parts.join("\n\n")
    }
}
