//! Errors of the TLS handshake.

use std::io;
use std::time::Duration;

use rustls::AlertDescription;

use crate::error::Error;
use crate::identity::Identity;
use crate::material::Material;
use crate::problem::Problem;

/// Why the handshake failed. No data of the caller was sent.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// We refuse the other side's certificate.
    #[error("the other side's certificate {problem} (trusted CAs: {ca})")]
    Theirs {
        /// What is wrong with it.
        problem: Problem,
        /// File with the trusted CAs.
        ca: String,
    },
    /// The other side refuses our certificate.
    #[error("the other side refused the certificate in {file} ({identity}): {reason}")]
    Ours {
        /// Identity in our certificate.
        identity: Identity,
        /// File with our certificate.
        file: String,
        /// Why it was refused.
        reason: CertificateAlert,
    },
    /// Our certificate is invalid, and was not sent.
    #[error(transparent)]
    Own(Error),
    /// The client sent no certificate.
    #[error("the client sent no certificate: it needs one from this cluster's CA")]
    NoCertificate,
    /// A node asked to enrol, and the replica wants a certificate.
    #[error(
        "the replica does not enrol nodes: it needs an authority for nodes \
         (--node-ca-cert and --node-ca-key)"
    )]
    NoEnrolment,
    /// A node asked to enrol beyond the rate limit.
    #[error("too many nodes enrol at once; this one tries again")]
    TooManyEnrolments,
    /// The other side does not use TLS.
    #[error("the other side does not use TLS: one of the two was started with --insecure")]
    NotTls,
    /// The handshake took too long.
    #[error("the TLS handshake timed out after {0:?}")]
    TooSlow(Duration),
    /// The connection was closed.
    #[error("the connection was closed during the TLS handshake: {0}")]
    Io(#[source] io::Error),
    /// Another protocol error.
    #[error("the TLS handshake failed: {0}")]
    Tls(#[source] rustls::Error),
}

/// Why the other side refused our certificate, from its TLS alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateAlert {
    /// Expired, or not valid yet.
    #[error(
        "by its clock, the certificate has expired or is not valid yet; if `quoratectl certs show` says that it has \
         expired, run `quoratectl certs renew`, and otherwise compare the clocks"
    )]
    Expired,
    /// Signed by an unknown CA.
    #[error("it does not trust the CA that signed it; issue a certificate with its CA")]
    OtherCa,
    /// Not a certificate of this cluster.
    #[error("it is not a certificate of this cluster; issue one with `quoratectl certs`")]
    NotOurs,
    /// We sent none.
    #[error("no certificate was sent")]
    Missing,
}

impl CertificateAlert {
    fn of(alert: AlertDescription) -> Option<CertificateAlert> {
        match alert {
            AlertDescription::CertificateExpired => Some(CertificateAlert::Expired),
            // The second alert means a CA with the same name but another key.
            AlertDescription::UnknownCA | AlertDescription::DecryptError => {
                Some(CertificateAlert::OtherCa)
            }
            AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::AccessDenied => Some(CertificateAlert::NotOurs),
            AlertDescription::CertificateRequired => Some(CertificateAlert::Missing),
            _ => None,
        }
    }
}

impl HandshakeError {
    /// Whether a certificate is the cause, so that a retry fails until it is replaced.
    pub fn is_certificate(&self) -> bool {
        match self {
            HandshakeError::Theirs { .. }
            | HandshakeError::Ours { .. }
            | HandshakeError::Own(_)
            | HandshakeError::NoEnrolment
            | HandshakeError::NoCertificate => true,
            HandshakeError::NotTls
            | HandshakeError::TooManyEnrolments
            | HandshakeError::TooSlow(_)
            | HandshakeError::Io(_)
            | HandshakeError::Tls(_) => false,
        }
    }

    pub(crate) fn of(error: io::Error, material: &Material) -> HandshakeError {
        let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        let Some(inner) = inner else { return HandshakeError::Io(error) };
        if let Some(problem) = Problem::of_rustls(inner) {
            return HandshakeError::Theirs { problem, ca: material.ca_file.clone() };
        }
        let alert = match inner {
            rustls::Error::NoCertificatesPresented => return HandshakeError::NoCertificate,
            rustls::Error::InvalidMessage(_) => return HandshakeError::NotTls,
            rustls::Error::AlertReceived(alert) => CertificateAlert::of(*alert),
            _ => None,
        };
        match alert {
            Some(_) if !material.has_certificate() => HandshakeError::NoEnrolment,
            Some(reason) => HandshakeError::Ours {
                identity: material.identity.clone(),
                file: material.certificate_file.clone(),
                reason,
            },
            None => HandshakeError::Tls(inner.clone()),
        }
    }
}
