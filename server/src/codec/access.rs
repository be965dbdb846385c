//! Enrolments, revocations and registrations: their commands and records.

use quorate_proto::limits::MAX_KEY_SET_BYTES;
use quorate_proto::{storage::v1 as storage, v1};
use quorate_state::access::{
    AccessCommand, CertificateId, Enrol, Enrolment, Grant, Invitation, Proof, Registration,
    Revocation, TokenIssuer,
};
use quorate_state::types::{ClusterTime, NodeKey};
use quorate_tls::{Identity, Role, Subject, UNCONFIRMED};

use super::parse::{self, Malformed, required};
use super::view;

/// Longest note of a revocation, so that one response can list them all.
const MAX_NOTE_BYTES: usize = 200;

/// A node whose name fits into a certificate, with its identity.
pub(crate) fn node(message: &Option<v1::Node>) -> Result<(NodeKey, Identity), Malformed> {
    let node = parse::node("node", message)?;
    let identity = Identity::of_node(&node.cluster, &node.name)
        .map_err(|_invalid| bad_name("node", &node.to_string()))?;
    Ok((node, identity))
}

fn bad_name(field: &str, value: &str) -> Malformed {
    Malformed::new(
        field,
        value,
        "does not fit into a certificate: use only letters, digits and . _ - + @ ~",
    )
}

pub(crate) fn subject(text: &str) -> Result<Subject, Malformed> {
    // Errors quote the text.
    parse::text("subject", text)?
        .parse()
        .map_err(|why| Malformed::new("subject", text, format!("is invalid: {why}")))
}

pub(crate) fn enrol(message: &storage::Enrol) -> Result<Enrol, Malformed> {
    use storage::enrol::Proof as Message;
    Ok(Enrol {
        node: node(&message.node)?.0,
        machine_id: parse::optional_name("machine_id", &message.machine_id)?,
        machine_hash: parse::name("machine_hash", &message.machine_hash)?,
        certificate: certificate(required("certificate", &message.certificate)?.clone()),
        lifetime_ms: message.lifetime_ms,
        proof: match required("proof", &message.proof)?.clone() {
            Message::ServiceAccount(uid) => Proof::ServiceAccount(uid),
            Message::Invitation(hash) => Proof::Invitation(hash),
            Message::Renews(old) => Proof::Certificate(certificate(old)),
        },
    })
}

fn certificate(storage::CertificateId { serial, key }: storage::CertificateId) -> CertificateId {
    CertificateId { serial, key }
}

pub(crate) fn certificate_message(
    CertificateId { serial, key }: CertificateId,
) -> storage::CertificateId {
    storage::CertificateId { serial, key }
}

pub(super) fn invite(message: &storage::Invite) -> Result<AccessCommand, Malformed> {
    Ok(AccessCommand::Invite {
        node: node(&message.node)?.0,
        token_hash: message.token_hash.clone(),
    })
}

pub(super) fn revoke(message: &storage::Revoke) -> Result<AccessCommand, Malformed> {
    let request = required("request", &message.request)?;
    let subject = match request.subject.as_str() {
        UNCONFIRMED => UNCONFIRMED.to_owned(),
        other => subject(other)?.to_string(),
    };
    let note = limited("note", &request.note, MAX_NOTE_BYTES)?;
    Ok(if request.undo {
        AccessCommand::Unrevoke(subject)
    } else {
        AccessCommand::Revoke { subject, note, serial: message.serial }
    })
}

pub(super) fn register(message: &storage::RegisterCluster) -> Result<AccessCommand, Malformed> {
    let (name, tokens) = cluster(&message.cluster)?;
    Ok(AccessCommand::Register { name, tokens, may_rename: message.may_rename })
}

