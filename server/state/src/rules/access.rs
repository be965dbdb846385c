//! Enrols nodes, revokes certificates, and registers Kubernetes clusters.

use std::sync::Arc;

use quorate_proto::limits::{MAX_CLUSTERS, MAX_REVOCATIONS};

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::access::{
    AccessCommand, AccessRefusal, CertificateId, Enrol, Enrolment, Grant, INVITATION_MS,
    Invitation, Proof, Registration, Revocation, Standing, TokenIssuer,
};
use crate::model::outcome::{Done, Outcome, Refusal};
use crate::model::record::Node;
use crate::model::types::{ClusterTime, NodeKey};
use crate::rules::apply::Apply;

/// Most earlier names that are remembered of a cluster: as many as in a node file.
const MAX_EARLIER_NAMES: usize = 8;

impl Apply<'_> {
    pub(crate) fn access(&mut self, command: &AccessCommand) -> Outcome {
        match command {
            AccessCommand::Enrol(request) => return self.enrol(request),
            AccessCommand::Invite { node, token_hash } => self.invite(node, token_hash)?,
            AccessCommand::Revoke { subject, note, serial } => {
                self.revoke(subject, note, *serial)?
            }
            AccessCommand::Unrevoke(subject) => {
                if !self.state.revocations().contains_key(subject) {
                    return Err(AccessRefusal::NotRevoked(subject.clone()).into());
                }
                self.write(Write::Revocation(subject.clone(), None));
            }
            AccessCommand::Register { name, tokens, may_rename } => {
                self.register(name, tokens, *may_rename)?
            }
            AccessCommand::Forget(name) => {
                if !self.state.registrations().contains_key(name) {
                    return Err(AccessRefusal::UnknownCluster(name.clone()).into());
                }
                self.write(Write::Registration(name.clone(), None));
            }
        }
        Ok(Done::AccessChanged)
    }

    fn enrol(&mut self, request: &Enrol) -> Outcome {
        let now = self.now();
        self.state.check_enrolment(request, now)?;
        let Enrol { node, certificate, lifetime_ms, proof, .. } = request;
        let mut known = self.state.enrolment(node).cloned().unwrap_or_default();
        let previous = match proof {
            Proof::Certificate(old) => Some(match self.state.standing(node, old) {
                Standing::Current(grant) | Standing::Previous(grant) => {
                    Grant { certificate: old.clone(), ..*grant }
                }
                // Its end is lost, so it gets what a punctual renewal leaves.
                Standing::Unknown | Standing::Ended => Grant {
                    certificate: old.clone(),
                    renew: now,
                    until: now.plus_ms(lifetime_ms / 3),
                },
            }),
            Proof::ServiceAccount(_) | Proof::Invitation(_) => None,
        };
        // Only a token takes its serial from the clock. If a renewal did, a replaced machine could
        // overtake its successor after a loss of the state, and keep that from reporting.
        let serial = match proof {
            _ if has_key(&known, certificate) => known.serial,
            Proof::Certificate(old) => old.serial.max(known.serial).saturating_add(1),
            _ => certificate.serial.max(known.serial.saturating_add(1)),
        };
        if let Some(invitation) = &mut known.invitation
            && !matches!(proof, Proof::Certificate(_))
        {
            invitation.used_by.clone_from(&request.machine_hash);
        }
        let current = Grant {
            certificate: CertificateId { serial, key: certificate.key.clone() },
            renew: now.plus_ms(lifetime_ms - lifetime_ms / 3),
            until: now.plus_ms(*lifetime_ms),
        };
        let enrolment = Enrolment {
            machine_id: request.machine_id.clone(),
            serial,
            current: Some(current),
            previous,
            retired: false,
            invitation: known.invitation,
        };
        self.write(Write::Enrolment(node.clone(), Some(Arc::new(enrolment))));
        // Operators must see every node that has a certificate, even if it never uses it.
        if self.state.node(node).is_none() {
            self.write(Write::Node(node.clone(), Some(Node::default())));
        }
        Ok(Done::Enrolled { serial })
    }

    fn invite(&mut self, node: &NodeKey, token_hash: &str) -> Result<(), AccessRefusal> {
        self.state.check_not_revoked(node)?;
        let invitation = Invitation {
            token_hash: token_hash.to_owned(),
            incarnation: self.state.cluster.incarnation.clone(),
            until: self.now().plus_ms(INVITATION_MS),
            wall_ms: self.at.wall_ms,
            used_by: String::new(),
        };
        self.change_enrolment(node, |known| {
            known.invitation = Some(invitation);
            // `node accept` needs a machine id. Without one, this is the operator's consent.
            known.retired &= !known.machine_id.is_empty();
        });
        Ok(())
    }

    fn revoke(&mut self, subject: &str, note: &str, serial: u64) -> Result<(), AccessRefusal> {
        let all = self.state.revocations();
        if all.len() >= MAX_REVOCATIONS && !all.contains_key(subject) {
            return Err(AccessRefusal::TooManyRevocations);
        }
        let revocation = Revocation {
            note: note.to_owned(),
            revision: self.at.revision,
            wall_ms: self.at.wall_ms,
        };
        self.write(Write::Revocation(subject.to_owned(), Some(Arc::new(revocation))));
        if let Some((cluster, name)) =
            subject.strip_prefix("node/").and_then(|node| node.split_once('/'))
        {
            let node = NodeKey { cluster: cluster.to_owned(), name: name.to_owned() };
            self.change_enrolment(&node, |known| {
                known.serial = known.serial.max(serial);
                (known.current, known.previous, known.invitation) = (None, None, None);
            });
        }
        Ok(())
    }

    fn register(
        &mut self,
        name: &str,
        tokens: &TokenIssuer,
        may_rename: bool,
    ) -> Result<(), AccessRefusal> {
        let all = self.state.registrations();
        let renamed = all.iter().find(|(_, one)| may_rename && one.tokens.uid == tokens.uid);
        let mut earlier_names = Vec::new();
        match (all.get(name), renamed) {
            (Some(known), _) if known.tokens.uid != tokens.uid => {
                return Err(AccessRefusal::NameTaken {
                    name: name.to_owned(),
                    uid: known.tokens.uid.clone(),
                });
            }
            (Some(known), _) => earlier_names.clone_from(&known.earlier_names),
            (None, Some((old, known))) => {
                let names = std::iter::once(old).chain(&known.earlier_names);
                earlier_names
                    .extend(names.filter(|one| *one != name).take(MAX_EARLIER_NAMES).cloned());
                self.write(Write::Registration(old.clone(), None));
            }
            (None, None) if all.len() >= MAX_CLUSTERS => {
                return Err(AccessRefusal::TooManyClusters);
            }
            (None, None) => {}
        }
        let registration =
            Registration { tokens: tokens.clone(), earlier_names, wall_ms: self.at.wall_ms };
        self.write(Write::Registration(name.to_owned(), Some(Arc::new(registration))));
        Ok(())
    }

    pub(crate) fn change_enrolment(&mut self, node: &NodeKey, change: impl FnOnce(&mut Enrolment)) {
        let mut known = self.state.enrolment(node).cloned().unwrap_or_default();
        change(&mut known);
        self.write(Write::Enrolment(node.clone(), Some(Arc::new(known))));
    }
}

