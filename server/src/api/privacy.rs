//! What a node does not learn about others: their names, their containers, and the notes of operators.

use quorate_proto::v1;
use quorate_state::types::NodeKey;
use quorate_state::{Refusal, Shortage};
use quorate_tls::{Credential, Identity};

/// The caller whose answers are limited. Certificates that name no cluster get whole answers, as
/// programs of earlier releases expect.
#[derive(Clone, Copy)]
pub(super) struct Privacy<'a>(Option<&'a Identity>);

impl<'a> Privacy<'a> {
    pub(super) fn of(caller: Option<&'a Credential>) -> Privacy<'a> {
        Privacy(caller.map(|caller| &caller.identity).filter(|caller| caller.cluster().is_some()))
    }

    pub(super) fn shows(self, node: &NodeKey) -> bool {
        self.0.is_none_or(|caller| caller.is_node(&node.cluster, &node.name))
    }

    pub(super) fn refusal(self, mut refusal: Refusal) -> Refusal {
        if let Some(caller) = self.0
            && let Refusal::AddressTaken { address, holder }
            | Refusal::GatewayInUse { address, holder } = &mut refusal
            && !holder.starts_with(&format!("{}/", caller.name()))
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
        if let Some((caller, holder)) = self.0.zip(difference.holder.as_mut())
            && !holder.node.iter().any(|node| caller.is_node(&node.cluster, &node.name))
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
    fn only_a_certificate_without_a_cluster_is_told_about_silent_nodes_of_others() {
        let silent = NodeKey { cluster: "east".into(), name: "a".into() };
        for (name, shown) in [("east/a", true), ("east/b", false), ("west/a", false), ("b", true)] {
            let caller = Credential::from(Identity::new(quorate_tls::Role::Node, name).unwrap());
            assert_eq!(Privacy::of(Some(&caller)).shows(&silent), shown, "{name}");
        }
    }
}
