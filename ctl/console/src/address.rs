//! The screen of an address: who has it, and who had it.

use maud::{Html, html};
use quorate_ctl_core::doctor::problems::DUPLICATES;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::duplicate::Duplicates;
use quorate_ctl_core::view::findings::{because, findings_of};
use quorate_ctl_core::view::parts::{KeptAddress, ResourceClaim};
use quorate_ctl_core::{query, time};
use quorate_proto::v1::{self, AddressState, Withheld};
use quorate_text::duration::roughly;

use crate::link::{self, Query};
use crate::page::Page;
use crate::parts::{self, Text, ago, command};
use crate::timeline::{self, Holding};

pub(crate) async fn read(
    session: &Session,
    space: &str,
    address: &str,
    at_wall_ms: u64,
) -> Result<v1::GetAddressResponse> {
    let request = v1::GetAddressRequest {
        space: space.into(),
        address: address.into(),
        consistency: session.consistency,
        at_wall_ms,
    };
    session
        .client
        .get_address(request, session.budget())
        .await
        .map_err(Error::call("the address was not read"))
}

pub(crate) async fn page(session: &Session, query: &Query) -> Result<Page> {
    let (space, address, at_ms) =
        (query.space(), query.get("address"), query.moment()?.unwrap_or(0));
    let found = read(session, space, address, at_ms).await?;
    let owners = || found.allocation.iter().chain(&found.shared_with);
    let present = owners().map(|owner| Holding::present(space, address, owner)).collect();
    let (kept, duplicates) = tokio::join!(why_kept(session, &found), duplicates(session));
    let body = html! {
        h1 { small { "Address" } span.mono { (Text(address)) } " " span.tag.accent[found.allocation.is_some()] { (state(&found)) } (parts::space(space)) }
        div.columns {
            div {
                (duplicate(duplicates.as_ref(), space, address))
                @if let Some(why) = kept { p.banner { "Its agent has found no running pod for it: " (why) "." } }
                @if let Some(past) = &found.past {
                    section.card {
                        h2 { "At " (time::local(at_ms)) }
                        @for owner in &past.owners { p { (parts::pod(&owner.pod, &owner.attachment)) " on " (parts::node_of(&owner.attachment)) } }
                        @if past.owners.is_empty() { p { "No pod had it." } }
                    }
                }
                section.card { h2 { "Now" } dl.facts { @for one in owners() { (owner(one, KeptAddress::of(one, space, address))) } (facts(space, &found)) } }
                (timeline::draw(present, (&found.history, &found.lost), |one| html! {
                    (parts::pod(&one.pod, &one.attachment)) small { (parts::node_of(&one.attachment)) }
                }))
            }
            aside {
                section.card { h2 { "Who had it earlier" } (parts::moment(query, &["space", "address"], (at_ms > 0).then_some(at_ms))) }
                (commands(space, address, &found))
            }
        }
    };
    Ok(Page::new(address, body))
}

/// Only a leader knows them.
pub(crate) async fn duplicates(session: &Session) -> Option<Duplicates> {
    if session.is_stale() { None } else { query::duplicates(session).await.ok() }
}

/// Names the pods, if several running ones have the address.
pub(crate) fn duplicate(found: Option<&Duplicates>, space: &str, address: &str) -> Html {
    let Some(found) = found else { return html! {} };
    let users = found.users_of(space, address);
    let to_delete = quorate_ctl_core::view::duplicate::to_delete(users.iter().copied());
    html! {
        @if !users.is_empty() {
            p.banner.critical[to_delete.is_some()] {
                b { "Several " @if to_delete.is_some() { "running " } "pods have " (Text(address)) ": " }
                @for (i, user) in users.iter().enumerate() {
                    @if i > 0 { ", " } (parts::pod(&user.pod, &user.attachment)) " on " (parts::node_of(&user.attachment))
                    @if user.only_in_backup { " (only in the backup)" }
                }
                ". "
                @if let Some(user) = to_delete { "Delete " (parts::pod(&user.pod, &user.attachment)) ". " }
                a href=(link::manual(DUPLICATES.page)) { "What to do" }
            }
        } @else if found.omitted() > 0 {
            p.banner { (found.count) " addresses have several running pods. Not all are listed, so this may be one of them." }
        }
    }
}

