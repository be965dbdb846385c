//! The holder of an address that an operator releases.

use quorate_proto::v1;
use quorate_shim::reclaim::Keep;
use serde::Serialize;

use super::leaks::{OUTDATED_MS, because, findings_of, holder_name};
use super::parts::{Allocation, Revision};
use crate::output::{Style, View};
use crate::text::{escape, roughly, wrap};
use crate::time;

/// What the agent of its node knows of an allocation.
#[derive(Debug)]
pub(crate) struct Opinion {
    text: String,
    /// A recent check has found a sign of life.
    pub(crate) may_be_in_use: bool,
}

impl Opinion {
    pub(crate) fn of(agent: Option<&v1::AgentInfo>, allocation: &v1::Allocation) -> Opinion {
        let unknown = |why| Opinion {
            text: format!("{why}, so the container may be running"),
            may_be_in_use: false,
        };
        let Some(agent) = agent.filter(|agent| agent.status.is_some()) else {
            return unknown("is silent");
        };
        let order = |revision: Option<v1::Revision>| revision.map(|at| (at.index, at.position));
        let checked = findings_of(agent).and_then(|(findings, age_ms)| {
            let found =
                findings.attachments.iter().find(|one| one.attachment == allocation.attachment);
            let is_covered =
                findings.omitted == 0 && order(allocation.revision) <= order(findings.revision);
            let listed = is_covered.then_some((false, Keep::Known.name()));
            Some((found.map(|one| (one.release, one.reason.as_str())).or(listed)?, age_ms))
        });
        let Some(((release, reason), age_ms)) = checked else {
            return unknown("has not reported on it");
        };
        let lives = [Keep::Known, Keep::NetnsAlive, Keep::InUse].map(Keep::name).contains(&reason);
        let verdict = if release { "would release it" } else { "keeps it" };
        Opinion {
            text: format!("{verdict} ({reason}, {} ago): {}", roughly(age_ms), because(reason)),
            may_be_in_use: lives && age_ms < OUTDATED_MS,
        }
    }
}

/// An allocation that has the address.
#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) space: String,
    pub(crate) allocation: v1::Allocation,
}

impl Holder {
    fn view(&self) -> Allocation {
        self.allocation.clone().into()
    }

    pub(crate) fn name(&self) -> String {
        let view = self.view();
        holder_name(&view.pod, &view.attachment)
    }

    /// Whether `--owner` means this holder.
    pub(crate) fn is(&self, owner: &str) -> bool {
        let container = self.view().attachment.container_id;
        owner == self.name()
            || owner == container
            || (owner.len() >= 12 && container.starts_with(owner))
    }

    /// Enough to tell it from other holders.
    pub(crate) fn summary(&self) -> String {
        format!(
            "{} (container {}, space {})",
            self.name(),
            self.view().attachment.short_container(),
            self.space
        )
    }

    /// What the operator reads before the release.
    pub(crate) fn details(&self, opinion: &Opinion) -> String {
        let Allocation { attachment, addresses, .. } = self.view();
        let addresses: Vec<_> = addresses.into_iter().map(|one| one.cidr).collect();
        let lines = [
            ("Holder     ", self.summary()),
            ("Node       ", attachment.node.to_string()),
            ("Interface  ", format!("{} of network {}", attachment.ifname, attachment.network)),
            ("Addresses  ", addresses.join(", ")),
            ("Since      ", time::local(self.allocation.made_wall_ms)),
            ("Agent      ", opinion.text.clone()),
        ];
        lines.map(|(name, value)| wrap(name, &value, 80)).join("\n")
    }
}

/// The addresses that an operator has released.
#[derive(Debug, Serialize)]
pub(crate) struct Released {
    released: Vec<String>,
    holder: Allocation,
    revision: Option<Revision>,
}

impl Released {
    pub(crate) fn new(holder: &Holder, answer: v1::ReleaseAddressResponse) -> Released {
        let revision = answer.header.and_then(|header| header.revision).map(Revision::from);
        Released { released: answer.released, holder: holder.view(), revision }
    }
}

impl View for Released {
    fn table(&self, _style: Style) -> String {
        escape(&format!(
            "released {} of {}",
            self.released.join(", "),
            holder_name(&self.holder.pod, &self.holder.attachment)
        ))
    }
}
