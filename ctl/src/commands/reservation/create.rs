//! `quoratectl reservation create`

use std::collections::BTreeSet;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_netconf::addresses::Span;
use quorate_proto::identity::{Identity, Origin, is_pattern};
use quorate_proto::v1;

use super::view::{Reservation, range_text};
use crate::verb::Verb;

/// Most reservations that are named in warnings.
const MAX_WARNINGS: usize = 10;

/// Keep an address or a range back, or reserve it for a pod
///
/// A reserved address is assigned to no pod, or only to the one that --identity names, even if the pool
/// is full. A pod that has the address already keeps it until it ends.
///
/// A warning on stderr says so if no pool of the space has the address.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl reservation create 10.20.0.20 --identity shop/db-0")]
pub(crate) struct Create {
    /// One address, a range such as 10.20.0.8-10.20.0.15, or a network such as 10.20.0.8/29
    #[arg(value_parser = parse::range, value_name = "ADDRESS|FIRST-LAST")]
    range: Span,
    /// Address space of the reservation
    #[arg(long, default_value = "default")]
    space: String,
    /// The pod or identity that may have the address, such as dev/virt-launcher-web for the virtual machine
    /// web. Without CLUSTER it fits that name in every Kubernetes cluster. With * as the name, or alone, it is for
    /// any pod that names the address
    #[arg(long, value_parser = parse::identity, value_name = "[CLUSTER/]NAMESPACE/NAME")]
    identity: Option<String>,
    /// Reason for the reservation, for other operators
    #[arg(long, default_value = "", hide_default_value = true)]
    note: String,
}

impl Verb for Create {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Create { range, space, identity, note } = self;
        let reservation = v1::Reservation {
            space: space.clone(),
            first: range.first.to_string(),
            last: range.last.to_string(),
            identity: identity.clone().unwrap_or_default(),
            note,
            ..Default::default()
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
pub(crate) async fn warn_if_outside(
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
    if is_pattern(identity) && cluster.is_none() {
        return Ok(());
    }
    warn_about_clusters(session, identity, cluster).await
}

async fn warn_about_clusters(
    session: &Session,
    identity: &str,
    cluster: Option<&str>,
) -> Result<()> {
    let nodes = query::nodes(session).await?;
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
            "note: a virtual machine whose name has more than 42 characters fits this only with the admission policy",
        );
    }
}