impl State {
    /// Whether the node would get its certificate at that time. The leader asks before it proposes,
    /// so that callers without a proof cannot fill the log.
    ///
    /// # Errors
    /// What `apply` would answer. A caller learns about the node only after it has proved itself.
    pub fn check_enrolment(&self, request: &Enrol, now: ClusterTime) -> Result<(), Refusal> {
        let (node, never) = (&request.node, Enrolment::default());
        let known = self.enrolment(node).unwrap_or(&never);
        let is_repeated = has_key(known, &request.certificate);
        let invitation = known.invitation.as_ref().filter(|one| {
            let is_open =
                one.used_by.is_empty() || (is_repeated && one.used_by == request.machine_hash);
            is_open && now < one.until && one.incarnation == self.cluster.incarnation
        });
        let refusal = match &request.proof {
            Proof::ServiceAccount(uid) => {
                let registered = self.registrations().get(&node.cluster);
                registered
                    .is_none_or(|one| one.tokens.uid != *uid)
                    .then(|| AccessRefusal::Unregistered(node.cluster.clone()))
            }
            Proof::Invitation(hash) => invitation
                .is_none_or(|one| one.token_hash != *hash)
                .then(|| AccessRefusal::Invitation(node.clone())),
            Proof::Certificate(old) if old.key == request.certificate.key => {
                Some(AccessRefusal::SameKey)
            }
            Proof::Certificate(old) => match self.standing(node, old) {
                Standing::Current(_) | Standing::Unknown => None,
                Standing::Previous(_) if is_repeated => None,
                Standing::Previous(_) | Standing::Ended => {
                    Some(AccessRefusal::Replaced(node.clone()))
                }
            },
        };
        refusal.map_or(Ok(()), Err)?;
        self.check_not_revoked(node)?;
        self.check_machine(node, &request.machine_id)?;
        if known.machine_id == request.machine_id {
            self.check_not_retired(node)?;
        }
        Ok(())
    }

    /// Refuses a node whose enrolled machine was retired.
    ///
    /// # Errors
    /// The refusal, which says how to accept the machine again.
    pub fn check_not_retired(&self, node: &NodeKey) -> Result<(), Refusal> {
        match self.enrolment(node).filter(|known| known.retired) {
            None => Ok(()),
            Some(known) if known.machine_id.is_empty() => {
                Err(AccessRefusal::Retired(node.clone()).into())
            }
            Some(known) => {
                Err(Refusal::Retired { node: node.clone(), machine_id: known.machine_id.clone() })
            }
        }
    }

    fn check_not_revoked(&self, node: &NodeKey) -> Result<(), AccessRefusal> {
        let subjects = [format!("node/{node}"), format!("cluster/{}", node.cluster)];
        let revoked = subjects.into_iter().find(|subject| self.revocations().contains_key(subject));
        revoked.map_or(Ok(()), |subject| Err(AccessRefusal::Revoked(subject)))
    }

    /// What is known about a certificate of a node.
    pub fn standing(&self, node: &NodeKey, certificate: &CertificateId) -> Standing<'_> {
        let Some(known) = self.enrolment(node) else { return Standing::Unknown };
        let is_it = |grant: &Grant| grant.certificate.key == certificate.key;
        match (&known.current, &known.previous) {
            (Some(grant), _) if is_it(grant) => Standing::Current(grant),
            (_, Some(grant)) if is_it(grant) => Standing::Previous(grant),
            _ if certificate.serial > known.serial => Standing::Unknown,
            _ => Standing::Ended,
        }
    }

    /// Whether a Kubernetes cluster had this name before, and no other has it now.
    pub fn was_named(&self, cluster: &str, earlier: &str) -> bool {
        let all = self.registrations();
        !all.contains_key(earlier)
            && all
                .get(cluster)
                .is_some_and(|one| one.earlier_names.iter().any(|name| name == earlier))
    }
}

/// Whether the node's newest certificate is for this key.
fn has_key(known: &Enrolment, certificate: &CertificateId) -> bool {
    known.current.as_ref().is_some_and(|current| current.certificate.key == certificate.key)
}
