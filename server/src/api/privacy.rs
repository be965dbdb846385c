//! What a node does not learn about others: their names, their containers, and the notes of operators.

use quorate_proto::v1;
use quorate_state::{Refusal, Shortage};
use quorate_tls::{Credential, Identity};

/// The caller whose answers are limited. A certificate that names no cluster, such as the one that all nodes
/// share, gets whole answers.
#[derive(Clone, Copy)]
pub(super) struct Privacy<'a>(Option<&'a Identity>);

impl<'a> Privacy<'a> {
    pub(super) fn of(caller: Option<&'a Credential>) -> Privacy<'a> {
        Privacy(caller.map(|caller| &caller.identity).filter(|caller| caller.cluster().is_some()))
    }

    pub(super) fn shows(self, cluster: &str, node: &str) -> bool {
        self.0.is_none_or(|caller| caller.is_node(cluster, node))
    }

    pub(super) fn refusal(self, mut refusal: Refusal) -> Refusal {
        if self.0.is_some()
            && let Refusal::AddressTaken { address, holder }
            | Refusal::ReservedInUse { address, holder }
            | Refusal::GatewayInUse { address, holder } = &mut refusal
            && !matches!(Vec::from_iter(holder.splitn(3, '/'))[..], [cluster, node, _] if self.shows(cluster, node))
        {
            *holder = format!("another owner (`quoratectl address show {address}`)");
        }
        refusal
    }

    pub(super) fn shortage(self, mut shortage: Shortage) -> Shortage {
        match &mut shortage {
            Shortage::Reserved { note, .. } if self.0.is_some() => note.clear(),
            Shortage::Node { otherwise, .. } => **otherwise = self.shortage((**otherwise).clone()),
            _ => {}
        }
        shortage
    }

    pub(super) fn difference(self, mut difference: v1::Difference) -> v1::Difference {
        if let Some(holder) = &mut difference.holder
            && !holder.node.iter().any(|node| self.shows(&node.cluster, &node.name))
        {
            *holder = v1::Attachment::default();
        }
        difference
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_named_only_to_itself_and_to_certificates_without_a_cluster() {
        let taken = Refusal::AddressTaken {
            address: [10, 0, 0, 1].into(),
            holder: "east/a/blue/web/eth0".into(),
        };
        let node = Some(v1::Node { cluster: "east".into(), name: "a".into() });
        let holder = Some(v1::Attachment { node, ..Default::default() });
        let difference = v1::Difference { holder, ..Default::default() };
        for (name, shown) in [("east/a", true), ("east/b", false), ("west/a", false), ("b", true)] {
            let caller = Credential::from(Identity::new(quorate_tls::Role::Node, name).unwrap());
            let privacy = Privacy::of(Some(&caller));
            assert_eq!(privacy.shows("east", "a"), shown, "{name}");
            assert_eq!(privacy.refusal(taken.clone()) == taken, shown, "{name}");
            assert_eq!(privacy.difference(difference.clone()) == difference, shown, "{name}");
        }
    }
}
