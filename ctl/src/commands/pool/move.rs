//! `quoratectl pool move`

use std::net::IpAddr;

use clap::Args;
use ipnet::IpNet;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{List, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::query::placement::{former_name, subnets};
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::words::counted;

use super::drain::{follow, is_surely_empty};
use super::fields::PoolFields;
use super::holders::{Selection, holders};
use super::stored::{PoolName, definition, get, replace};
use super::warnings::warn_about;
use crate::verb::Verb;

/// Give a pool another network, and list the pods to restart
///
/// The pool keeps its name, so no network definition has to change. New pods get addresses of the new network.
/// Running pods keep theirs, in a disabled pool NAME-old. This command or the controller deletes that pool once it is empty.
///
/// Give new values for the settings that lie in the old network, such as the gateway. All others stay. The command
/// restarts no pod, and is safe to repeat. To undo it, move the pool to its old network.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl pool move prod --cidr 10.24.0.0/16 --gateway 10.24.0.1 --wait")]
pub(crate) struct Move {
    #[command(flatten)]
    pool: PoolName,
    /// The new network. It must not overlap the old one
    #[arg(long, value_parser = parse::cidr, value_name = "CIDR")]
    cidr: IpNet,
    /// Show the progress until no pod has an address of the old network
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    fields: PoolFields,
}

/// Why the request is not even sent.
#[derive(Debug, thiserror::Error)]
enum MoveError {
    #[error(
        "pool {0} is named after its network, and cannot move. Create a pool with the new network, name it in the \
         definitions of the networks, and run `quoratectl pool drain` on this one"
    )]
    NamedAfterNetwork(String),
    #[error(
        "pool {pool} was not moved: some of its settings fit only {old}. Set them for the new network with {flags}. \
         The value '' removes a setting, and a list must be given in full"
    )]
    OldSettings { pool: String, old: IpNet, flags: String },
    #[error(
        "pool {pool} was not moved: the new network needs declared subnets too. In its file or object, change the cidr \
         and the subnets, and add `movedFrom: {old}`"
    )]
    DeclaredSubnets { pool: String, old: String },
    #[error(
        "pool {pool} was not moved: the new network overlaps that of pool {other}. Choose another network"
    )]
    Overlap { pool: String, other: String },
    #[error(
        "pool {0} already has this network, with other settings: change them with `quoratectl pool update`"
    )]
    OtherSettings(String),
}

impl PartError for MoveError {}

impl Verb for Move {
    const IS_LIST: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Move { pool, cidr, wait, fields } = self;
        let before = get(session, &pool).await?;
        let old = definition(&before)?;
        if old.cidr == cidr.to_string() {
            check_is_unchanged(session, &pool, old, fields).await?;
        } else {
            let all = spaces::pools(session, &pool.space, session.budget()).await?;
            let mut remainders =
                all.iter().filter(|it| former_name(it) == pool.name).flat_map(|it| &it.spec);
            let earlier = remainders.find(|it| it.cidr == cidr.to_string()).cloned();
            let moves_back = earlier.is_some();
            let new = moved(&pool, old, cidr, earlier, fields)?;
            if !moves_back {
                check_is_free(&pool, old, cidr, &all)?;
                check_has_no_declared_subnets(session, &pool, old).await?;
            }
            let after = replace(session, &before, new).await?;
            print_note(&format!(
                "Pool {pool} has moved from {} to {cidr}. If a file or an object declares it, change that too.",
                old.cidr
            ));
            warn_about(session, &[definition(&after)?]).await;
            warn_of_what_stays(session, old, definition(&after)?).await;
        }
        finish(session, &pool, wait).await
    }
}

/// Refuses a repetition of the command that has other settings, since it would not set them.
async fn check_is_unchanged(
    session: &Session,
    pool: &PoolName,
    stored: &v1::PoolSpec,
    fields: PoolFields,
) -> Result<()> {
    let mut spec = stored.clone();
    fields.apply(&mut spec)?;
    // Only the cluster knows which notations mean the same.
    let request = v1::ApplyPoolsRequest { pools: vec![spec], dry_run: true, ..Default::default() };
    let diff = session.client.apply_pools(request, session.budget()).await;
    match diff.map_err(Error::call(format!("pool {pool} was not read")))?.changed {
        0 => Ok(()),
        _ => Err(MoveError::OtherSettings(pool.to_string()).into()),
    }
}

