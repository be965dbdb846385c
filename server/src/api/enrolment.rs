//! The calls by which a node gets and renews its certificate (docs/develop/enrolment.md).

use std::sync::Arc;

use quorate_proto::limits::MAX_TOKEN_BYTES;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::storage::v1::enrol::Proof;
use quorate_proto::{storage::v1 as storage, v1};
use quorate_state::Done;
use quorate_state::access::{AccessRefusal, CertificateId, INVITATION_MS, Standing};
use quorate_state::types::NodeKey;
use quorate_tls::{Credential, Enrolled, Fingerprint};
use tonic::{Code, Status};

use super::access::validity;
use super::edge::{Call, Edge};
use super::route::{Answer, Handler, Route};
use super::status;
use crate::codec::{access, parse, view};
use crate::enrolment::authority::{RequestedKey, Signer};
use crate::enrolment::token::{self, TokenError};
use crate::runtime::Runtime;

impl Handler for v1::EnrolRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let signer = signer(edge)?;
        let (node, _identity) = access::node(&self.node)?;
        let proof = proof_of_token(edge, &node, &self.token)?;
        let signing = parse::required("signing", &self.signing)?;
        let answer = certify(edge, &signer, &node, signing, proof, call).await?;
        tracing::info!(%node, machine_id = signing.machine_id, "node enrolled");
        Ok(answer)
    }
}

impl Handler for v1::CheckCertificateRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (node, certificate, enrolled) = own_certificate(call)?;
        let now = edge.replica.cluster_time();
        let (header, left_ms) = edge.read(|state| match state.standing(&node, &certificate) {
            Standing::Current(grant) => state
                .check_not_retired(&node)
                .map(|()| grant.renew.0.saturating_sub(now.0).div_ceil(1_000_000)),
            Standing::Previous(_) | Standing::Unknown | Standing::Ended => Ok(0),
        });
        let left_ms = left_ms.map_err(|refusal| status::refusal(&refusal))?;
        // Its dates count after a loss of the state, and cluster time stands still without a leader.
        let [issued, expires] =
            [enrolled.issued, enrolled.expires].map(|at| at.unix().saturating_mul(1_000));
        let due = expires - expires.saturating_sub(issued) / 3;
        let left_ms = left_ms.min(due.saturating_sub(RT::wall_ms()));
        let has_new_signer = signer(edge).is_ok_and(|signer| signer.key != enrolled.authority);
        Ok(v1::CheckCertificateResponse {
            header,
            renew_in_ms: if has_new_signer { 0 } else { left_ms },
            expired: call.caller.is_some_and(|caller| edge.access.check_lifetime(caller).is_err()),
        })
    }
}

impl Handler for v1::RenewCertificateRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (node, certificate, enrolled) = own_certificate(call)?;
        let signing = parse::required("signing", &self.signing)?;
        check_machine(&node, signing, enrolled.machine)?;
        let proof = Proof::Renews(access::certificate_message(certificate));
        certify(edge, &*signer(edge)?, &node, signing, proof, call).await
    }
}

/// The authority for nodes, if this cluster can enrol them.
pub(super) fn signer<RT: Runtime>(edge: &Edge<RT>) -> Result<Arc<Signer>, Status> {
    let authority = edge
        .node_authority
        .as_ref()
        .ok_or_else(|| "it needs TLS, --node-ca-cert and --node-ca-key".to_owned());
    authority.and_then(|authority| authority.signer()).map_err(|why| {
        let message = format!(
            "replica {} cannot sign the certificates of nodes: {why}. `quoratectl certs node-authority` makes the files",
            edge.replica.identity.name
        );
        status::refused(Code::FailedPrecondition, Reason::InvalidArgument, &message)
    })
}

/// Verifies a service account token. For a join token, the state has the last word.
fn proof_of_token<RT: Runtime>(
    edge: &Edge<RT>,
    node: &NodeKey,
    token: &str,
) -> Result<Proof, Status> {
    let machine = &edge.replica.machine;
    let refused = |refusal: AccessRefusal| status::refusal(&refusal.into());
    let invalid =
        |error: TokenError| status::denied(&format!("node {node} cannot enrol: its token {error}"));
    if token::is_join_token(token) {
        token::check_join_token(token).map_err(invalid)?;
        // Cluster time alone would let a token outlive an outage.
        let made = machine.read(|state| Some(state.enrolment(node)?.invitation.as_ref()?.wall_ms));
        if made.is_none_or(|made| RT::wall_ms().saturating_sub(made) >= INVITATION_MS) {
            return Err(refused(AccessRefusal::Invitation(node.clone())));
        }
        return Ok(Proof::Invitation(token::hash(token)));
    }
    if token.len() > MAX_TOKEN_BYTES || token::key_id(token).is_err() {
        return Err(invalid(TokenError::Malformed));
    }
    let cluster = machine.read(|state| state.registrations().get(&node.cluster).cloned());
    let cluster =
        cluster.ok_or_else(|| refused(AccessRefusal::Unregistered(node.cluster.clone())))?;
    token::verify(token, &cluster.tokens, &node.name).map_err(invalid)?;
    Ok(Proof::ServiceAccount(cluster.tokens.uid.clone()))
}

