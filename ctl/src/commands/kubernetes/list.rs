//! `quoratectl kubernetes list`

use std::collections::BTreeMap;

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, Cell, Column, Row};
use quorate_ctl_core::{query, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use serde::Serialize;

use crate::verb::Verb;

/// List the Kubernetes clusters that are registered or have nodes
///
/// ENROLLED and SHARED count the nodes by the certificate that they use. The nodes of a cluster that is not
/// registered can enrol only by node invite.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl kubernetes list")]
pub(crate) struct List {}

impl Verb for List {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = connect(options).await?;
        let mut all: BTreeMap<String, ClusterRow> = BTreeMap::new();
        for one in query::registrations(&session).await? {
            let v1::KubernetesCluster { name, uid, issuer, account, .. } =
                one.cluster.unwrap_or_default();
            let (changed_at, earlier_names) =
                (time::rfc3339(one.changed_wall_ms), one.earlier_names);
            all.entry(name).or_default().registration =
                Some(Registered { uid, issuer, account, earlier_names, changed_at });
        }
        for node in query::nodes(&session).await? {
            let row = all.entry(node.cluster().to_owned()).or_default();
            row.nodes += 1;
            row.enrolled += u64::from(node.certificate == Some("enrolled"));
            row.shared += u64::from(node.certificate == Some("shared"));
            row.attachments += node.attachments;
        }
        let rows: Vec<_> = all.into_iter().map(|(name, row)| ClusterRow { name, ..row }).collect();
        output::List::new(session.output).write_all(&rows)
    }
}

#[derive(Default, Serialize)]
struct ClusterRow {
    name: String,
    nodes: u64,
    enrolled: u64,
    shared: u64,
    attachments: u64,
    registration: Option<Registered>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Registered {
    uid: String,
    issuer: String,
    account: String,
    earlier_names: Vec<String>,
    changed_at: Option<String>,
}

impl Row for ClusterRow {
    const KEY: &'static str = "clusters";
    const EMPTY: &'static str = "no Kubernetes clusters";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("CLUSTER", |row| Cell::Name(row.name())),
        Column::new("REGISTERED", |row| {
            Cell::whole(if row.registration.is_some() { "yes" } else { "no" })
        }),
        Column::new("NODES", |row| Cell::whole(row.nodes)),
        Column::new("ENROLLED", |row| Cell::whole(row.enrolled)),
        Column::new("SHARED", |row| Cell::whole(row.shared)),
        Column::new("ATTACHMENTS", |row| Cell::whole(row.attachments)),
        Column::wide("UID", |row| {
            Cell::whole(row.registration.as_ref().map_or("", |one| &one.uid))
        }),
        Column::wide("ACCOUNT", |row| {
            Cell::whole(row.registration.as_ref().map_or("", |one| &one.account))
        }),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}
