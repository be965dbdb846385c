//! `quoratectl export-whereabouts`, and the export of `takeover --back`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::session::Session;
use quorate_netconf::addresses::AddressSet;
use quorate_proto::v1;
use quorate_text::view::{self, Style, View};
use quorate_text::words::some_of;
use serde::Serialize;
use serde_json::json;

use crate::arguments::{ClusterName, network};
use crate::calls;
use crate::foreign::{Inventory, Kind, Kubectl};
use crate::handover::export::{Export, Schema};
use crate::handover::owners::Holding;
use crate::handover::scope::{Scope, SharedRange, overlap};
use crate::handover::{HandoverError, edit};

/// Print the addresses in use as objects of whereabouts
///
/// It prints the IPPools that lack addresses, with their present entries, and the missing reservations. It changes
/// nothing. While pods start, use quoratectl takeover --back instead.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl export-whereabouts default/blue >blue.json\n  \
    kubectl apply --server-side --force-conflicts -f blue.json")]
pub struct ExportArgs {
    /// NetworkAttachmentDefinitions [default: all that use Quorate with a range]
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network)]
    pub(crate) networks: Vec<String>,
    /// Read the present objects from this output of kubectl get -o json; can be repeated
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// The namespace of the IPPools [default: that of the present ones]
    #[arg(long, value_name = "NAME")]
    pub(crate) whereabouts_namespace: Option<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
}

const DRY_RUN: &str = "--dry-run=server";

/// Runs `quoratectl export-whereabouts`.
pub async fn run(session: &Session, kubectl: &Kubectl, arguments: ExportArgs) -> Result<()> {
    calls::check_not_recovering(session).await?;
    let inventory = Inventory::read(kubectl, &arguments.files, &Kind::ALL)?;
    let scope = Scope::named_or_all(&inventory, &arguments.networks, "quorate")?;
    scope.check_movable()?;
    let cluster = calls::cluster(session, &arguments.cluster).await?;
    let mut export = Export::new(&scope, arguments.whereabouts_namespace.as_deref())?;
    if arguments.files.is_empty() {
        // Printing needs no right to write, so the guess from the entries has to do without it.
        export.schema = accepted_schema(kubectl, &export).unwrap_or(export.schema);
    }
    export.check_names()?;
    check_spaces(session, &scope, &cluster).await?;
    for range in &scope.ranges {
        // The printed pools have their resourceVersion, so no new entry of whereabouts can be overwritten.
        export.add(
            range,
            calls::holdings(session, range, &cluster).await?,
            &AddressSet::of([range.net]),
        );
        warn_of_reservations(session, range).await?;
    }
    warn_of_offsets(&export);
    let mut items: Vec<_> =
        export.pools.iter().map(|(name, update)| export.whole_pool(name, update)).collect();
    items.extend(export.new_reservations.into_iter().chain(export.changed_reservations));
    if items.is_empty() {
        print_note("whereabouts knows every address already: there is nothing to apply.");
    }
    output::write(session.output, &ObjectList::new(items))
}

/// An empty export in the form that the installed CRDs take. It tries its writes as dry runs.
pub(crate) fn prepare<'a>(
    kubectl: &Kubectl,
    scope: &'a Scope<'a>,
    namespace: Option<&str>,
) -> Result<Export<'a>> {
    let refused = |error: Error| HandoverError::ExportRefused(error.to_string());
    let mut export = Export::new(scope, namespace)?;
    export.schema = accepted_schema(kubectl, &export).map_err(refused)?;
    export.check_names()?;
    let mut pools = scope.ranges.iter().flat_map(|range| scope.pools(range));
    if let Some(pool) = pools.find(|pool| pool.meta.namespace == export.namespace) {
        let nothing = json!({"spec": {"allocations": {}}});
        let words =
            edit::patch(Kind::Pools.resource(), &export.namespace, &pool.meta.name, &nothing);
        let words: Vec<_> = words.iter().map(String::as_str).chain([DRY_RUN]).collect();
        kubectl.run(&words, b"").map_err(refused)?;
    }
    Ok(export)
}

