//! Steps 3 and 5: one plugin learns the addresses of the other.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_netconf::addresses::AddressSet;
use quorate_proto::v1;

use super::Takeover;
use super::progress::Stage;
use crate::foreign::Kind;
use crate::handover::export::Export;
use crate::handover::imports::Imports;
use crate::import::agents::Wait;
use crate::{calls, export, import};

/// An export fails if whereabouts changes one of the same entries or reservations meanwhile.
const EXPORT_ATTEMPTS: usize = 20;

impl Takeover<'_> {
    /// Returns whether the copy is complete, and the definitions are unchanged.
    pub(super) async fn copy(&mut self) -> Result<bool> {
        if !self.arguments.back {
            return self.import().await;
        }
        if self.stage() == Stage::CopyAgain {
            self.ranges.iter_mut().for_each(|moving| moving.handover.part.clear());
        }
        self.export().await?;
        self.is_on_course().await
    }

    /// Quorate goes on giving addresses meanwhile: the imported ones are outside of what is open.
    async fn import(&mut self) -> Result<bool> {
        let inventory = self.read(&import::KINDS)?;
        let scope = self.scope(&inventory)?;
        let mut imports = Imports::of(&scope);
        self.agents.expect(&imports);
        if self.stage() == Stage::CopyAgain {
            // Quorate gave these itself, and may have given them again since the pods were listed.
            for moving in &self.ranges {
                let own = moving.open().without(&scope.recorded(&moving.range));
                imports.owned.retain(|one| {
                    !(moving.range.has(one.space, one.address) && own.contains(one.address))
                });
            }
        }
        calls::show(
            self.session,
            &import::send(self.session, &self.cluster, &scope, &imports, false).await?,
        );
        self.ranges.iter_mut().for_each(|moving| moving.handover.importing = false);
        // Gives the handovers a revision after the import, for the agents to reach.
        self.go_to(self.stage()).await?;
        let revision = self.ranges.last().and_then(|moving| moving.handover.revision);
        if !self.wait_for_agents(revision).await? {
            return Ok(false);
        }
        for moving in &mut self.ranges {
            let open = moving.part().without(&scope.recorded(&moving.range));
            if !moving.open_if_checked(self.session, &mut self.agents, revision, &open).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether all have checked since the revision, without a change of the definitions.
    pub(super) async fn wait_for_agents(&mut self, since: Option<v1::Revision>) -> Result<bool> {
        let mut wait = Wait::after(since);
        loop {
            let missing = self.agents.unchecked(self.session, &wait).await?;
            let is_on_course = self.is_on_course().await?;
            if missing.is_empty() || !is_on_course {
                return Ok(is_on_course);
            }
            wait.pause(&missing).await?;
        }
    }

    async fn export(&mut self) -> Result<()> {
        // The checks get a reading of their own: a busy pool would change while they run.
        let (namespace, schema) = {
            let inventory = self.read(&Kind::ALL)?;
            let scope = self.scope(&inventory)?;
            self.check_way_back(&scope).await?;
            let export = self.prepare_export(&scope)?;
            (export.namespace, export.schema)
        };
        let mut attempts = 1..EXPORT_ATTEMPTS;
        loop {
            let inventory = self.read(&Kind::ALL)?;
            let scope = self.scope(&inventory)?;
            let is_first = self.stage() == Stage::Copy;
            let mut export = Export::new(&scope, Some(&namespace))?;
            export.schema = schema;
            for moving in &mut self.ranges {
                moving.set_open(&moving.open().without(&scope.recorded(&moving.range)));
                moving.save(self.session).await?;
                let mut holdings =
                    calls::holdings(self.session, &moving.range, &self.cluster).await?;
                // With an entry, whereabouts could give an address that Quorate gives too.
                let open = moving.open();
                holdings.retain(|holding| !open.contains(holding.address));
                let excluded = AddressSet::of([moving.range.net])
                    .without(&scope.given_by(&moving.range, true));
                // The others were exported in step 3. If the reconciler has deleted them, it would do so again.
                holdings
                    .retain(|one| is_first || excluded.contains(one.address) || one.stays(&scope));
                export.add(&moving.range, holdings, &excluded);
            }
            match export::write(self.kubectl, &export) {
                Err(error) if attempts.next().is_some() => {
                    print_note(&format!("Trying again: {error}"))
                }
                result => return result,
            }
        }
    }
}
