//! Carries out the decisions of a pass, in the cluster and in the ledger.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;
use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::ledger::{End, Record};
use quorate_shim::machine::rewind;
use quorate_shim::session::{Session, StampedError};

use super::decisions::Decision;
use super::earlier_names::EarlierAllocations;
use super::rules::{self, Evidence};
use super::{Error, cluster};

/// Releases attachments in the cluster, as decided, each under the node name it was created with.
pub(super) async fn in_cluster(
    session: &mut Session,
    evidence: &Evidence,
    found: &mut [Decision],
    earlier: &mut EarlierAllocations,
) -> Result<(), Error> {
    let node = &evidence.here.node;
    release_of(session, node, found).await?;
    let is_left = |one: &Decision| {
        one.should_release()
            && !one.done
            && one.candidate.attachment.is_of(node)
            && rules::has_future_stamp(&one.candidate, evidence)
    };
    // Their stamps are newer than that of this pass, so the cluster refuses until the node starts a
    // new epoch.
    if found.iter().any(is_left) {
        let deadline = session.deadline;
        rewind::start_over(session, deadline).await?;
        release_of(session, node, found).await?;
    }
    for name in &evidence.here.earlier {
        match release_of(session, name, found).await {
            Ok(()) => {}
            Err(StampedError::Call(error)) => earlier.refuse(name, &error),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

async fn release_of(
    session: &mut Session,
    node: &v1::Node,
    found: &mut [Decision],
) -> Result<(), StampedError> {
    let is_pending =
        |one: &Decision| one.should_release() && !one.done && one.candidate.attachment.is_of(node);
    let victims: Vec<v1::Victim> =
        found.iter().filter(|one| is_pending(one)).map(Decision::victim).collect();
    if victims.is_empty() {
        return Ok(());
    }
    let released = cluster::collect(session, node, &victims).await?;
    let released: BTreeSet<(String, String, String)> =
        released.into_iter().map(|gone| (gone.container_id, gone.ifname, gone.network)).collect();
    for one in found.iter_mut().filter(|one| is_pending(one)) {
        let Attachment { container_id, ifname, network, .. } = &one.candidate.attachment;
        let key = (container_id.clone(), ifname.clone(), network.clone());
        one.done = released.contains(&key);
    }
    Ok(())
}

/// Removes the records that [must go before their release](Record::must_go_before_release), whose answer may be lost.
pub(super) fn forget_in_advance(session: &Session, found: &[Decision], ledger: &[Record]) {
    let victims = found.iter().filter(|one| one.should_release());
    records_of(victims, ledger)
        .filter(|record| record.must_go_before_release())
        .for_each(|record| session.forget(&record.end()));
}

/// Removes ledger records of released attachments, and of gone containers that the cluster does not
/// know. A record with the same file name but another node name belongs to another attachment, and
/// stays.
pub(super) fn forget(
    session: &Session,
    found: &[Decision],
    records: &mut [Decision],
    ledger: &[Record],
    stamp: Stamp,
) {
    for one in records.iter_mut().filter(|one| one.should_release()) {
        one.done = true;
    }
    // Nothing has fenced these, so an ADD that began before this pass may have replaced a record since.
    records_of(records.iter().filter(|one| one.done), ledger)
        .for_each(|record| session.forget(&record.end()));
    let owners: BTreeMap<String, &Attachment> =
        ledger.iter().map(|record| (record.attachment.file_name(), &record.attachment)).collect();
    for one in found.iter().filter(|one| one.done) {
        let boot_id = &session.boot_id;
        let attachment = &one.candidate.attachment;
        if owners.get(&attachment.file_name()).is_some_and(|owner| *owner != attachment) {
            continue;
        }
        session.forget(&End { attachment, stamp, boot_id, released: &[] });
    }
}

fn records_of<'a>(
    decisions: impl Iterator<Item = &'a Decision>,
    ledger: &'a [Record],
) -> impl Iterator<Item = &'a Record> {
    let wanted: BTreeSet<_> = decisions.map(|one| &one.candidate.attachment).collect();
    ledger.iter().filter(move |record| wanted.contains(&record.attachment))
}
