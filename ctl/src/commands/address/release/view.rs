//! The holder of an address that an operator releases.

use quorate_ctl_core::time;
use quorate_ctl_core::view::findings::holder_name;
use quorate_ctl_core::view::parts::{Allocation, ResourceClaim, Revision};
use quorate_proto::identity::{Identity, Origin};
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{escape, wrap};
use serde::Serialize;

use super::opinion::Opinion;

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
        let (owner, container) =
            (ResourceClaim::without_mark(owner), self.view().attachment.container_id);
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

    /// What is left to do after the release of a claim without a pod, whose end no agent can see.
    pub(crate) fn step_on_node(&self) -> Option<String> {
        let Allocation { attachment, claim, .. } = self.view();
        let has_pod = self.allocation.pod.as_ref().is_some_and(|pod| !pod.uid.is_empty());
        (claim.is_some() && !has_pod).then(|| {
            format!(
                "node {} still reports this claim, and a recovery would bring it back. Once it is six minutes old, run \
                 there: quorate-agent reconcile --gone {}",
                attachment.node, attachment.container_id
            )
        })
    }

    /// Whether both are launcher pods of one virtual machine.
    pub(crate) fn is_of_same_vm(&self, other: &Holder) -> bool {
        self.vm().is_some() && self.vm() == other.vm()
    }

    /// Cluster, namespace and name of a launcher pod's virtual machine.
    fn vm(&self) -> Option<(&str, &str, &str)> {
        let node = self.allocation.attachment.as_ref()?.node.as_ref()?;
        let pod = self.allocation.pod.as_ref().filter(|pod| !pod.namespace.is_empty())?;
        let Identity { name, origin } = Identity::of(&pod.name, pod.identity.as_deref());
        (origin == Origin::VirtualMachine).then_some((&node.cluster, &pod.namespace, name))
    }

    /// What the operator reads before the release.
    pub(crate) fn details(&self, opinion: &Opinion) -> String {
        let Allocation { attachment, addresses, kept, claim, .. } = self.view();
        let addresses: Vec<_> = addresses.into_iter().map(|one| one.cidr).collect();
        let mut lines = vec![
            ("Holder     ", self.summary()),
            ("Node       ", attachment.node.to_string()),
            ("Interface  ", format!("{} of network {}", attachment.ifname, attachment.network)),
            ("Addresses  ", addresses.join(", ")),
        ];
        lines.extend(
            kept.iter().map(|one| ("Keeps      ", format!("{} {}", one.cidr, one.purpose()))),
        );
        lines.extend(claim.map(|claim| ("Claim      ", claim.label().to_owned())));
        lines.push(("Since      ", time::local(self.allocation.made_wall_ms)));
        lines.push(("Agent      ", opinion.text.clone()));
        Vec::from_iter(lines.iter().map(|(name, value)| wrap(name, value, 80))).join("\n")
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
        let kept = self.holder.kept.iter().filter_map(|one| one.cidr.split('/').next());
        let kept = kept.map(|address| format!("{address} (kept)"));
        escape(&format!(
            "released {} of {}",
            Vec::from_iter(self.released.iter().cloned().chain(kept)).join(", "),
            holder_name(&self.holder.pod, &self.holder.attachment)
        ))
    }
}
