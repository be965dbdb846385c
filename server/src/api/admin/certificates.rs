//! Invitations, revocations, and the Kubernetes clusters whose nodes may enrol.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::storage::v1::{Invite, RegisterCluster, Revoke};
use quorate_proto::v1;
use quorate_state::State;
use quorate_state::access::INVITATION_MS;
use quorate_tls::{Role, UNCONFIRMED};

use super::shared_certificate;
use crate::api::access::unconfirmed;
use crate::api::edge::{Call, Edge};
use crate::api::enrolment::signer;
use crate::api::route::{Answer, Handler, Route};
use crate::codec::{Malformed, access};
use crate::enrolment::token;
use crate::runtime::Runtime;

impl Handler for v1::InviteNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        // The operator should learn this now, and not from the log of the node.
        signer(edge)?;
        let (token, expires_wall_ms) = (token::new_join_token(), RT::wall_ms() + INVITATION_MS);
        let invite = Invite { node: self.node, token_hash: token::hash(&token) };
        let (header, _invited) = edge.write(Command::Invite(invite), call).await?;
        Ok(v1::InviteNodeResponse { header, token, expires_wall_ms })
    }
}

impl Handler for v1::RevokeRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            call.word(&self.subject).flag("undo", self.undo).field("note", &self.note)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let is_wait =
            self.subject == UNCONFIRMED && edge.replica.machine.read(State::has_version_5);
        if is_wait && !self.undo {
            edge.linearize(call).await?;
            unconfirmed::begin(edge, call).await?;
            return Ok(v1::RevokeResponse { header: edge.present_header() });
        }
        if !is_wait {
            check_subject(&self, edge, call)?;
        }
        let revoke = Revoke { request: Some(self), serial: RT::wall_ms() };
        let (header, _revoked) = edge.write(Command::Revoke(revoke), call).await?;
        Ok(v1::RevokeResponse { header })
    }
}

fn check_subject<RT: Runtime>(
    request: &v1::RevokeRequest,
    edge: &Edge<RT>,
    call: Call<'_, RT>,
) -> Result<(), Malformed> {
    let subject = access::subject(&request.subject)?;
    let refuse = |problem| Err(Malformed::new("subject", &request.subject, problem));
    if !request.undo
        && call.caller.is_some_and(|caller| caller.subjects().any(|own| own == subject))
    {
        return refuse(
            "is the certificate of this call, and you would lock yourself out: use another admin certificate",
        );
    }
    if request.undo
        && subject.to_string() == shared_certificate::SHARED
        && shared_certificate::has_ended(edge)
    {
        return refuse(
            "has ended because all nodes have enrolled, and would end again. Enrol the node that still uses it, or give the \
             replicas --end-shared-certificate-s 0 (in the chart: enrolment.sharedCertificate=always)",
        );
    }
    if request.undo && edge.access.refused().contains(&subject.to_string()) {
        return refuse("is in the replicas' setting --refuse: remove it there first");
    }
    Ok(())
}

impl Handler for v1::ListRevocationsRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let (header, revocations) = edge.read(|state| {
            state
                .revocations()
                .iter()
                .map(|(subject, one)| access::revocation_message(subject, one))
                .collect()
        });
        Ok(v1::ListRevocationsResponse { header, revocations, refused: edge.access.refused() })
    }
}

impl Handler for v1::RegisterClusterRequest {
    fn route(&self) -> Route {
        let v1::KubernetesCluster { name, uid, issuer, account, .. } =
            self.cluster.clone().unwrap_or_default();
        Route::change(|call| {
            call.word(&name).field("uid", &uid).field("issuer", &issuer).field("account", &account)
        })
    }

    fn changes_nothing<RT: Runtime>(&self, edge: &Edge<RT>) -> bool {
        let Ok((name, tokens)) = access::cluster(&self.cluster) else { return false };
        edge.replica.machine.read(|state| {
            state.registrations().get(&name).is_some_and(|known| known.tokens == tokens)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (_name, tokens) = access::cluster(&self.cluster)?;
        if token::keys(&tokens.keys).is_empty() {
            let problem =
                "has no usable key: it must be a JSON Web Key Set with RSA, P-256 or P-384 keys";
            return Err(Malformed::new("cluster.keys", "", problem).into());
        }
        if self.changes_nothing(edge) {
            return Ok(v1::RegisterClusterResponse {
                header: edge.present_header(),
                changed: false,
            });
        }
        // A cluster's own jobs could claim the uid of another cluster, and so act for its nodes.
        let may_rename = call.caller.is_none_or(|caller| caller.identity.role() == Role::Admin);
        let register = RegisterCluster { cluster: self.cluster, may_rename };
        let (header, _registered) = edge.write(Command::RegisterCluster(register), call).await?;
        Ok(v1::RegisterClusterResponse { header, changed: true })
    }
}

impl Handler for v1::ForgetClusterRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.name))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (header, _forgotten) = edge.write(Command::ForgetCluster(self.name), call).await?;
        Ok(v1::ForgetClusterResponse { header })
    }
}

impl Handler for v1::ListClustersRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let (header, clusters) = edge.read(|state| {
            state
                .registrations()
                .iter()
                .map(|(name, one)| access::registration_message(name, one))
                .collect()
        });
        Ok(v1::ListClustersResponse { header, clusters })
    }
}
