//! The calls that `import`, `takeover` and `export-whereabouts` share.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use quorate_ctl_core::confirm;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::{Format, print_note};
use quorate_ctl_core::query::{self, pages};
use quorate_ctl_core::session::Session;
use quorate_proto::limits::{MAX_HANDOVER_BYTES, MAX_HANDOVERS};
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::some_of;

use crate::arguments::{ClusterName, Consent};
use crate::handover::HandoverError;
use crate::handover::owners::Holding;
use crate::handover::scope::{SharedRange, overlap};

/// What the cluster counts for each network of a part.
const NETWORK_BYTES: usize = 45;

/// The ranges that were given back, each with its record.
pub(crate) async fn returned(session: &Session) -> Result<Vec<(SharedRange, v1::Handover)>> {
    let all = query::all_handovers(session).await?.returned.into_iter();
    Ok(all.filter_map(|one| Some((range_of(&one)?, one))).collect())
}

fn range_of(handover: &v1::Handover) -> Option<SharedRange> {
    Some(SharedRange { space: handover.space.clone(), net: handover.cidr.parse().ok()? })
}

/// The open handover of each range. One that is not stored has no revision.
pub(crate) async fn of(session: &Session, ranges: &[SharedRange]) -> Result<Vec<v1::Handover>> {
    let stored = query::handovers(session).await?;
    let stored: Vec<_> =
        stored.iter().filter_map(|one| Some((one, one.cidr.parse::<IpNet>().ok()?))).collect();
    let of = |SharedRange { space, net }: &SharedRange| match stored
        .iter()
        .copied()
        .find(|(one, other)| one.space == *space && overlap(*other, *net))
    {
        Some((found, other)) if other == *net => Ok(found.clone()),
        Some((_, other)) => Err(HandoverError::Resized(*net, other, space.clone()).into()),
        None => {
            Ok(v1::Handover { space: space.clone(), cidr: net.to_string(), ..Default::default() })
        }
    };
    ranges.iter().map(of).collect()
}

/// Refuses unless the cluster can store all these handovers. They are stored one by one, and each closes its range.
pub(crate) async fn check_room(session: &Session, planned: &[v1::Handover]) -> Result<()> {
    let mut stored = query::handovers(session).await?;
    let ranges: Vec<_> = planned.iter().filter_map(range_of).collect();
    for (old, record) in returned(session).await? {
        match ranges.iter().find(|new| new.space == old.space && overlap(new.net, old.net)) {
            None => stored.push(record),
            // The new handover replaces it.
            Some(new) if new.net.contains(&old.net) => {}
            Some(new) => return Err(HandoverError::InReturned(new.net, old.net, old.space).into()),
        }
    }
    let all = stored.iter().chain(planned);
    let all: BTreeMap<_, _> = all.map(|one| ((&one.space, &one.cidr), one)).collect();
    let bytes = all.values().map(|one| one.progress.len() + one.part.len() * NETWORK_BYTES).sum();
    if all.len() > MAX_HANDOVERS || bytes > MAX_HANDOVER_BYTES {
        return Err(HandoverError::TooMany(all.len(), bytes).into());
    }
    Ok(())
}

/// A cluster that recovers gives no address, and does not know all that are in use.
pub(crate) async fn check_not_recovering(session: &Session) -> Result<()> {
    let request = v1::ListNodesRequest { page_size: 1, ..Default::default() };
    let answer = session.client.list_nodes(request, session.budget()).await;
    if answer.map_err(Error::call("nodes were not listed"))?.recovering {
        return Err(HandoverError::Recovering.into());
    }
    Ok(())
}

/// Stores a handover, unless somebody else has changed it.
pub(crate) async fn save(session: &Session, handover: &mut v1::Handover) -> Result<()> {
    set(session, handover, false, None).await
}

/// Opens the whole range, without asking whether the agents have checked.
pub(crate) async fn end(session: &Session, handover: &mut v1::Handover) -> Result<()> {
    set(session, handover, true, None).await
}

/// Stores or ends a handover. One that has ended is left without a revision.
pub(crate) async fn set(
    session: &Session,
    handover: &mut v1::Handover,
    end: bool,
    checked_by: Option<v1::CheckedBy>,
) -> Result<()> {
    let request = v1::SetHandoverRequest { handover: Some(handover.clone()), end, checked_by };
    let answer = session.client.set_handover(request, session.budget()).await;
    let answer = answer
        .map_err(Error::call(format!("the handover of {} was not changed", handover.cidr)))?;
    if end {
        handover.revision = None;
    } else {
        *handover = answer.handover.ok_or(Error::Incomplete("handover"))?;
    }
    Ok(())
}

/// The name of the Kubernetes cluster. No agent would ever release what is imported under a wrong one.
pub(crate) async fn cluster(session: &Session, given: &ClusterName) -> Result<String> {
    let agents = query::agents(session, None).await?;
    let known: BTreeSet<_> =
        agents.into_iter().filter_map(|agent| Some(agent.node?.cluster)).collect();
    let name = match &given.name {
        Some(name) => Some(name).filter(|name| known.is_empty() || known.contains(*name)),
        None if known.is_empty() => return Err(HandoverError::NoAgents.into()),
        None => known.first().filter(|_| known.len() == 1),
    };
    Ok(name.cloned().ok_or_else(|| HandoverError::WhichCluster(some_of(&known)))?)
}

/// The addresses of a range that are in use.
pub(crate) async fn holdings(
    session: &Session,
    range: &SharedRange,
    cluster: &str,
) -> Result<Vec<Holding>> {
    pages::all(session.budget(), |page_token, left| async move {
        let request = v1::ListAddressesRequest {
            space: range.space.clone(),
            cidr: range.net.to_string(),
            page_size: pages::PAGE_SIZE,
            page_token,
            ..Default::default()
        };
        let page = session.client.list_addresses(request, left).await;
        let page = page.map_err(Error::call("addresses were not listed"))?;
        let holdings = page.addresses.into_iter().map(|line| Holding::new(line, cluster));
        Ok((
            holdings.collect::<Option<_>>().ok_or(Error::Incomplete("owner"))?,
            page.next_page_token,
        ))
    })
    .await
}

/// Writes a plan or an interim result to stderr.
pub(crate) fn show(session: &Session, view: &impl View) {
    let mut style = Style::PLAIN;
    style.wide = session.output.format == Format::Wide;
    view.table(style).lines().for_each(print_note);
}

pub(crate) async fn ask(consent: &Consent, statement: &str, word: &str) -> Result<()> {
    if consent.yes {
        return Ok(());
    }
    confirm::require_terminal()?;
    confirm::ask(statement, word).await
}
