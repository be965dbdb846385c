//! Changes the definitions, and notices when somebody else does.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::{self, print_note, quote};
use quorate_netconf::addresses::AddressSet;
use quorate_text::words::some_of;
use serde_json::json;

use super::Takeover;
use super::progress::Stage;
use super::status::TakeoverStatus;
use crate::foreign::{DefinedRange, Definition, Kind, Meta};
use crate::handover::HandoverError;
use crate::handover::edit::{self, Division, Form};
use crate::handover::scope::Scope;

/// How often one run repairs definitions that were changed back.
const MAX_SETBACKS: usize = 3;

impl Takeover<'_> {
    pub(super) fn division(&self, defined: &DefinedRange) -> Option<&Division> {
        self.ranges
            .iter()
            .find(|moving| moving.range.covers(defined))
            .map(|moving| &moving.progress.division)
    }

    /// Checks that the earlier steps still hold. If not, returns to the first one that does not.
    pub(super) async fn is_on_course(&mut self) -> Result<bool> {
        let inventory = self.read(&[Kind::Definitions])?;
        let scope = Scope::of(&inventory, self.network)?;
        self.networks = scope.names();
        let stage = self.stage();
        let is_handed_back = self.arguments.back && stage == Stage::Open;
        // Before and after the exclusion, only the addresses that Quorate gives count.
        let is_excluded = stage != Stage::Exclude && !is_handed_back;
        let guarded: Vec<_> = self
            .ranges
            .iter()
            .map(|one| if is_excluded { one.part() } else { one.open() })
            .collect();
        let intruders: Vec<_> =
            scope.definitions.iter().filter(|one| self.gives_from(&guarded, one)).collect();
        if !intruders.is_empty() {
            self.ranges.iter_mut().for_each(|moving| moving.handover.part.clear());
            self.go_to(Stage::Exclude).await?;
            let names = some_of(intruders.iter().map(|one| &one.meta));
            print_note(&format!(
                "warning: whereabouts can assign addresses of Quorate's part through {names}. Quorate has stopped assigning \
                 them, and the steps start again. Look for duplicates with `quoratectl audit-whereabouts`"
            ));
            return self.count_setback(names);
        }
        let versions = versions(&scope);
        let is_unchanged = self.ranges.iter().all(|moving| moving.progress.versions == versions);
        let earlier = match stage {
            Stage::Wait | Stage::Copy if !is_unchanged => Stage::Exclude,
            Stage::WaitAgain | Stage::CopyAgain | Stage::Open
                if !is_unchanged && !is_handed_back =>
            {
                Stage::Switch
            }
            _ => return Ok(true),
        };
        if stage == Stage::Open && self.is_switched(&scope) {
            return Ok(true);
        }
        print_note("A definition was changed, added or deleted, so the wait starts again.");
        self.go_to(earlier).await?;
        if earlier == Stage::Switch && !self.is_switched(&scope) {
            return self.count_setback(some_of(&self.networks));
        }
        Ok(false)
    }

    fn gives_from(&self, guarded: &[AddressSet], definition: &Definition) -> bool {
        let reaches = |defined: &DefinedRange| {
            let given =
                if definition.sliced { AddressSet::of([defined.net]) } else { defined.addresses() };
            self.ranges.iter().zip(guarded).any(|(moving, guarded)| {
                moving.range.overlaps(defined) && !given.within(guarded).is_empty()
            })
        };
        definition.is_whereabouts() && definition.ranges.iter().any(reaches)
    }

    fn count_setback(&mut self, names: String) -> Result<bool> {
        self.setbacks += 1;
        if self.setbacks > MAX_SETBACKS {
            Err(HandoverError::ChangedBack(names).into())
        } else {
            Ok(false)
        }
    }

    /// Gives the definitions the form of this stage. Returns whether they were seen to have it.
    pub(super) fn change_definitions(&mut self) -> Result<bool> {
        let patches = self.patches()?;
        if patches.is_empty() {
            return Ok(true);
        }
        if !self.arguments.patch {
            let line = |words: &[String; 9]| {
                format!(
                    "{} {}",
                    self.kubectl.line(),
                    words.each_ref().map(|word| quote(word)).join(" ")
                )
            };
            let commands = patches.iter().map(|(_, words)| line(words)).collect();
            output::write(self.session.output, &TakeoverStatus { commands, ..self.status() })?;
            return Err(HandoverError::Unfinished.into());
        }
        for (name, words) in &patches {
            self.kubectl.run(&words.each_ref().map(String::as_str), b"")?;
            print_note(&format!("{name} changed"));
        }
        match self.patches()?.as_slice() {
            [] => Ok(true),
            left => self.count_setback(some_of(left.iter().map(|(name, _)| name))),
        }
    }

    /// Reads the definitions, notes their versions, and returns kubectl's arguments for each one that must change.
    fn patches(&mut self) -> Result<Vec<(String, [String; 9])>> {
        let inventory = self.read(&[Kind::Definitions])?;
        let scope = self.scope(&inventory)?;
        self.ranges.iter_mut().for_each(|moving| moving.progress.versions = versions(&scope));
        let mut patches = Vec::new();
        for definition in scope.definitions {
            let form = match (self.stage(), self.arguments.back) {
                (Stage::Exclude, _) if !definition.is_whereabouts() => continue,
                (Stage::Open, true) => Form::Whereabouts,
                (Stage::Exclude, _) | (_, true) => Form::Excluding,
                (_, false) => Form::Quorate,
            };
            if form == Form::Quorate {
                edit::as_plugin_reads(definition)?;
            }
            if let Some(config) =
                edit::rewritten(definition, form, |defined| self.division(defined))?
            {
                if !self.arguments.patch {
                    let part = some_of(
                        self.ranges.iter().flat_map(|moving| &moving.progress.division.part),
                    );
                    print_note(&format!("In {}, {}", definition.meta, form.advice(&part)));
                }
                let Meta { namespace, name, resource_version } = &definition.meta;
                let patch = json!({"metadata": {"resourceVersion": resource_version}, "spec": {"config": config}});
                let words = edit::patch("network-attachment-definitions", namespace, name, &patch);
                patches.push((definition.meta.to_string(), words));
            }
        }
        Ok(patches)
    }
}

/// Differs even if a definition was changed and then restored. Another build may hash differently, which only repeats a
/// wait.
fn versions(scope: &Scope<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for Definition { meta, config, .. } in &scope.definitions {
        (&meta.namespace, &meta.name, &meta.resource_version, config).hash(&mut hasher);
    }
    hasher.finish()
}
