//! `quoratectl address release`

mod opinion;
mod view;
mod waiting;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use clap::Args;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{confirm, parse};
use quorate_ctl_kube::connect;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use crate::verb::Verb;
use opinion::{Conclusion, Opinion};
use view::{Holder, Released};

/// Longest wait for an agent. It checks its node, and sends its status, once a minute each.
const PATIENCE: Duration = Duration::from_secs(150);
const NO_TERMINAL: &str = "there is no terminal to ask on: confirm the release with --owner and the holder's name, or with --yes";

/// Release an address whose container is gone, or that waits for a pod
///
/// Make sure that the container no longer runs: another pod will get the address. The command shows the holder and what
/// the agent of its node knows, and asks for the holder's name. It releases all addresses of that interface.
///
/// While that agent reports, it must have found that the container runtime no longer has the container. If it has not
/// checked the container yet, the command waits for that, for up to 150 seconds.
///
/// If the address waits for a pod that has ended, the command ends that wait. The holder is then the identity of that pod.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl address release 10.20.0.7 --owner shop/db-0")]
pub(crate) struct Release {
    /// The address
    #[arg(value_parser = parse::host)]
    address: IpAddr,
    /// Its address space [default: the one in which it is in use]
    #[arg(long)]
    space: Option<String>,
    /// The holder, as NAMESPACE/NAME of its pod, or at least 12 characters of its container id. Confirms the release
    #[arg(long, value_name = "HOLDER")]
    owner: Option<String>,
    /// Do not ask. Prefer --owner, which also checks that the address has not changed hands
    #[arg(short, long)]
    yes: bool,
    /// Release it at once, although the agent has not found the container to be gone, or a guest may use it
    #[arg(long)]
    force: bool,
}

impl Verb for Release {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Release { address, space, owner, yes, force } = self;
        let is_confirmed = yes || owner.is_some();
        let found = look_up(session, address, space).await?;
        let holders = Vec::from_iter(found.iter().cloned().flat_map(holders_of));
        if holders.is_empty() {
            return waiting::end(session, address, &found, (owner.as_deref(), is_confirmed, force))
                .await;
        }
        let holder = choose(&holders, owner.as_deref())?;
        let can_confirm = is_confirmed || confirm::require_terminal().is_ok();
        let patience = if can_confirm && !force { PATIENCE } else { Duration::ZERO };
        let opinion = ask_agent(session, address, holder, patience).await?;
        holder.details(&opinion).lines().for_each(print_note);
        match opinion.conclusion {
            Conclusion::MayRun if !force => return Err(ReleaseError::MayBeInUse.into()),
            _ if !can_confirm => return Err(Error::Usage(NO_TERMINAL)),
            Conclusion::Awaited if !force => return Err(ReleaseError::NotChecked.into()),
            _ => {}
        }
        if !is_confirmed {
            confirm::ask(
                "You confirm that this container is gone. Other pods will get its addresses.",
                &holder.name(),
            )
            .await?;
        }
        // With the revision that the operator has seen: an ADD since then shows that the container lives.
        let request = v1::ReleaseAddressRequest {
            waits_for: String::new(),
            space: holder.space.clone(),
            address: address.to_string(),
            attachment: holder.allocation.attachment.clone(),
            if_revision: holder.allocation.revision,
        };
        let answer = session.client.release_address(request, session.budget()).await;
        let answer = answer.map_err(Error::call(format!("{address} was not released")))?;
        output::write(session.output, &Released::new(holder, answer))?;
        if let Some(step) = holder.step_on_node() {
            print_note(&format!("note: {step}"));
        }
        // Read again, because the address can pass to another launcher pod. The release is done in any case.
        let now = holders_in(session, address, &holder.space).await;
        let others = now.as_ref().unwrap_or(&holders).iter().filter(|other| {
            other.space == holder.space
                && other.allocation.attachment != holder.allocation.attachment
        });
        for other in others {
            let what = if other.is_of_same_vm(holder) {
                ", another launcher pod of the virtual machine"
            } else {
                ""
            };
            print_note(&format!("note: {address} is still held by {}{what}", other.name()));
        }
        Ok(())
    }
}

/// Why nothing was released.
#[derive(Debug, thiserror::Error)]
enum ReleaseError {
    #[error(
        "nothing was released: {0} is not in use. `quoratectl address show {0}` shows its state"
    )]
    NotInUse(IpAddr),
    #[error("nothing was released: the address is held by {0}. Check the address and --owner")]
    OtherOwner(String),
    #[error("nothing was released: the address is held by {0}. Choose one with --owner or --space")]
    Several(String),
    #[error(
        "nothing was released: the agent has not found the container to be gone, so the address may be in use. Delete the pod instead. If you are sure that the container is gone, add --force"
    )]
    MayBeInUse,
    #[error(
        "nothing was released: the agent reports, but has not checked the container in time. `quorate-agent status` on the node says why. If you are sure that the container is gone, add --force"
    )]
    NotChecked,
    #[error(
        "nothing was released: the guest of a virtual machine with a long name may use the address since a migration. If no such guest has it, add --force"
    )]
    MayBeOfGuest,
    #[error(
        "nothing was released: the holder lost {0} during the wait. `quoratectl address show {0}` shows its state"
    )]
    Lost(IpAddr),
    #[error(
        "nothing was released: the allocation of {0} was updated during the wait, as by an ADD or by a report in a recovery, so its container may be running"
    )]
    Renewed(IpAddr),
}