/// Asks the API server. Reading the CRDs would need a further right, and would not show a webhook that refuses.
fn accepted_schema(kubectl: &Kubectl, export: &Export<'_>) -> Result<Schema> {
    let attempt = |schema| {
        let samples = serde_json::to_vec(&ObjectList::new(export.samples(schema)))?;
        kubectl.run(&["create", "-f", "-", DRY_RUN], &samples).map(|()| schema)
    };
    match attempt(Schema::WithInterface) {
        Err(error)
            if ["ifname", "containerid"].iter().any(|key| error.to_string().contains(key)) =>
        {
            attempt(Schema::WithContainer)
        }
        result => result,
    }
}

/// Refuses if pods of the networks have their addresses in another space than the definitions say, where the export
/// would not find them.
pub(crate) async fn check_spaces(
    session: &Session,
    scope: &Scope<'_>,
    cluster: &str,
) -> Result<()> {
    let pools = spaces::pools(session, "", session.budget()).await?;
    let pools = pools.into_iter().filter_map(|pool| pool.spec);
    let pools: Vec<_> = pools.filter_map(|one| Some((one.cidr.parse().ok()?, one.space))).collect();
    for range in &scope.ranges {
        let others =
            pools.iter().filter(|(net, space)| overlap(*net, range.net) && *space != range.space);
        for space in others.map(|(_, space)| space).collect::<BTreeSet<_>>() {
            let twin = SharedRange { space: space.clone(), net: range.net };
            let is_ours = |one: &Holding| {
                let Some(pod) = scope.inventory.pods.get(&one.pod) else { return false };
                pod.interfaces.iter().any(|interface| {
                    interface.name == one.attachment.ifname
                        && interface.addresses.contains(&one.address)
                        && scope
                            .users(range)
                            .any(|(user, _)| user.meta.to_string() == interface.network)
                })
            };
            let holdings = calls::holdings(session, &twin, cluster).await?;
            if let Some(Holding { pod, address, .. }) = holdings.into_iter().find(is_ours) {
                let own = range.space.clone();
                return Err(HandoverError::OtherSpace(pod, address, twin.space, own).into());
            }
        }
    }
    Ok(())
}

/// Writes the objects with kubectl.
pub(crate) fn write(kubectl: &Kubectl, export: &Export<'_>) -> Result<()> {
    let mut create = Vec::new();
    for (name, update) in &export.pools {
        if update.present.is_none() {
            create.push(export.whole_pool(name, update));
            continue;
        }
        for patch in update.patches() {
            let words = edit::patch(Kind::Pools.resource(), &export.namespace, name, &patch);
            kubectl.run(&words.each_ref().map(String::as_str), b"")?;
        }
    }
    create.extend_from_slice(&export.new_reservations);
    let replace = export.changed_reservations.clone();
    for (verb, items) in [("replace", replace), ("create", create)] {
        if !items.is_empty() {
            kubectl.run(&[verb, "-f", "-"], &serde_json::to_vec(&ObjectList::new(items))?)?;
        }
    }
    warn_of_offsets(export);
    let count: usize = export.pools.values().map(|update| update.entries.len()).sum();
    print_note(&format!("Exported {count}"));
    Ok(())
}

fn warn_of_offsets(export: &Export<'_>) {
    if !export.too_far.is_empty() {
        print_note(&format!(
            "warning: an IPPool cannot record {}: add them to `exclude`",
            some_of(&export.too_far)
        ));
    }
}

pub(crate) async fn warn_of_reservations(session: &Session, range: &SharedRange) -> Result<()> {
    let request = v1::ListReservationsRequest { space: range.space.clone(), ..Default::default() };
    let answer = session.client.list_reservations(request, session.budget()).await;
    let mut kept = answer.map_err(Error::call("reservations were not listed"))?.reservations;
    kept.retain(|one| {
        [&one.first, &one.last]
            .iter()
            .any(|end| end.parse().is_ok_and(|end| range.has(&range.space, end)))
    });
    if !kept.is_empty() {
        print_note(&format!(
            "warning: whereabouts will not know the reservations at {}: add those that you need to `exclude`",
            some_of(kept.iter().map(|one| &one.first))
        ));
    }
    Ok(())
}

/// Objects for kubectl.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObjectList {
    api_version: &'static str,
    kind: &'static str,
    items: Vec<serde_json::Value>,
}

impl ObjectList {
    pub(crate) fn new(items: Vec<serde_json::Value>) -> ObjectList {
        ObjectList { api_version: "v1", kind: "List", items }
    }
}

impl View for ObjectList {
    fn table(&self, _style: Style) -> String {
        view::json(self).unwrap_or_default()
    }
}