/// The name of a Kubernetes cluster, and how its tokens are verified.
pub(crate) fn cluster(
    message: &Option<v1::KubernetesCluster>,
) -> Result<(String, TokenIssuer), Malformed> {
    let v1::KubernetesCluster { name, uid, issuer, account, keys } = required("cluster", message)?;
    Identity::new(Role::Cluster, name).map_err(|_invalid| bad_name("cluster.name", name))?;
    let tokens = TokenIssuer {
        uid: parse::name("cluster.uid", uid)?,
        issuer: parse::name("cluster.issuer", issuer)?,
        account: parse::name("cluster.account", account)?,
        keys: limited("cluster.keys", keys, MAX_KEY_SET_BYTES)?,
    };
    Ok((name.clone(), tokens))
}

fn limited(field: &str, text: &str, most: usize) -> Result<String, Malformed> {
    if text.len() > most {
        return Err(Malformed::new(field, text, format!("is longer than {most} bytes")));
    }
    Ok(text.to_owned())
}

pub(super) fn enrolment_message(enrolment: &Enrolment) -> storage::EnrolmentRecord {
    let Enrolment { machine_id, serial, current, previous, retired, invitation } =
        enrolment.clone();
    let [current, previous] = [current, previous].map(|grant| {
        let Grant { certificate, renew, until } = grant?;
        let certificate = Some(certificate_message(certificate));
        Some(storage::Grant { certificate, renew_ns: renew.0, until_ns: until.0 })
    });
    let invitation =
        invitation.map(|Invitation { token_hash, incarnation, until, wall_ms, used_by }| {
            storage::Invitation { token_hash, incarnation, until_ns: until.0, wall_ms, used_by }
        });
    storage::EnrolmentRecord { machine_id, serial, current, previous, retired, invitation }
}

pub(super) fn enrolment(record: storage::EnrolmentRecord) -> Enrolment {
    let grant = |grant: storage::Grant| Grant {
        certificate: certificate(grant.certificate.unwrap_or_default()),
        renew: ClusterTime(grant.renew_ns),
        until: ClusterTime(grant.until_ns),
    };
    let invitation =
        |storage::Invitation { token_hash, incarnation, until_ns, wall_ms, used_by }| Invitation {
            token_hash,
            incarnation,
            until: ClusterTime(until_ns),
            wall_ms,
            used_by,
        };
    Enrolment {
        machine_id: record.machine_id,
        serial: record.serial,
        current: record.current.map(grant),
        previous: record.previous.map(grant),
        retired: record.retired,
        invitation: record.invitation.map(invitation),
    }
}

/// On disk, the subject is empty: the key has it.
pub(crate) fn revocation_message(subject: &str, revocation: &Revocation) -> v1::Revocation {
    let Revocation { note, revision, wall_ms } = revocation.clone();
    v1::Revocation {
        subject: subject.to_owned(),
        note,
        revision: Some(view::revision(revision)),
        wall_ms,
    }
}

pub(super) fn revocation(
    v1::Revocation { note, revision, wall_ms, .. }: v1::Revocation,
) -> Revocation {
    Revocation { note, revision: parse::revision(&revision).unwrap_or_default(), wall_ms }
}

/// On disk, the name is empty: the key has it.
pub(crate) fn registration_message(name: &str, registration: &Registration) -> v1::Registration {
    let Registration { tokens, earlier_names, wall_ms } = registration.clone();
    let TokenIssuer { uid, issuer, account, keys } = tokens;
    let cluster = v1::KubernetesCluster { name: name.to_owned(), uid, issuer, account, keys };
    v1::Registration { cluster: Some(cluster), earlier_names, changed_wall_ms: wall_ms }
}

pub(super) fn registration(message: v1::Registration) -> Registration {
    let v1::KubernetesCluster { uid, issuer, account, keys, .. } =
        message.cluster.unwrap_or_default();
    let tokens = TokenIssuer { uid, issuer, account, keys };
    Registration { tokens, earlier_names: message.earlier_names, wall_ms: message.changed_wall_ms }
}
