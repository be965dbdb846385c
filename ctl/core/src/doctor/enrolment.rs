//! Checks which certificates the nodes use.

use quorate_proto::v1::{AgentStatus, CertificateKind};

use super::diagnosis::Check;
use super::nodes::of_agents;
use super::survey::Survey;
use super::{problems, replicas};
use crate::view::findings::node_of;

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
    replicas::certificates(survey)
        .find(&problems::RENEWAL_FAILS, failing(true))
        .find(&problems::REVOKED, users(CertificateKind::Revoked).map(node_of))
        .find(&problems::ENDED, users(CertificateKind::Ended).map(node_of))
        .find(&problems::UNCONFIRMED, survey.unconfirmed.clone())
        .find(&problems::SHARED, users(CertificateKind::Shared).map(node_of))
        .find(&problems::NOT_SEEN, unknown.map(node_of))
        .find(&problems::ENROLMENT_FAILS, failing(false))
}
