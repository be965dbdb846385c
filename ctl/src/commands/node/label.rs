//! `quoratectl node label`

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::limits::{nearest, texts_of};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{Cell, Column, List, Row, print_note};
use quorate_ctl_core::parse::{self, ParseError};
use quorate_ctl_core::query;
use quorate_ctl_core::query::placement::label_conditions;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::placement::{labels, labels_text, node_name};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::words::escape;
use serde::Serialize;

use crate::filter::check_cluster;
use crate::verb::{self, Verb};

/// Set or list the labels by which pools are limited to some nodes
///
/// The controller copies the labels that your pools use from Kubernetes. Where it does not run, set them with this
/// command: KEY=VALUE sets a label, and KEY- removes one. Without a change, the command lists labels.
///
/// Until the labels of a node are set, its pods get no address from a pool or group that depends on labels. A change
/// takes no address from a running pod. Retiring a node forgets its labels.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl node label east/worker-7 rack=r12")]
pub(crate) struct Label {
    /// The node; it need not have called yet. A change needs its cluster
    #[arg(value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    node: Option<v1::Node>,
    /// Labels to set or remove
    #[arg(value_name = "KEY=VALUE|KEY-", value_parser = change)]
    changes: Vec<Change>,
    /// The node has no labels: its pods get addresses from the pools for all nodes
    #[arg(long, requires = "node", conflicts_with = "changes")]
    none: bool,
    /// Make the labels unknown again, as those of a new node
    #[arg(long, requires = "node", conflicts_with_all = ["changes", "none"])]
    forget: bool,
}

#[derive(Clone, Debug)]
enum Change {
    Set(v1::Label),
    Remove(String),
}

fn change(text: &str) -> Result<Change, ParseError> {
    match text.strip_suffix('-').filter(|key| !key.is_empty() && !key.contains('=')) {
        Some(key) => Ok(Change::Remove(key.to_owned())),
        None => parse::label(text).map(Change::Set),
    }
}

impl Label {
    fn is_change(&self) -> bool {
        !self.changes.is_empty() || self.none || self.forget
    }
}

impl Verb for Label {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    fn check(&self, options: &Options) -> Result<()> {
        let node = self.node.clone().unwrap_or_default();
        if node.name.contains('=') {
            return Err(Error::Usage("the node is missing: write it first, as CLUSTER/NODE"));
        }
        if self.is_change() && node.cluster.is_empty() {
            return Err(Error::Usage(
                "the cluster is missing: write CLUSTER/NODE; `quoratectl node list` shows the clusters",
            ));
        }
        if self.is_change() && options.stale {
            return Err(Error::Usage("--stale does not work with a change, which needs a leader"));
        }
        verb::check::<Self>(options)
    }

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        if !self.is_change() {
            let all = query::placement::labels(session, self.node.as_ref()).await?;
            return List::new(session.output)
                .write_all(&Vec::from_iter(all.into_iter().map(Labelled::from)));
        }
        let Label { node, changes, none, forget } = self;
        let name = node.as_ref().map(node_name).unwrap_or_default();
        let mut request =
            v1::LabelNodeRequest { node, replace: none, forget, ..Default::default() };
        for change in changes {
            match change {
                Change::Set(label) => request.set.push(label),
                Change::Remove(key) => request.remove.push(key),
            }
        }
        let answer = session.client.label_node(request.clone(), session.budget()).await;
        let answer =
            answer.map_err(Error::call(format!("the labels of {name} were not changed")))?;
        if forget && session.output.is_table() {
            print_note(&format!("The labels of {name} are unknown now."));
            return Ok(());
        }
        // The labels are set even so, since a node need not have called yet.
        let node = request.node.unwrap_or_default();
        check_cluster(session, &node.cluster).await;
        warn_if_mistyped(session, &node).await;
        warn_if_unused(session, &request.set).await;
        List::new(session.output).write_all(&Vec::from_iter(answer.labels.map(Labelled::from)))
    }
}

/// Warns if the node has never called, but one with a similar name has and still lacks labels.
async fn warn_if_mistyped(session: &Session, node: &v1::Node) {
    if !query::agents(session, Some(node)).await.is_ok_and(|found| found.is_empty()) {
        return;
    }
    let called = query::node_infos_of(session, &node.cluster).await.unwrap_or_default();
    let called = Vec::from_iter(
        called.into_iter().filter(|it| !it.retired).filter_map(|it| Some(it.node?.name)),
    );
    if nearest(&node.name, called.iter(), |_| false).is_none() {
        return;
    }
    let cluster = v1::Node { name: String::new(), ..node.clone() };
    let labelled = query::placement::labels(session, Some(&cluster)).await.unwrap_or_default();
    let labelled = BTreeSet::from_iter(labelled.into_iter().filter_map(|it| Some(it.node?.name)));
    if let Some((meant, true)) = nearest(&node.name, called.iter(), |name| labelled.contains(name))
    {
        print_note(&format!(
            "warning: no node {} has called yet; the nearest is {}/{meant}",
            node_name(node),
            node.cluster
        ));
    }
}

/// With a mistyped label, the node's pods would get the addresses that are for all other nodes.
async fn warn_if_unused(session: &Session, set: &[v1::Label]) {
    // The labels are set, so the command succeeds without this.
    let pools = query::spaces::pools(session, "", session.budget()).await.unwrap_or_default();
    let asked = BTreeSet::from_iter(
        pools
            .iter()
            .flat_map(|pool| &pool.spec)
            .flat_map(label_conditions)
            .flat_map(|it| texts_of(&it)),
    );
    for v1::Label { key, value } in set {
        let text = format!("{key}={value}");
        let same_key =
            || asked.range(key.clone()..).next().filter(|it| it.starts_with(&format!("{key}=")));
        let other = nearest(&text, asked.iter(), |_| false).map(|(it, _)| it).or_else(same_key);
        // Labels may be set before the first pool that asks for any.
        if let Some(other) =
            other.or(asked.first()).filter(|_| !asked.contains(&text) && !asked.contains(key))
        {
            print_note(&format!(
                "warning: no pool asks for {text}; one asks for {}",
                escape(other)
            ));
        }
    }
}

/// A node whose labels have been set.
#[derive(Debug, Serialize)]
struct Labelled {
    cluster: String,
    name: String,
    labels: BTreeMap<String, String>,
}

impl From<v1::NodeLabels> for Labelled {
    fn from(one: v1::NodeLabels) -> Labelled {
        let v1::Node { cluster, name } = one.node.unwrap_or_default();
        Labelled { cluster, name, labels: labels(one.labels) }
    }
}

impl Row for Labelled {
    const KEY: &'static str = "nodes";
    const EMPTY: &'static str = "no labels have been set";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("NODE", |node| Cell::Name(node.name())),
        Column::new("LABELS", |node| Cell::Text(labels_text(&node.labels))),
    ];

    fn name(&self) -> String {
        format!("{}/{}", self.cluster, self.name)
    }
}
