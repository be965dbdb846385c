//! `quoratectl reservation …`

use std::collections::BTreeSet;

use quorate_netconf::addresses::Span;
use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, Origin};
use quorate_proto::v1;

use super::{node, pages, print_note, spaces};
use crate::cli::ReservationCommand;
use crate::error::{Error, Result};
use crate::output::{self, List};
use crate::session::Session;
use crate::view::apply::FileVersion;
use crate::view::{Deleted, Reservation};

/// Most reservations that are named in warnings.
const MAX_WARNINGS: usize = 10;

pub(super) async fn run(session: &Session, command: ReservationCommand) -> Result<()> {
    match command {
        ReservationCommand::List { space } => list(session, space).await,
        ReservationCommand::Create { range, space, identity, note } => {
            let reservation = v1::Reservation {
                space: space.clone(),
                first: range.first.to_string(),
                last: range.last.to_string(),
                identity: identity.clone().unwrap_or_default(),
                note,
                revision: None,
            };
            create(session, reservation).await?;
            warn_if_outside(session, &[(&space, range)], |_stored| {}).await;
            if let Some(identity) = identity
                && let Err(error) = warn_about_identity(session, &identity).await
            {
                print_note(&format!("note: could not check which pods it fits: {error}"));
            }
            Ok(())
        }
        ReservationCommand::Delete { range, space } => delete(session, range, space).await,
    }
}

async fn list(session: &Session, space: Option<String>) -> Result<()> {
    let pools = spaces::pools(session, space.as_deref().unwrap_or(""), session.budget()).await?;
    let mut unlisted = spaces::names(&pools);
    let first = space.clone().unwrap_or_else(|| "default".to_owned());
    unlisted.remove(&first);
    let mut reservations = read(session, &first, space.is_none()).await?;
    // Replicas of 0.1.0 list one space at a time.
    if reservations.iter().all(|reservation| reservation.space == first) {
        for space in unlisted {
            reservations.extend(read(session, &space, false).await?);
        }
        reservations.sort_by(|one, other| one.space.cmp(&other.space));
    }
    if let Some(space) = space.filter(|_| pools.is_empty() && reservations.is_empty()) {
        return Err(Error::NoSuchSpace(space));
    }
    let rows: Vec<Reservation> = reservations.into_iter().map(Reservation::from).collect();
    let mut list = List::new(session.output);
    list.write(&rows)?;
    list.finish_with(&FileVersion::CURRENT)
}

/// The reservations of a space, or of all.
pub(super) async fn read(
    session: &Session,
    space: &str,
    every_space: bool,
) -> Result<Vec<v1::Reservation>> {
    let all = pages::all(session.budget(), |page_token, budget| async move {
        let request = v1::ListReservationsRequest {
            space: space.to_owned(),
            consistency: session.consistency,
            page_size: pages::PAGE_SIZE,
            page_token,
            every_space,
        };
        let answer = session.client.list_reservations(request, budget).await;
        let answer = answer.map_err(Error::call("reservations were not listed"))?;
        Ok((answer.reservations, answer.next_page_token))
    });
    all.await
}

async fn create(session: &Session, reservation: v1::Reservation) -> Result<()> {
    let what = format!("{} was not reserved", range_text(&reservation.first, &reservation.last));
    let request = v1::CreateReservationRequest { reservation: Some(reservation) };
    let answer = session.client.create_reservation(request, session.budget()).await;
    let answer = answer.map_err(Error::call(what))?;
    let reservation = answer.reservation.ok_or(Error::Incomplete("reservation"))?;
    output::write(session.output, &Reservation::from(reservation))
}

