//! Gives ranges back, and refuses to if whereabouts would not protect all its users.

use ipnet::IpNet;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query::spaces;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_proto::v1::pool_choice::Choice;
use quorate_text::words::some_of;

use super::Takeover;
use super::progress::{MovingRange, Returned};
use crate::foreign::{DefinedRange, Definition};
use crate::handover::export::Export;
use crate::handover::owners::Holding;
use crate::handover::scope::{Scope, overlap, unfit};
use crate::handover::{HandoverError, edit};
use crate::{calls, export};

impl Takeover<'_> {
    pub(super) fn prepare_export<'a>(&self, scope: &'a Scope<'a>) -> Result<Export<'a>> {
        export::prepare(self.kubectl, scope, self.arguments.whereabouts_namespace.as_deref())
    }

    /// Marks the ranges as returned, so that Quorate gives none of their addresses.
    pub(super) async fn give_back(&self, ranges: &[MovingRange]) -> Result<()> {
        for moving in ranges {
            if moving.is_stored() || moving.returned != Returned::Wholly {
                calls::save(self.session, &mut moving.as_returned()).await?;
            }
        }
        Ok(())
    }

    /// Marks ranges that whereabouts has already: after a restore, or in old data.
    pub(super) async fn mark_returned(
        &self,
        scope: &Scope<'_>,
        mut ranges: Vec<MovingRange>,
    ) -> Result<()> {
        ranges.retain(|moving| moving.returned != Returned::Wholly);
        if ranges.is_empty() {
            return Ok(());
        }
        self.check_way_back(scope).await?;
        let planned: Vec<_> = ranges.iter().map(MovingRange::as_returned).collect();
        calls::check_room(self.session, &planned).await?;
        let nets = some_of(ranges.iter().map(|moving| moving.range.net));
        // Not an error, since scripts run the command to see that a move is done.
        if self.arguments.consent.dry_run || !self.arguments.consent.yes {
            print_note(&format!(
                "warning: Quorate still assigns addresses of {nets} to any definition that asks. To stop that, run this \
                 command with --yes and without --dry-run"
            ));
            return Ok(());
        }
        self.give_back(&ranges).await?;
        print_note(&format!("Quorate no longer assigns addresses of {nets}."));
        Ok(())
    }

    pub(super) async fn check_way_back(&self, scope: &Scope<'_>) -> Result<()> {
        export::check_spaces(self.session, scope, &self.cluster).await?;
        let is_other = |one: &&Holding| {
            let is_known =
                scope.definitions.iter().any(|user| user.network == one.attachment.network);
            !one.imported && (one.pod.is_empty() || !is_known)
        };
        for range in &scope.ranges {
            let holdings = calls::holdings(self.session, range, &self.cluster).await?;
            if let Some(other) = holdings.iter().find(is_other) {
                return Err(HandoverError::OtherUser(other.address.to_string()).into());
            }
        }
        let pools = spaces::pools(self.session, "", self.session.budget()).await?;
        let pools: Vec<_> = pools.into_iter().filter_map(|pool| pool.spec).collect();
        for definition in
            scope.inventory.definitions.iter().filter(|one| one.ipam_type == "quorate")
        {
            if let Some(why) = obstacle(scope, &pools, definition) {
                return Err(unfit(definition, &why).into());
            }
        }
        Ok(())
    }
}

/// What whereabouts would do differently with a definition, if that gives addresses of the scope.
fn obstacle(scope: &Scope<'_>, pools: &[v1::PoolSpec], definition: &Definition) -> Option<String> {
    let addressing = edit::as_plugin_reads(definition).ok()?;
    let shares = |slot: &v1::Slot| {
        let space = [&slot.space, &addressing.space].into_iter().find(|name| !name.is_empty());
        let space = space.map_or(DEFAULT_SPACE, String::as_str);
        let mut nets = slot.choices.iter().filter_map(|one| {
            let cidr = match one.choice.as_ref()? {
                Choice::Range(range) => &range.cidr,
                Choice::Pool(name) => {
                    &pools.iter().find(|pool| pool.space == space && pool.name == *name)?.cidr
                }
            };
            cidr.parse::<IpNet>().ok()
        });
        nets.any(|net| {
            scope.ranges.iter().any(|range| range.space == space && overlap(range.net, net))
        })
    };
    if !addressing.slots.iter().any(shares) {
        return None;
    }
    if addressing.slots.len() != definition.ranges.len() {
        return Some(
            "whereabouts does not read `pools`, `subnet` or `ranges`. Write `range` or `ipRanges`"
                .to_owned(),
        );
    }
    if addressing.space != definition.network_name {
        return Some("whereabouts does not read `space`. Write `network_name`".to_owned());
    }
    let given = |one: &DefinedRange| one.gateway.filter(|ip| one.addresses().contains(*ip));
    let gateway = IpNet::from(definition.ranges.iter().find_map(given)?);
    Some(format!("whereabouts would give its gateway to a pod. Add {gateway} to `exclude`"))
}