/// Refuses the network of another pool, which is more likely a slip than a plan. New pods would get its addresses at once.
fn check_is_free(
    pool: &PoolName,
    old: &v1::PoolSpec,
    cidr: IpNet,
    all: &[v1::PoolStatus],
) -> Result<()> {
    let others =
        all.iter().filter(|it| !it.inline).flat_map(|it| &it.spec).filter(|it| it.name != old.name);
    let mut overlapping = others.filter(|it| {
        network(&it.cidr).is_some_and(|net| net.contains(&cidr) || cidr.contains(&net))
    });
    match overlapping.next() {
        None => Ok(()),
        Some(other) => {
            Err(MoveError::Overlap { pool: pool.to_string(), other: other.name.clone() }.into())
        }
    }
}

/// Declared subnets stay in the old network. Their nodes would get other ones, or none.
async fn check_has_no_declared_subnets(
    session: &Session,
    pool: &PoolName,
    old: &v1::PoolSpec,
) -> Result<()> {
    let Some(per_node) = old.placement.as_ref().and_then(|it| it.per_node.as_ref()) else {
        return Ok(());
    };
    let request = v1::ListPoolsRequest {
        space: old.space.clone(),
        group: old.name.clone(),
        declared: true,
        ..Default::default()
    };
    if per_node.declared_only || !subnets(session, request).await?.is_empty() {
        return Err(
            MoveError::DeclaredSubnets { pool: pool.to_string(), old: old.cidr.clone() }.into()
        );
    }
    Ok(())
}

/// Names what lies in the old network and does not move. The move is made, so this cannot fail the command.
async fn warn_of_what_stays(session: &Session, old: &v1::PoolSpec, new: &v1::PoolSpec) {
    let is_old = |text: &String| {
        network(&old.cidr).zip(network(text)).is_some_and(|(old, it)| old.contains(&it))
    };
    for server in new.dns.iter().flat_map(|dns| &dns.nameservers).filter(|it| is_old(it)) {
        print_note(&format!("warning: its name server {server} is in the old network"));
    }
    let reservations = query::reservations(session, &old.space, false).await.unwrap_or_default();
    if let left @ 1.. = reservations.iter().filter(|it| is_old(&it.first)).count() {
        print_note(&format!(
            "warning: reservations do not move, and the old network has {left}. See `quoratectl reservation list`"
        ));
    }
}

/// A network, or a single address.
fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// The definition of a pool after its move. If it moves back, `earlier` has its settings for that network.
fn moved(
    pool: &PoolName,
    old: &v1::PoolSpec,
    cidr: IpNet,
    earlier: Option<v1::PoolSpec>,
    fields: PoolFields,
) -> Result<v1::PoolSpec> {
    let from: IpNet = old.cidr.parse().or(Err(Error::Incomplete("network of the pool")))?;
    if old.name == old.cidr {
        return Err(MoveError::NamedAfterNetwork(pool.to_string()).into());
    }
    let mut new =
        v1::PoolSpec { cidr: cidr.to_string(), moved_from: old.cidr.clone(), ..old.clone() };
    if let Some(earlier) = earlier {
        // The pool stays for the pods that it is for now.
        let v1::PoolSpec { name, disabled, mut placement, selection, moved_from, .. } = new;
        if let Some(placement) = &mut placement {
            placement.per_node = earlier.placement.as_ref().and_then(|it| it.per_node.clone());
        }
        new = v1::PoolSpec { name, disabled, placement, selection, moved_from, ..earlier };
    }
    fields.apply(&mut new)?;
    let flags = flags_for_old_network(&new, from, cidr);
    if !flags.is_empty() && !cidr.contains(&from) && !from.contains(&cidr) {
        return Err(MoveError::OldSettings {
            pool: pool.to_string(),
            old: from,
            flags: flags.join(", "),
        }
        .into());
    }
    Ok(new)
}