/// Warns of reservations, each with its space, that no pool of that space has. Only a warning, because the pool may be
/// created later. `change` turns the stored pools into those that count.
pub(super) async fn warn_if_outside(
    session: &Session,
    reservations: &[(&str, Span)],
    change: impl FnOnce(&mut Vec<v1::PoolStatus>),
) {
    if reservations.is_empty() {
        return;
    }
    let mut pools = match spaces::pools(session, "", session.budget()).await {
        Ok(pools) => pools,
        Err(error) => {
            return print_note(&format!("note: could not check whether a pool has it: {error}"));
        }
    };
    change(&mut pools);
    let covered = spaces::Covered::by(&pools);
    let mut outside = reservations.iter().filter(|(space, range)| !covered.has(space, *range));
    for &(space, range) in outside.by_ref().take(MAX_WARNINGS) {
        let holding = spaces::with_pool_for(&pools, range);
        let range = range_text(&range.first.to_string(), &range.last.to_string());
        let mut warning = format!(
            "warning: no pool of space {space} has {range}, so this reservation has no effect yet"
        );
        if !holding.is_empty() {
            let others = spaces::joined(&holding);
            warning.push_str(&format!(
                ". Pools of other spaces do: {others}. Choose one with --space, or with `space` in a file"
            ));
        }
        print_note(&warning);
    }
    if let more @ 1.. = outside.count() {
        print_note(&format!("warning: further reservations that have no effect yet: {more}"));
    }
}

/// Warns if the identity fits pods of several Kubernetes clusters, or may not fit any.
async fn warn_about_identity(session: &Session, identity: &str) -> Result<()> {
    let cluster = identity.rsplitn(3, '/').nth(2);
    let name = identity.rsplit('/').next().unwrap_or_default();
    warn_about_vm_name(name);
    warn_about_clusters(session, identity, cluster).await?;
    if cluster.is_some() || name.starts_with(LAUNCHER_PREFIX) {
        let status = session.client.get_status(v1::GetStatusRequest {}, session.budget()).await;
        if status.map_err(Error::call("the cluster's version was not read"))?.cluster_version == 1 {
            print_note(
                "warning: until `quoratectl cluster upgrade`, only the NAMESPACE/NAME of a pod fits that pod",
            );
        }
    }
    Ok(())
}

async fn warn_about_clusters(
    session: &Session,
    identity: &str,
    cluster: Option<&str>,
) -> Result<()> {
    let nodes = node::list(session).await?;
    let clusters: BTreeSet<String> = nodes.iter().map(|node| node.cluster().to_owned()).collect();
    let known = spaces::joined(&clusters);
    match cluster {
        None if clusters.len() > 1 => print_note(&format!(
            "warning: this fits {identity} of every Kubernetes cluster ({known}), and the first pod to start gets the \
             address. To name one, delete the reservation and create it with --identity CLUSTER/{identity}"
        )),
        Some(cluster) if !clusters.is_empty() && !clusters.contains(cluster) => {
            print_note(&format!(
                "warning: no node of a Kubernetes cluster {cluster} is known, so this fits no pod yet. Known: {known}"
            ))
        }
        _ => {}
    }
    Ok(())
}

fn warn_about_vm_name(name: &str) {
    if let Identity { name: vm, origin: Origin::VirtualMachine } = Identity::of(name, None) {
        print_note(&format!(
            "note: if {name} is a pod, its name changes at each restart. Its virtual machine is {vm}"
        ));
    } else if Identity::of(&format!("{name}-xxxxx"), None).origin == Origin::CutName {
        print_note(
            "warning: this cannot fit a virtual machine, whose name may have at most 42 characters",
        );
    }
}

async fn delete(session: &Session, range: Span, space: String) -> Result<()> {
    let (first, last) = (range.first.to_string(), range.last.to_string());
    let deleted = format!("reservation {} of space {space}", range_text(&first, &last));
    let request = v1::DeleteReservationRequest { space, first, last };
    let answer = session.client.delete_reservation(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("{deleted} was not deleted")))?;
    let revision = answer.header.and_then(|header| header.revision).map(Into::into);
    output::write(session.output, &Deleted { deleted, revision })
}

fn range_text(first: &str, last: &str) -> String {
    if first == last { first.to_owned() } else { format!("{first}-{last}") }
}
