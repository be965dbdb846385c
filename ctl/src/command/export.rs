//! `quoratectl export-whereabouts`, and the export of `takeover --back`.

use quorate_proto::v1;
use serde_json::{Map, json};

use super::{handovers, print_note};
use crate::cli::takeover::ExportArgs;
use crate::error::{Error, Result};
use crate::foreign::{Inventory, Kind, Kubectl};
use crate::handover::edit;
use crate::handover::export::Export;
use crate::handover::scope::{Scope, SharedRange};
use crate::handover::spans::Spans;
use crate::output;
use crate::session::Session;
use crate::view::takeover::{ObjectList, some_of};

/// So many entries with the longest names fit into one argument of a program, which has at most 128 KiB.
const PATCH_ENTRIES: usize = 200;

pub(super) async fn run(session: &Session, kubectl: &Kubectl, arguments: ExportArgs) -> Result<()> {
    handovers::check_not_recovering(session).await?;
    let inventory = Inventory::read(kubectl, &arguments.files, &Kind::ALL)?;
    let scope = Scope::named_or_all(&inventory, &arguments.networks, "quorate")?;
    scope.check_movable()?;
    let cluster = handovers::cluster(session, &arguments.cluster).await?;
    let mut export = Export::new(&scope, arguments.whereabouts_namespace.as_deref())?;
    for range in &scope.ranges {
        // The printed pools have their resourceVersion, so no new entry of whereabouts can be overwritten.
        export.add(
            range,
            handovers::holdings(session, range, &cluster).await?,
            &Spans::of_nets(&[range.net]),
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

/// Writes the objects with kubectl. Patches entries where it can: a busy pool changes faster than it can be replaced.
pub(super) fn write(kubectl: &Kubectl, export: &Export<'_>) -> Result<()> {
    let (mut create, mut replace) = (Vec::new(), Vec::new());
    for (name, update) in &export.pools {
        if update.present.is_none() {
            create.push(export.whole_pool(name, update));
        } else if update.contested {
            replace.push(export.whole_pool(name, update));
        } else {
            for entries in Vec::from_iter(update.entries.clone()).chunks(PATCH_ENTRIES) {
                let patch = json!({"spec": {"allocations": Map::from_iter(entries.to_vec())}});
                let words =
                    edit::patch("ippools.whereabouts.cni.cncf.io", &export.namespace, name, &patch);
                kubectl.run(&words.each_ref().map(String::as_str), b"")?;
            }
        }
    }
    create.extend_from_slice(&export.new_reservations);
    replace.extend_from_slice(&export.changed_reservations);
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

pub(super) async fn warn_of_reservations(session: &Session, range: &SharedRange) -> Result<()> {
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
