//! `quoratectl pool subnets`

use std::collections::BTreeMap;

use clap::Args;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{Cell, Column, List, Row};
use quorate_ctl_core::parse;
use quorate_ctl_core::query::placement::{self, group_of, placement_of};
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::view::parts::some;
use quorate_ctl_core::view::placement::absences;
use quorate_ctl_kube::connect;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use serde::Serialize;

use crate::verb::Verb;

/// List which node has which subnet
///
/// These are the subnets of pools with --per-node, by pool and address. For a script that sets up switches, use -o json
/// or -o csv. A subnet without a node still has pods. It assigns no address, and is deleted when the last pod has gone.
/// The column NODE IS appears if a node is deleted or silent.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool subnets rail0 -o csv")]
pub(crate) struct Subnets {
    /// Only the subnets of this pool, or of the pools in this group
    name: Option<String>,
    /// Only those of this address space
    #[arg(long)]
    space: Option<String>,
    /// Only those of this node
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    node: Option<v1::Node>,
}

#[derive(Debug, thiserror::Error)]
#[error("there is no pool {0} with a subnet for each node: `quoratectl pool list` shows the pools")]
struct NoParent(String);

impl PartError for NoParent {}

impl Verb for Subnets {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let (space, name) = (self.space.unwrap_or_default(), self.name.unwrap_or_default());
        let pools = spaces::pools(session, &space, session.budget()).await?;
        let parents = pools.iter().filter(|pool| pool.subnets.is_some());
        let is_meant = |pool: &&v1::PoolStatus| {
            group_of(pool) == name || pool.spec.iter().any(|it| it.name == name)
        };
        let named = parents.clone().filter(is_meant).flat_map(|pool| &pool.spec);
        let asked = match name.is_empty() {
            true => vec![(space, String::new())],
            false => named.map(|it| (it.space.clone(), it.name.clone())).collect(),
        };
        // A script must not take a mistyped name for a pool without subnets, and remove all routes.
        if asked.is_empty() {
            return Err(Error::from(NoParent(name)));
        }
        let mut subnets = Vec::new();
        for (space, group) in asked {
            let request = v1::ListPoolsRequest {
                space,
                group,
                node: self.node.clone(),
                ..Default::default()
            };
            subnets.extend(placement::subnets(session, request).await?.iter().map(Subnet::from));
        }
        let parents = parents.flat_map(|pool| &pool.spec);
        let parents: BTreeMap<_, _> =
            parents.map(|it| ((&it.space, &it.name), &it.gateway)).collect();
        // All subnets can have the link-local gateway of their parent.
        for subnet in subnets.iter_mut().filter(|subnet| subnet.gateway.is_none()) {
            let gateway = parents.get(&(&subnet.space, &subnet.pool));
            subnet.gateway = gateway.and_then(|gateway| some((*gateway).clone()));
        }
        // Only a leader knows, and a script for the switches must work without one.
        if !subnets.is_empty() && !options.stale {
            let absent = absences(&query::agents(session, None).await.unwrap_or_default());
            for subnet in &mut subnets {
                let node = subnet.cluster.as_ref().zip(subnet.node.as_ref());
                subnet.node_is = node
                    .and_then(|(cluster, name)| absent.get(&format!("{cluster}/{name}")).copied());
            }
        }
        Subnet::fitted(List::new(session.output), &subnets).write_all(&subnets)
    }
}

/// A subnet with its node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Subnet {
    space: String,
    pool: String,
    cluster: Option<String>,
    node: Option<String>,
    cidr: String,
    gateway: Option<String>,
    /// Whether an operator has declared it. It then stays when its node is retired.
    declared: bool,
    allocated: u64,
    capacity: u64,
    /// Why its node may be gone: `deleted`, `out of service`, `silent` or `skipped`.
    #[serde(skip_serializing_if = "Option::is_none")]
    node_is: Option<&'static str>,
}

impl From<&v1::PoolStatus> for Subnet {
    fn from(status: &v1::PoolStatus) -> Subnet {
        let v1::PoolSpec { space, cidr, gateway, .. } = status.spec.clone().unwrap_or_default();
        let node = placement_of(status).and_then(|placement| placement.nodes.first()).cloned();
        let (cluster, node) = node.map(|node| (node.cluster, node.name)).unzip();
        Subnet {
            space,
            pool: group_of(status).to_owned(),
            cluster,
            node,
            cidr,
            gateway: some(gateway),
            declared: !status.inline,
            allocated: status.allocated,
            capacity: status.capacity,
            node_is: None,
        }
    }
}

impl Subnet {
    /// Leaves the columns that say nothing out of a table.
    pub(crate) fn fitted(list: List<Subnet>, all: &[Subnet]) -> List<Subnet> {
        list.column_if("SPACE", all.iter().any(|subnet| subnet.space != DEFAULT_SPACE))
            .column_if("NODE IS", all.iter().any(|subnet| subnet.node_is.is_some()))
    }
}

impl Row for Subnet {
    const KEY: &'static str = "subnets";
    const EMPTY: &'static str = "no subnets";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |subnet| Cell::Name(subnet.space.clone())),
        Column::new("POOL", |subnet| Cell::Name(subnet.pool.clone())),
        Column::new("CLUSTER", |subnet: &Self| {
            Cell::Name(subnet.cluster.clone().unwrap_or_default())
        })
        .optional(),
        Column::new("NODE", |subnet| Cell::Node(subnet.node.clone().unwrap_or_default())),
        Column::new("CIDR", |subnet| Cell::whole(&subnet.cidr)),
        Column::new("GATEWAY", |subnet| Cell::Whole(subnet.gateway.clone().unwrap_or_default())),
        Column::new("DECLARED", |subnet: &Self| Cell::whole(subnet.declared)).optional(),
        Column::narrow("IN USE", |subnet| {
            Cell::Whole(format!(
                "{} of {}",
                subnet.allocated,
                super::view::short(&subnet.capacity.to_string())
            ))
        }),
        Column::wide("ALLOCATED", |subnet| Cell::whole(subnet.allocated)),
        Column::wide("CAPACITY", |subnet| Cell::whole(subnet.capacity)),
        Column::new("NODE IS", |subnet| Cell::whole(subnet.node_is.unwrap_or_default())),
    ];

    fn name(&self) -> String {
        self.cidr.clone()
    }
}
