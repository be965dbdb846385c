//! The last check, before a move is called done.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_proto::v1;

use super::Takeover;
use crate::command::{handovers, import, leaks, print_note};
use crate::error::{Error, Result};
use crate::handover::HandoverError;
use crate::handover::claims::Claims;
use crate::handover::owners::{Holding, Owners, Sightings};
use crate::handover::scope::{Scope, SharedRange};
use crate::view::takeover::some_of;

/// What is known about the copy of the addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Copied {
    /// The steps have just ended.
    Yes,
    /// The definitions were found switched. Somebody may have changed only `type`.
    Unknown,
}

/// What one reading shows.
#[derive(Default)]
struct Faults {
    duplicates: BTreeSet<String>,
    /// Pods that the new plugin does not know, each with its address.
    not_copied: BTreeSet<String>,
}

impl Takeover<'_> {
    /// Fails if two running pods have one address, or if the new plugin does not know the owner of one.
    pub(super) async fn verify(&self, copied: Copied) -> Result<()> {
        let first = self.faults(copied).await?;
        if first.duplicates.is_empty() && first.not_copied.is_empty() {
            return Ok(());
        }
        // Kubernetes and Quorate are not read at one moment, so a pod that ends meanwhile looks like a fault.
        let second = self.faults(copied).await?;
        let not_copied = first.not_copied.intersection(&second.not_copied).next().map(|what| {
            let error = if self.arguments.back {
                HandoverError::NotExported
            } else {
                HandoverError::NotImported
            };
            error(self.network.to_owned(), what.clone())
        });
        if first.duplicates.is_disjoint(&second.duplicates) {
            return not_copied.map_or(Ok(()), |error| Err(error.into()));
        }
        if let Some(error) = not_copied {
            print_note(&format!("warning: {error}"));
        }
        let duplicates = some_of(first.duplicates.intersection(&second.duplicates));
        Err(HandoverError::Duplicates(duplicates).into())
    }

    async fn sightings(&self) -> Result<Sightings> {
        let agents = leaks::agents(self.session, None).await?;
        let request =
            v1::ListAgentsRequest { page_size: 1, duplicates: true, ..Default::default() };
        let answer = self.session.client.list_agents(request, self.session.budget()).await;
        let duplicates = answer.map_err(Error::call("duplicates were not listed"))?.duplicates;
        Ok(Sightings { agents, duplicates })
    }

    async fn faults(&self, copied: Copied) -> Result<Faults> {
        let inventory = self.read(&import::KINDS)?;
        let scope = Scope::of(&inventory, self.network)?;
        let (claims, seen) = (Claims::of(&scope), self.sightings().await?);
        let mut faults = Faults::default();
        for range in &scope.ranges {
            let holdings = handovers::holdings(self.session, range, &self.cluster).await?;
            let owners = Owners::new(&scope, range, &claims.owned, &holdings);
            faults.duplicates.extend(owners.duplicates(&seen));
            if copied == Copied::Yes {
                continue;
            }
            if self.arguments.back {
                faults.not_copied.extend(not_exported(&scope, range, &holdings));
                continue;
            }
            // The DEL of a terminating pod removes its entry before the pod disappears.
            let recorded = entries(&scope, range);
            let unknown = owners.unknown().filter(|(address, pod)| {
                !pod.terminating || recorded.contains(&(*address, pod.meta.to_string()))
            });
            faults.not_copied.extend(unknown.map(|(ip, pod)| format!("{} has {ip}", pod.meta)));
        }
        Ok(faults)
    }
}

/// The address and pod of each entry of whereabouts.
fn entries(scope: &Scope<'_>, range: &SharedRange) -> BTreeSet<(IpAddr, String)> {
    let entries = scope.pools(range).flat_map(|pool| &pool.entries);
    entries.map(|entry| (entry.address, entry.pod.clone())).collect()
}

/// An entry for another pod does not help: the reconciler deletes it when that pod is gone.
fn not_exported(scope: &Scope<'_>, range: &SharedRange, holdings: &[Holding]) -> Vec<String> {
    let entries = entries(scope, range);
    let is_recorded = |one: &Holding| {
        let from = entries.range((one.address, String::new())..);
        from.take_while(|(address, _)| *address == one.address)
            .any(|(_, pod)| pod.is_empty() || one.is_of(scope, pod))
    };
    let missing =
        holdings.iter().filter(|one| !one.imported && one.stays(scope) && !is_recorded(one));
    missing.map(|one| format!("{} has {}", one.pod, one.address)).collect()
}
