//! Plans a takeover, or finds the one that has begun.

use super::Takeover;
use super::progress::{MovingRange, Stage};
use crate::command::{export, handovers, import, print_note};
use crate::error::Result;
use crate::foreign::Phase;
use crate::handover::claims::Claims;
use crate::handover::edit::{self, Division, Form};
use crate::handover::export::Export;
use crate::handover::scope::Scope;
use crate::handover::spans::Spans;
use crate::handover::{HandoverError, part};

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
            !moving.is_stored() || (is_ours(moving) && moving.progress.stage == Stage::Open)
        };
        if self.is_switched(&scope) && ranges.iter().all(is_over) {
            if ranges.iter().any(MovingRange::is_stored) {
                ranges.iter_mut().for_each(|moving| moving.progress.stage = Stage::Open);
                self.ranges = ranges;
                return Ok(());
            }
            return self.check_copied(&scope).await;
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
        for moving in &mut self.ranges {
            (moving.progress.back, moving.progress.stage) = (back, Stage::Exclude);
        }
        self.check(&scope).await?;
        if arguments.consent.dry_run {
            return Ok(());
        }
        handovers::show(self.session, &self.status());
        let statement = "Nothing but these definitions may give addresses of these ranges.";
        handovers::ask(&arguments.consent, statement, self.network)?;
        self.go_to(Stage::Exclude).await
    }

    /// Refuses to call a move done if somebody has only changed `type`.
    async fn check_copied(&self, scope: &Scope<'_>) -> Result<()> {
        let (claims, network) = (Claims::of(scope), self.network.to_owned());
        for range in &scope.ranges {
            let holdings = handovers::holdings(self.session, range, &self.cluster).await?;
            let recorded = scope.recorded(range);
            if self.arguments.back {
                let mut own = holdings.iter().filter(|one| !one.imported && one.stays(scope));
                if let Some(one) = own.find(|one| !recorded.contains(one.address)) {
                    return Err(HandoverError::NotExported(network, one.address.to_string()).into());
                }
                continue;
            }
            let known = Spans::of_addresses(holdings.iter().map(|one| one.address));
            let missing = claims.owned.iter().find(|one| {
                let has_it = one.pod.has(one.address) || matches!(one.pod.phase, Phase::Running);
                let may_have_ended = one.pod.terminating && !recorded.contains(one.address);
                range.has(one.space, one.address)
                    && has_it
                    && !may_have_ended
                    && !known.contains(one.address)
            });
            if let Some(one) = missing {
                return Err(HandoverError::NotImported(network, one.address.to_string()).into());
            }
        }
        Ok(())
    }

    /// Sets Quorate's part of a range. Definitions may exclude it already, so it never changes afterwards.
    async fn divide(&self, scope: &Scope<'_>, moving: &mut MovingRange) -> Result<()> {
        let range = &moving.range.clone();
        let given = self.arguments.part.iter().copied().filter(|net| range.net.contains(net));
        let given = Spans::of_nets(&Vec::from_iter(given));
        if moving.has_begun() {
            let is_same = given.is_empty() || given == moving.part();
            return if is_same { Ok(()) } else { Err(HandoverError::OtherPart(range.net).into()) };
        }
        let holdings = handovers::holdings(self.session, range, &self.cluster).await?;
        let recorded = scope.recorded(range);
        let part = if given.is_empty() {
            let entries =
                scope.pools(range).flat_map(|pool| &pool.entries).map(|entry| entry.address);
            part::choose(
                scope,
                range,
                &Spans::of_addresses(holdings.iter().map(|one| one.address).chain(entries)),
            )?
        } else {
            given.nets(range.net)
        };
        moving.progress.division = Division::new(part, scope.users(range));
        // Definitions that use Quorate already go on, where whereabouts cannot meet them.
        if !moving.is_stored() {
            let own = scope.given_by(range, false).without(&scope.given_by(range, true));
            moving.set_open(&moving.part().within(&own).without(&recorded));
        }
        Ok(())
    }

    /// Finds what would stop a later step, before anything is changed.
    async fn check(&self, scope: &Scope<'_>) -> Result<()> {
        for definition in &scope.definitions {
            edit::rewritten(definition, Form::Excluding, |defined| self.division(defined))?;
            if !self.arguments.back {
                edit::as_plugin_reads(definition)?;
            }
        }
        if !self.arguments.back {
            let plan = import::plan(self.session, &self.cluster, scope, &Claims::of(scope)).await?;
            handovers::show(self.session, &plan);
            return Ok(());
        }
        let namespace =
            Export::new(scope, self.arguments.whereabouts_namespace.as_deref())?.namespace;
        self.check_way_back(scope).await?;
        scope.doubts().for_each(|doubt| print_note(&doubt));
        print_note(&format!("The addresses go to the IPPools in namespace {namespace}."));
        for range in &scope.ranges {
            export::warn_of_reservations(self.session, range).await?;
        }
        Ok(())
    }
}
