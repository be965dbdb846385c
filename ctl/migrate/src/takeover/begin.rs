//! Plans a takeover, or finds the one that has begun.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query::spaces;
use quorate_netconf::addresses::AddressSet;

use super::Takeover;
use super::progress::{MovingRange, Returned, Stage};
use super::verify::Copied;
use crate::handover::edit::{self, Division, Form};
use crate::handover::imports::Imports;
use crate::handover::scope::{Scope, overlap};
use crate::handover::{HandoverError, part};
use crate::{calls, export, import};

impl Takeover<'_> {
    /// Leaves `ranges` empty if there is nothing to do.
    pub(super) async fn begin(&mut self) -> Result<()> {
        let (arguments, back) = (self.arguments, self.arguments.back);
        let inventory = self.read(&import::KINDS)?;
        let scope = Scope::of(&inventory, self.network)?;
        self.networks = scope.names();
        let mut ranges = MovingRange::load(self.session, &scope.ranges).await?;
        let is_ours = |moving: &MovingRange| moving.has_begun() && moving.progress.back == back;
        // A run can be interrupted after it has opened some of the ranges.
        let is_over = |moving: &MovingRange| {
            if moving.is_stored() {
                is_ours(moving) && moving.progress.stage == Stage::Open
            } else {
                back || moving.returned == Returned::No
            }
        };
        if self.is_switched(&scope) && ranges.iter().all(is_over) {
            if ranges.iter().any(MovingRange::is_stored) {
                ranges.iter_mut().for_each(|moving| moving.progress.stage = Stage::Open);
                self.ranges = ranges;
                return Ok(());
            }
            // Otherwise a restore has lost the handover, and the steps start again.
            if scope.ranges.iter().all(|range| scope.added(range).is_empty()) {
                if back {
                    self.mark_returned(&scope, ranges).await?;
                    return self.verify(Copied::Unknown).await;
                }
                self.verify(Copied::Unknown).await?;
                return self.end_warning(ranges).await;
            }
        }
        scope.check_movable()?;
        if let Some(net) = arguments
            .part
            .iter()
            .find(|net| !scope.ranges.iter().any(|range| range.net.contains(*net)))
        {
            return Err(HandoverError::PartOutside(*net).into());
        }
        for moving in &mut ranges {
            self.divide(&scope, moving).await?;
        }
        self.ranges = ranges;
        if self.ranges.iter().all(is_ours) {
            return Ok(());
        }
        if self.ranges.iter().any(|moving| moving.has_begun() && !is_ours(moving)) {
            let (to, flag) = if back { ("Quorate", "without") } else { ("whereabouts", "with") };
            print_note(&format!(
                "warning: a move to {to} is not finished, and this turns it around. To finish it instead, run this \
                 command {flag} --back"
            ));
        }
        for moving in &mut self.ranges {
            (moving.progress.back, moving.progress.stage) = (back, Stage::Exclude);
        }
        self.check(&scope).await?;
        if arguments.consent.dry_run {
            return Ok(());
        }
        calls::show(self.session, &self.status());
        let statement = "Nothing but these definitions may assign addresses of these ranges.";
        calls::ask(&arguments.consent, statement, self.network).await?;
        self.go_to(Stage::Exclude).await
    }

    /// Ends the warning of `doctor` that whereabouts gives addresses of these ranges. Any handover does that, and one
    /// whose part is the whole range closes nothing.
    async fn end_warning(&self, ranges: Vec<MovingRange>) -> Result<()> {
        if self.arguments.consent.dry_run {
            return Ok(());
        }
        let pools = spaces::pools(self.session, "", self.session.budget()).await?;
        let found =
            pools.into_iter().filter(|pool| pool.foreign_wall_ms != 0).filter_map(|pool| pool.spec);
        let found: Vec<_> =
            found.filter_map(|one| Some((one.cidr.parse().ok()?, one.space))).collect();
        for MovingRange { range, mut handover, .. } in ranges {
            if found.iter().any(|(net, space)| *space == range.space && overlap(*net, range.net)) {
                handover.part = vec![range.net.to_string()];
                calls::save(self.session, &mut handover).await?;
                calls::end(self.session, &mut handover).await?;
            }
        }
        Ok(())
    }

    /// Sets Quorate's part of a range. Definitions may exclude it already, so it never changes afterwards, and
    /// they show it again if the handover is lost.
    async fn divide(&self, scope: &Scope<'_>, moving: &mut MovingRange) -> Result<()> {
        let range = &moving.range.clone();
        let given = self.arguments.part.iter().copied().filter(|net| range.net.contains(net));
        let given = AddressSet::of(given);
        if moving.has_begun() {
            let is_same = given.is_empty() || given == moving.part();
            return if is_same { Ok(()) } else { Err(HandoverError::OtherPart(range.net).into()) };
        }
        let holdings = calls::holdings(self.session, range, &self.cluster).await?;
        let recorded = scope.recorded(range);
        let added = scope.added(range);
        let part = if !given.is_empty() {
            given.nets()
        } else if !added.is_empty() {
            added
        } else {
            let held = AddressSet::of(holdings.iter().map(|one| one.address));
            part::choose(scope, range, &AddressSet::union([held, recorded.clone()]))?
        };
        moving.progress.division = Division::new(part, scope.users(range));
        // Definitions that use Quorate already go on, where whereabouts cannot meet them. In a range that was
        // given back, Quorate does not know what whereabouts has given since.
        if !moving.is_stored() && moving.returned == Returned::No {
            let own = scope.given_by(range, false).without(&scope.given_by(range, true));
            moving.set_open(&moving.part().within(&own).without(&recorded));
        }
        Ok(())
    }

    /// Finds what would stop a later step, before anything is changed.
    async fn check(&self, scope: &Scope<'_>) -> Result<()> {
        let planned = self.ranges.iter().map(MovingRange::planned).collect::<Result<Vec<_>>>()?;
        calls::check_room(self.session, &planned).await?;
        for definition in &scope.definitions {
            edit::rewritten(definition, Form::Excluding, |defined| self.division(defined))?;
            if !self.arguments.back {
                edit::as_plugin_reads(definition)?;
            }
        }
        if !self.arguments.back {
            let plan =
                import::plan(self.session, &self.cluster, scope, &Imports::of(scope)).await?;
            calls::show(self.session, &plan);
            return Ok(());
        }
        let namespace = self.prepare_export(scope)?.namespace;
        self.check_way_back(scope).await?;
        scope.doubts().for_each(|doubt| print_note(&doubt));
        print_note(&format!("The addresses go to the IPPools in namespace {namespace}."));
        for range in &scope.ranges {
            export::warn_of_reservations(self.session, range).await?;
        }
        Ok(())
    }
}
