//! What TLS and the authority for nodes do for agents that enrol. The real state decides; every token is valid.
//!
//! The agents make real keys, which no seed determines. So the state gets only the number of each key.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use quorate_proto::reason::{DOMAIN, Reason};
use quorate_proto::storage::v1::{self as storage, command::Command, enrol::Proof};
use quorate_proto::v1;
use quorate_server::api::access::scope::{Scope, Scoped};
use quorate_server::api::status;
use quorate_state::access::{CertificateId, Standing};
use quorate_state::types::NodeKey;
use quorate_state::{Done, State};
use quorate_tls::{Client, Enrolled, Fingerprint, Moment};
use rcgen::{
    CertificateParams, CertificateSigningRequestParams, CertifiedIssuer, KeyPair, PublicKeyData,
    SanType,
};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::Cluster;
use super::enrolment::{node, registration};
use crate::runtime::world;

/// Longer than any run, so only the loss of the state makes an agent renew.
const LIFETIME_MS: u64 = 86_400_000;

static ISSUER: LazyLock<CertifiedIssuer<'static, KeyPair>> = LazyLock::new(|| {
    let issuer = KeyPair::generate()
        .and_then(|key| CertifiedIssuer::self_signed(CertificateParams::default(), key));
    issuer.unwrap_or_else(|error| panic!("cannot make the authority for nodes: {error}"))
});

/// The certificate of the authority, in PEM.
pub(crate) fn certificate() -> String {
    ISSUER.pem()
}

/// The keys of a run.
#[derive(Default)]
pub(super) struct Keys {
    numbers: BTreeMap<Vec<u8>, usize>,
    /// The number of the key in each certificate, by its serial number and its machine.
    signed: BTreeMap<(u64, Fingerprint), usize>,
}

impl Cluster {
    /// Refuses a call with a certificate that is for another node, or was replaced.
    pub(crate) fn admit(&self, tls: Option<&Client>, request: &impl Scoped) -> Result<(), Status> {
        let Some((own, certificate)) = self.holder(tls) else { return Ok(()) };
        if request
            .scopes()
            .any(|scope| matches!(scope, Scope::Node(Some(node)) if node.name != own.name))
        {
            return Err(denied("for another node"));
        }
        if self
            .read_leader(|state| matches!(state.standing(&own, &certificate), Standing::Ended))
            .unwrap_or(false)
        {
            return Err(denied("replaced"));
        }
        Ok(())
    }

    /// `CheckCertificate`.
    pub(crate) fn check_certificate(
        &self,
        tls: Option<&Client>,
    ) -> Result<v1::CheckCertificateResponse, Status> {
        let (own, certificate) = self.holder(tls).ok_or_else(|| denied("missing"))?;
        let left_ms = self.read_leader(|state| match state.standing(&own, &certificate) {
            Standing::Current(_) => state.check_not_retired(&own).map(|()| LIFETIME_MS),
            Standing::Previous(_) | Standing::Unknown | Standing::Ended => Ok(0),
        });
        let renew_in_ms = left_ms?.map_err(|refusal| status::refusal(&refusal))?;
        Ok(v1::CheckCertificateResponse { header: None, renew_in_ms, expired: false })
    }

    /// `RenewCertificate` for a client with a certificate, and otherwise `Enrol`.
    pub(crate) async fn certify(
        &self,
        tls: Option<&Client>,
        signing: v1::SigningRequest,
    ) -> Result<v1::NodeCertificate, Status> {
        let invalid = |error: rcgen::Error| Status::invalid_argument(error.to_string());
        let identity = tls.ok_or_else(|| denied("missing"))?.identity();
        let (cluster, name) = identity.node().unwrap_or_default();
        let machine =
            Fingerprint::of(format!("{} {}", signing.machine_id, signing.hardware_id).as_bytes());
        if tls.and_then(Client::enrolled).is_some_and(|old| old.machine != machine) {
            return Err(denied("for another machine"));
        }
        let proof = match self.holder(tls) {
            Some((_, CertificateId { serial, key })) => {
                Proof::Renews(storage::CertificateId { serial, key })
            }
            None => {
                self.propose(registration(cluster)).await;
                Proof::ServiceAccount(cluster.to_owned())
            }
        };
        let mut request =
            CertificateSigningRequestParams::from_der(&signing.request.into()).map_err(invalid)?;
        let key = {
            let numbers = &mut self.0.keys.lock().numbers;
            let next = numbers.len();
            *numbers.entry(request.public_key.der_bytes().to_vec()).or_insert(next)
        };
        let enrol = storage::Enrol {
            node: Some(node(cluster, name)),
            machine_id: signing.machine_id,
            machine_hash: machine.to_string(),
            certificate: Some(storage::CertificateId {
                serial: world::wall_ms(0),
                key: key.to_string(),
            }),
            lifetime_ms: LIFETIME_MS,
            proof: Some(proof),
        };
        let serial = match self.propose(Command::Enrol(enrol)).await {
            Some(Ok(Done::Enrolled { serial })) => serial,
            Some(Err(refusal)) => return Err(status::refusal(&refusal)),
            _ => return Err(Status::unavailable("no majority has answered")),
        };
        self.0.keys.lock().signed.insert((serial, machine), key);
        let unused = Moment::from_unix(0);
        let enrolled = Enrolled {
            serial,
            machine,
            issued: unused,
            expires: unused,
            authority: Fingerprint::of(&[]),
        };
        for uri in [identity.to_string(), enrolled.to_string()] {
            request.params.subject_alt_names.push(SanType::URI(uri.try_into().map_err(invalid)?));
        }
        Ok(v1::NodeCertificate {
            header: None,
            certificate: request.signed_by(&ISSUER).map_err(invalid)?.pem(),
        })
    }

    /// The node and the certificate of a client that has enrolled.
    fn holder(&self, tls: Option<&Client>) -> Option<(NodeKey, CertificateId)> {
        let (Enrolled { serial, machine, .. }, identity) = (tls?.enrolled()?, tls?.identity());
        let key = self.0.keys.lock().signed.get(&(serial, machine))?.to_string();
        let (cluster, name) = identity.node()?;
        Some((
            NodeKey { cluster: cluster.to_owned(), name: name.to_owned() },
            CertificateId { serial, key },
        ))
    }

    fn read_leader<T>(&self, read: impl FnOnce(&State) -> T) -> Result<T, Status> {
        let leader = self.leader().and_then(|seat| self.replica(seat));
        Ok(leader.ok_or_else(|| Status::unavailable("there is no leader"))?.machine.read(read))
    }
}

fn denied(why: &str) -> Status {
    let facts = [("certificate".to_owned(), why.to_owned())];
    let details = ErrorDetails::with_error_info(Reason::PermissionDenied.as_str(), DOMAIN, facts);
    Status::with_error_details(Code::PermissionDenied, format!("the certificate is {why}"), details)
}