/// Records the key, and signs it only after a majority has that record.
async fn certify<RT: Runtime>(
    edge: &Edge<RT>,
    signer: &Signer,
    node: &NodeKey,
    signing: &v1::SigningRequest,
    proof: Proof,
    call: Call<'_, RT>,
) -> Result<v1::NodeCertificate, Status> {
    let key = RequestedKey::parse(&signing.request)?;
    let machine = machine(&signing.machine_id, &signing.hardware_id);
    let command = storage::Enrol {
        node: Some(view::node(node)),
        machine_id: signing.machine_id.clone(),
        machine_hash: machine.to_string(),
        certificate: Some(storage::CertificateId {
            serial: RT::wall_ms(),
            key: key.fingerprint().to_string(),
        }),
        lifetime_ms: signer.lifetime.as_secs() * 1_000,
        proof: Some(proof),
    };
    let (request, now) = (access::enrol(&command)?, edge.replica.cluster_time());
    let checked = edge.replica.machine.read(|state| state.check_enrolment(&request, now));
    checked.map_err(|refusal| status::refusal(&refusal))?;
    let holder = Credential::from(access::node(&command.node)?.1);
    edge.access.check_revocation(&holder)?;
    let (header, done) = edge.write(Command::Enrol(command), call).await?;
    let Done::Enrolled { serial } = done else { return Err(status::unexpected(&done)) };
    let certificate = signer.sign(&holder.identity, &key, serial, machine);
    let certificate = certificate
        .map_err(|error| status::internal(&format!("cannot sign the certificate: {error}")))?;
    Ok(v1::NodeCertificate { header, certificate })
}

/// A certificate has only this hash, so a copy of the disk does not learn the hardware id from it.
fn machine(machine_id: &str, hardware_id: &str) -> Fingerprint {
    Fingerprint::of(format!("{machine_id}\0{hardware_id}").as_bytes())
}

/// Refuses another machine than that of the certificate. A machine may get its first id, but not lose one.
fn check_machine(
    node: &NodeKey,
    signing: &v1::SigningRequest,
    expected: Fingerprint,
) -> Result<(), Status> {
    let (id, hardware) = (signing.machine_id.as_str(), signing.hardware_id.as_str());
    if [machine(id, hardware), machine("", hardware), machine(id, "")].contains(&expected) {
        return Ok(());
    }
    let lacking = if hardware.is_empty() {
        ", unless the agent can no longer read its --hardware-id-file"
    } else {
        ""
    };
    Err(status::denied(&format!(
        "the certificate of node {node} was issued to a machine with another machine id or hardware id. This \
         disk is probably a copy{lacking}. A copy must enrol under its own name. If the ids have changed, enrol it again"
    )))
}

fn own_certificate<RT: Runtime>(
    call: Call<'_, RT>,
) -> Result<(NodeKey, CertificateId, Enrolled), Status> {
    let found = call.caller.and_then(|caller| validity::enrolled(caller).zip(caller.enrolled));
    let ((node, certificate), enrolled) = found.ok_or_else(|| {
        status::denied(
            &"the replicas renew only certificates that they have signed: enrol the node first",
        )
    })?;
    Ok((node, certificate, enrolled))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_may_get_its_first_id_but_not_lose_or_change_one() {
        for (was, is, passes) in [
            (["", "h"], ["m", "h"], true),
            (["m", ""], ["m", "h"], true),
            (["m", "h"], ["m", ""], false),
            (["m", "h"], ["", "h"], false),
            (["", "h"], ["m", "other"], false),
        ] {
            let [machine_id, hardware_id] = is.map(str::to_owned);
            let signing = v1::SigningRequest { machine_id, hardware_id, request: Vec::new() };
            let checked = check_machine(&NodeKey::default(), &signing, machine(was[0], was[1]));
            assert_eq!(checked.is_ok(), passes, "{was:?} to {is:?}");
        }
    }
}