impl PartError for ReleaseError {}

/// What the agent of the holder's node knows. Waits while a later report may tell more.
async fn ask_agent(
    session: &Session,
    address: IpAddr,
    holder: &Holder,
    patience: Duration,
) -> Result<Opinion> {
    let node = holder.allocation.attachment.as_ref().and_then(|one| one.node.as_ref());
    let (start, mut has_waited) = (Instant::now(), false);
    loop {
        let waited = start.elapsed();
        let agents = query::agents(session, node).await?;
        let mut agent = agents.iter().find(|agent| agent.node.as_ref() == node);
        // After the report, which has nothing about an allocation that has ended.
        if has_waited {
            let now = holders_in(session, address, &holder.space).await?;
            let attachment = &holder.allocation.attachment;
            match now.iter().find(|one| one.allocation.attachment == *attachment) {
                None => return Err(ReleaseError::Lost(address).into()),
                Some(one) if one.allocation != holder.allocation => {
                    return Err(ReleaseError::Renewed(address).into());
                }
                Some(_) => {}
            }
        }
        if agent.is_some_and(|agent| agent.status.is_none() && agent.handovers_checked.is_none())
            && knows_all_agents(session).await
        {
            agent = None;
        }
        let waited_ms = waited.as_millis().try_into().unwrap_or(u64::MAX);
        let opinion = Opinion::of(agent, &holder.allocation, waited_ms);
        if opinion.conclusion != Conclusion::Awaited || waited >= patience {
            return Ok(opinion);
        }
        if !has_waited {
            print_note(&format!(
                "Waiting up to {} s for the node's agent to report on {}",
                patience.as_secs(),
                holder.name()
            ));
        }
        has_waited = true;
        sleep((waited / 4).clamp(Duration::from_millis(200), Duration::from_secs(2))).await;
    }
}

/// Whether the state has every node that has an agent. Otherwise a new leader cannot tell a node without one from a
/// node whose agent is about to report.
async fn knows_all_agents(session: &Session) -> bool {
    let status = session.client.get_status(v1::GetStatusRequest {}, session.budget()).await;
    status.is_ok_and(|status| !status.recovering)
}

/// An address in one space, or in all. Each answer comes with its space.
async fn look_up(
    session: &Session,
    address: IpAddr,
    space: Option<String>,
) -> Result<Vec<(String, v1::GetAddressResponse)>> {
    let mut names = BTreeSet::from([space.as_deref().unwrap_or(DEFAULT_SPACE).to_owned()]);
    if space.is_none() {
        let pools = spaces::pools(session, "", session.budget()).await?;
        names.extend(spaces::with_pool_for(&pools, address.into()));
    }
    let mut found = Vec::new();
    for space in names {
        let answer = look_up_in(session, address, &space).await?;
        found.push((space, answer));
    }
    Ok(found)
}

async fn holders_in(session: &Session, address: IpAddr, space: &str) -> Result<Vec<Holder>> {
    Ok(holders_of((space.to_owned(), look_up_in(session, address, space).await?)))
}

fn holders_of((space, answer): (String, v1::GetAddressResponse)) -> Vec<Holder> {
    let allocations = answer.allocation.into_iter().chain(answer.shared_with);
    allocations.map(|allocation| Holder { space: space.clone(), allocation }).collect()
}

async fn look_up_in(
    session: &Session,
    address: IpAddr,
    space: &str,
) -> Result<v1::GetAddressResponse> {
    let request = v1::GetAddressRequest {
        space: space.to_owned(),
        address: address.to_string(),
        ..Default::default()
    };
    let answer = session.client.get_address(request, session.budget()).await;
    answer.map_err(Error::call(format!("{address} was not released")))
}

fn choose<'a>(holders: &'a [Holder], owner: Option<&str>) -> Result<&'a Holder, ReleaseError> {
    let all = || holders.iter().map(Holder::summary).collect::<Vec<_>>().join(" and ");
    let mut meant = holders.iter().filter(|holder| owner.is_none_or(|owner| holder.is(owner)));
    match (meant.next(), meant.next()) {
        (Some(holder), None) => Ok(holder),
        (Some(_), Some(_)) => Err(ReleaseError::Several(all())),
        (None, _) => Err(ReleaseError::OtherOwner(all())),
    }
}
