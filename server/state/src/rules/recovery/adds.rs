//! What ADDs and DELs ask about a recovery. In a cluster that has never lost data, each check passes, and no pod is missing.

use std::net::IpAddr;

use quorate_bugs::planted;

use crate::index::hold::Hold;
use crate::index::state::State;
use crate::model::command::Allocate;
use crate::model::outcome::Refusal;
use crate::model::record::{Allocation, Assigned};
use crate::rules::recovery::status::ReportStatus;

/// Refuses new addresses until every node has reported those in use.
pub(crate) fn check_may_assign(state: &State) -> Result<(), Refusal> {
    state.cluster.recovering.map_or(Ok(()), |_| Err(Refusal::Recovering))
}

/// Refuses an ADD while a report may still change what its attachment has, or else the pod's `older` sandbox.
pub(crate) fn check_is_current(
    state: &State,
    request: &Allocate,
    own: Option<&Allocation>,
    older: Option<&Allocation>,
) -> Result<(), Refusal> {
    // The attachment reported more addresses; whether it keeps them depends on another node's report.
    let is_part = |own: &Allocation| !own.is_foreign() && own.own().count() < request.slots.len();
    if own.or(older).is_some_and(|known| may_be_outdated(state, known))
        || state.cluster.recovering.is_some() && own.is_some_and(is_part)
    {
        return Err(Refusal::Recovering);
    }
    Ok(())
}

/// Refuses a repeated ADD if another pod has reported one of its addresses.
pub(crate) fn check_undisputed(state: &State, own: &Allocation) -> Result<(), Refusal> {
    disputed_address(state, own).map_or(Ok(()), |address| Err(Refusal::AddressDisputed(address)))
}

/// Whether the addresses of a sandbox may go to the next one, as far as reports are concerned.
pub(crate) fn may_pass_on(state: &State, old: &Allocation) -> bool {
    // A recovery accepts imported addresses without waiting for other nodes, which may report them.
    let is_disputable = old.is_foreign() && state.cluster.recovering.is_some();
    !is_disputable && disputed_address(state, old).is_none()
}

/// Whether pods may run that the state does not have yet. A released address may then be that of such a pod.
pub(crate) fn may_lack_pods(state: &State) -> bool {
    state.cluster.recovering.is_some()
}

/// False while the addresses of a launcher pod may belong to other pods by now, so that no new one may keep them.
pub(crate) fn may_keep_from(state: &State, launcher: &Allocation) -> bool {
    state.wins_conflicts(launcher)
}

/// False while a launcher pod may not have got back yet what it keeps for the guest.
pub(crate) fn has_all_kept(state: &State, launcher: &Allocation) -> bool {
    state.report_status(&launcher.attachment.node) != Some(ReportStatus::Waiting)
}

/// Whether a report may still show that an allocation has ended, and another pod has its addresses.
/// No ADD gets them until then.
pub(crate) fn may_be_outdated(state: &State, allocation: &Allocation) -> bool {
    state.cluster.recovering.is_some()
        && (!state.wins_conflicts(allocation) || state.is_skipped(allocation))
}

/// An address of a [skipped](State::is_skipped) allocation that another pod has reported. Only that
/// pod may be left with it, so an ADD that got it could begin a duplicate.
fn disputed_address(state: &State, allocation: &Allocation) -> Option<IpAddr> {
    planted!(GivesDisputedAddress => return None);
    if !state.is_skipped(allocation) {
        return None;
    }
    let is_blocked = |held: &&Assigned| {
        let address = held.address.addr();
        let over = state.reservation_of(&held.pool.space, address);
        matches!(over.map(|over| Hold::reservation(over, address)), Some(Hold::Conflict(_)))
    };
    allocation.own().find(is_blocked).map(|held| held.address.addr())
}