/// What the agent says, if it has doubts about the owner.
async fn why_kept(session: &Session, found: &v1::GetAddressResponse) -> Option<&'static str> {
    let owner = found.allocation.as_ref().filter(|_| !session.is_stale())?.attachment.as_ref()?;
    let agents = query::agents(session, owner.node.as_ref()).await.ok()?;
    let mut findings = findings_of(agents.first()?)?.0.attachments.iter();
    findings.find(|one| one.attachment.as_ref() == Some(owner)).map(|one| because(&one.reason))
}

pub(crate) fn state(found: &v1::GetAddressResponse) -> &'static str {
    match (found.state(), found.withheld()) {
        (AddressState::Allocated, _) => "in use",
        (AddressState::Cooling, _) => "cooling",
        (AddressState::Reserved, _) => "reserved",
        (AddressState::Gateway, _) => "gateway",
        (_, Withheld::NoPool) => "in no pool",
        (_, Withheld::Excluded) => "excluded",
        (_, Withheld::OutsideRange) => "outside the pool's range",
        (_, Withheld::NetworkAddress) => "network address",
        (_, Withheld::BroadcastAddress) => "broadcast address",
        (_, Withheld::Handover) => "left to the other plugin",
        (_, Withheld::Unspecified) => "free",
    }
}

fn owner(owner: &v1::Allocation, kept: Option<KeptAddress>) -> Html {
    let attachment = owner.attachment.clone().unwrap_or_default();
    html! {
        dt { "Pod" } dd { b { (parts::pod(&owner.pod, &owner.attachment)) } }
        @if let Some(kept) = kept { dt { "Kept" } dd { (kept.purpose()) } }
        dt { "Node" } dd { (parts::node_of(&owner.attachment)) }
        dt { "Since" } dd { (time::local(owner.made_wall_ms)) ", " (ago(owner.made_wall_ms)) }
        @if let Some(claim) = ResourceClaim::of(owner.netns.as_ref(), owner.attachment.as_ref()) {
            dt { "Claim" } dd { (Text(claim.label())) }
            dt { "Device" } dd { (Text(&attachment.ifname)) " with profile " (Text(&attachment.network)) }
        } @else {
            dt { "Interface" } dd { (Text(&attachment.ifname)) " of network " (Text(&attachment.network)) }
            dt { "Container" } dd.mono { (Text(&attachment.container_id)) }
        }
    }
}

fn facts(space: &str, found: &v1::GetAddressResponse) -> Html {
    html! {
        @if !found.identity.is_empty() { dt { "Stays with" } dd { (Text(&found.identity)) } }
        @if !found.workload.is_empty() { dt { "Workload" } dd { (Text(&found.workload)) } }
        @if let Some(rest) = &found.rest {
            @if rest.workload.is_empty() { dt { "Free in" } dd { (roughly(rest.left_ms)) } }
            @else { dt { "Waits until" } dd { (Text(&rest.workload)) " is deleted" } }
        }
        @if let Some(kept) = &found.reservation {
            dt { "Reserved for" } dd { @if kept.identity.is_empty() { "no pod" } @else { (Text(&kept.identity)) } }
            @if let Some(device) = &kept.responder {
                dt { "Used by" } dd.mono { (Text(&device.mac)) }
                dt { "Found" } dd { "by a probe of " (parts::node(device.found_by.as_ref())) ", " (ago(device.wall_ms)) }
            } @else if !kept.note.is_empty() { dt { "Note" } dd { (Text(&kept.note)) } }
        }
        dt { "Pool" }
        dd {
            @for pool in &found.pools { a href=(link::pool(space, pool)) { (Text(pool)) } " " }
            @if found.pools.is_empty() { "none" }
        }
    }
}

fn commands(space: &str, address: &str, found: &v1::GetAddressResponse) -> Html {
    let space = &parts::in_space(space);
    html! {
        section.card {
            h2 { "Commands" }
            (command("Its whole history", &["history", "--address", address, space, "--limit", "0"]))
            @if let Some(v1::Reservation { first, last, .. }) = &found.reservation {
                @let range = if last.is_empty() || last == first { first.clone() } else { format!("{first}-{last}") };
                (command("End the whole reservation", &["reservation", "delete", &range, space]))
            } @else if found.withheld() == Withheld::Unspecified {
                (command("Keep it from new pods", &["reservation", "create", address, space]))
            }
            @if found.allocation.is_some() { (command("Release it, if its container is gone", &["address", "release", address, space])) }
        }
    }
}
