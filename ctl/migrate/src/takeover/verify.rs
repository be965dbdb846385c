//! The last check, before a move is called done.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query;
use quorate_text::words::some_of;
use tokio::time::{Instant, sleep};

use super::Takeover;
use crate::handover::HandoverError;
use crate::handover::imports::Imports;
use crate::handover::owners::{Holding, Owners, Sightings};
use crate::handover::scope::{Scope, SharedRange};
use crate::{calls, import};

/// Longest wait for an agent. It checks its node, and sends its status, once a minute each.
const PATIENCE: Duration = Duration::from_secs(150);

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
    /// Each with its pods.
    duplicates: BTreeMap<IpAddr, String>,
    /// The cluster lists these as duplicates, but an owner may have stopped since its agent's last check.
    awaited: BTreeSet<IpAddr>,
    /// Pods that the new plugin does not know, each with its address.
    not_copied: BTreeSet<String>,
}

impl Takeover<'_> {
    /// Fails if two running pods have one address, or if the new plugin does not know the owner of one.
    pub(super) async fn verify(&self, copied: Copied) -> Result<()> {
        let first = self.faults(copied, Duration::ZERO).await?;
        if first.duplicates.is_empty() && first.awaited.is_empty() && first.not_copied.is_empty() {
            return Ok(());
        }
        // Kubernetes and Quorate are not read at one moment, so a pod that ends meanwhile looks like a fault.
        let read = async |waited| self.faults(copied, waited).await;
        let second = once_checked(read, &first.awaited, PATIENCE).await?;
        let not_copied = first.not_copied.intersection(&second.not_copied).next().map(|what| {
            let error = if self.arguments.back {
                HandoverError::NotExported
            } else {
                HandoverError::NotImported
            };
            error(self.network.to_owned(), what.clone())
        });
        let lasts = |(address, pods): &(&IpAddr, &String)| {
            first.awaited.contains(address) || first.duplicates.get(address) == Some(pods)
        };
        let duplicates: Vec<_> =
            second.duplicates.iter().filter(lasts).map(|(_, pods)| pods).collect();
        if duplicates.is_empty() {
            return not_copied.map_or(Ok(()), |error| Err(error.into()));
        }
        if let Some(error) = not_copied {
            print_note(&format!("warning: {error}"));
        }
        Err(HandoverError::Duplicates(some_of(duplicates)).into())
    }

    async fn sightings(&self, waited: Duration) -> Result<Sightings> {
        let agents = query::agents(self.session, None).await?;
        let duplicates = query::duplicates(self.session).await?.listed;
        let waited_ms = waited.as_millis().try_into().unwrap_or(u64::MAX);
        Ok(Sightings { agents, duplicates, waited_ms })
    }

    async fn faults(&self, copied: Copied, waited: Duration) -> Result<Faults> {
        let inventory = self.read(&import::KINDS)?;
        let scope = Scope::of(&inventory, self.network)?;
        let (imports, seen) = (Imports::of(&scope), self.sightings(waited).await?);
        let mut faults = Faults::default();
        for range in &scope.ranges {
            let holdings = calls::holdings(self.session, range, &self.cluster).await?;
            let owners = Owners::new(&scope, range, &imports.owned, &holdings);
            let duplicates = owners.duplicates(&seen);
            faults
                .awaited
                .extend(owners.awaited(&seen).filter(|one| !duplicates.contains_key(one)));
            faults.duplicates.extend(duplicates);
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

/// A reading after the agents have checked the owners of these addresses.
async fn once_checked(
    read: impl AsyncFn(Duration) -> Result<Faults>,
    awaited: &BTreeSet<IpAddr>,
    patience: Duration,
) -> Result<Faults> {
    let (start, mut has_waited) = (Instant::now(), false);
    loop {
        let waited = start.elapsed();
        let faults = read(waited).await?;
        let mut open = awaited.intersection(&faults.awaited).peekable();
        if open.peek().is_none() {
            return Ok(faults);
        }
        let open = some_of(open);
        if waited > patience {
            return Err(HandoverError::MayBeDuplicates(open).into());
        }
        if !std::mem::replace(&mut has_waited, true) {
            print_note(&format!(
                "Waiting for agents to check whether several pods run with {open}"
            ));
        }
        sleep((waited / 4).clamp(Duration::from_millis(200), Duration::from_secs(5))).await;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_wait_for_an_agent_has_an_end_and_then_names_the_address() {
        let awaited = BTreeSet::from([IpAddr::from([10, 5, 0, 3])]);
        let wait = async |patience| {
            // The agent has checked by the third reading.
            let readings = std::cell::Cell::new(0);
            let read = async |_waited| {
                let is_open = readings.replace(readings.get() + 1) < 2;
                let awaited = awaited.iter().filter(|_| is_open).copied().collect();
                Ok(Faults { awaited, ..Faults::default() })
            };
            once_checked(read, &awaited, patience)
                .await
                .map(drop)
                .map_err(|error| error.to_string())
        };
        assert_eq!(wait(PATIENCE).await, Ok(()));
        assert!(wait(Duration::ZERO).await.unwrap_err().contains("may run with 10.5.0.3"));
    }
}
