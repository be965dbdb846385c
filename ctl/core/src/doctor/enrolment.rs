//! Checks which certificates the nodes use.

use quorate_proto::v1::{AgentStatus, CertificateKind};

use super::diagnosis::Check;
use super::diagnosis::Severity::{Note, Warning};
use super::nodes::of_agents;
use super::replicas;
use super::survey::Survey;
use crate::view::findings::node_of;

const MOVE: &str = "docs/operate/enrolment.md#move-from-the-shared-certificate";
const REVOKE: &str = "docs/operate/certificates.md#revoke-a-certificate";
const FAILS: &str = "docs/operate/enrolment.md#a-node-cannot-enrol-or-renew";

/// The check of all certificates, with the findings about enrolment. The shared certificate is only
/// a note: it works, and older versions of Kubernetes need it.
pub(super) fn certificates(survey: &Survey) -> Check {
    let users =
        |kind| survey.agents.iter().flatten().filter(move |agent| agent.certificate() == kind);
    // A node that is off, or has not called a new leader yet, may still need the shared certificate.
    let is_moving = users(CertificateKind::Enrolled).next().is_some();
    let unknown =
        users(CertificateKind::Unspecified).filter(|agent| is_moving && agent.has_addresses);
    let failing = |enrolled: bool| {
        of_agents(survey, |status @ AgentStatus { certificate_problem, .. }| {
            (status.enrolled == enrolled && !certificate_problem.is_empty())
                .then(|| certificate_problem.clone())
        })
    };
    let unusable = survey.replicas.iter().filter_map(|(endpoint, answer)| {
        let error =
            answer.as_ref().err().filter(|error| error.code == tonic::Code::Unauthenticated)?;
        Some(format!("{}: {}", endpoint.name, error.message))
    });
    replicas::certificates(survey)
        .find(
            Warning,
            "Connections to replicas fail because of a certificate.",
            "docs/operate/certificates.md",
            unusable,
        )
        .find(Warning, "Nodes cannot renew their certificates.", FAILS, failing(true))
        .find(
            Warning,
            "Nodes are revoked, so their new pods get no addresses.",
            REVOKE,
            users(CertificateKind::Revoked).map(node_of),
        )
        .find(
            Note,
            "Nodes use the shared certificate, with which each can act for all.",
            MOVE,
            users(CertificateKind::Shared).map(node_of),
        )
        .find(
            Note,
            "Nodes have not enrolled, and this leader has not seen their certificates.",
            MOVE,
            unknown.map(node_of),
        )
        .find(Note, "Nodes cannot enrol yet.", FAILS, failing(false))
}