/// The flags of the settings that make sense in the old network, and not in the new one. The command does not guess them: with a
/// wrong gateway, a pod could get the router's address.
fn flags_for_old_network(spec: &v1::PoolSpec, old: IpNet, new: IpNet) -> Vec<&'static str> {
    let is_old = |text: &String| network(text).is_some_and(|it| old.contains(&it));
    let leads_to = |net: IpNet| {
        spec.routes.iter().filter_map(|it| network(&it.dst)).any(|dst| dst.contains(&net))
    };
    let all = [
        ("--gateway", is_old(&spec.gateway)),
        ("--first", is_old(&spec.first)),
        ("--last", is_old(&spec.last)),
        ("--exclude", spec.exclude.iter().any(is_old)),
        ("--route", spec.routes.iter().any(|it| is_old(&it.gw)) || leads_to(old) && !leads_to(new)),
    ];
    all.into_iter().filter_map(|(flag, is_needed)| is_needed.then_some(flag)).collect()
}

/// The addresses of an old network whose pods have to restart. Other pools may share that network.
fn to_restart(spec: &v1::PoolSpec) -> Selection {
    match spec.placement.iter().any(|it| it.per_node.is_some()) {
        true => Selection::covered_by(spec),
        false => Selection::Given,
    }
}

/// Lists the pods that still have old addresses, and deletes each old network that has none.
async fn finish(session: &Session, pool: &PoolName, wait: bool) -> Result<()> {
    let all = spaces::pools(session, &pool.space, session.budget()).await?;
    // After a loss, the old network may be known from the nodes' reports only.
    let old = all.iter().filter(|it| {
        former_name(it) == pool.name || it.stands_for == pool.name && it.allocated > 0
    });
    let (mut list, mut counts) = (List::new(session.output), Vec::new());
    for spec in old.flat_map(|it| &it.spec) {
        let remainder = PoolName { space: spec.space.clone(), name: spec.name.clone() };
        let held =
            holders(session, &remainder, &to_restart(spec), |page| list.write(&page)).await?;
        counts.push((remainder, spec, held));
    }
    list.finish()?;
    if counts.is_empty()
        && is_surely_empty(session, format!("an old network of pool {pool}"), wait).await?
    {
        print_note(&format!("Quorate knows no old network of pool {pool}."));
    }
    for (remainder, spec, held) in counts {
        let (cidr, used) = (&spec.cidr, counted(held, "address"));
        if !spec.disabled() {
            print_note(&format!(
                "{cidr} has {used} in use, in pool {remainder}. That pool is enabled, so it stays: see `quoratectl pool drain {}`.",
                remainder.arguments()
            ));
            continue;
        }
        if held > 0 {
            let next = if wait { "" } else { ", then run this command again" };
            print_note(&format!(
                "{cidr} has {used} in use, now in pool {remainder}. Restart these pods{next}."
            ));
            if !wait {
                continue;
            }
            match follow(session, &remainder, held, to_restart).await {
                // The controller has finished the move.
                Err(error) if error.reason() == Some(Reason::PoolNotFound) => {}
                result => result?,
            }
        }
        if is_surely_empty(session, format!("pool {remainder}"), wait).await? {
            delete(session, &remainder, cidr).await?;
        }
    }
    Ok(())
}

async fn delete(session: &Session, remainder: &PoolName, cidr: &str) -> Result<()> {
    let request =
        v1::DeletePoolRequest { space: remainder.space.clone(), name: remainder.name.clone() };
    match session.client.delete_pool(request, session.budget()).await {
        Ok(_) => print_note(&format!("No pod uses {cidr} any more. Deleted pool {remainder}.")),
        Err(error) if error.reason == Some(Reason::PoolNotFound) => {
            print_note(&format!("No pod uses {cidr} any more."))
        }
        Err(error) if error.reason == Some(Reason::PoolInUse) => print_note(&format!(
            "Pool {remainder} has no pods of its own, but stays while those of other pools use {cidr}."
        )),
        Err(error) => return Err(Error::call(format!("pool {remainder} was not deleted"))(error)),
    }
    Ok(())
}
