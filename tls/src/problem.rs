//! Why a certificate is refused, on either side.

use std::sync::Arc;

use rustls::{CertificateError, OtherError};

use crate::client::Expect;
use crate::identity::{Identity, IdentityError};
use crate::moment::Moment;

/// Use of a certificate. Its extended key usage must allow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// To accept connections (`serverAuth`).
    Server,
    /// To make connections (`clientAuth`).
    Client,
}

/// What is wrong with a certificate. The text continues a sentence that begins with the
/// certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// It has expired.
    #[error(
        "expired at {since} (it is {} now): renew it with `quoratectl certs renew`, or on an enrolled node by starting its agent",
        Moment::now()
    )]
    Expired {
        /// The last second at which it was valid.
        since: Moment,
    },
    /// It is not valid yet.
    #[error("is not valid before {from} (it is {} now): correct the clock, or wait", Moment::now())]
    NotYetValid {
        /// The first second at which it will be valid.
        from: Moment,
    },
    /// It is not signed by a trusted CA.
    #[error(
        "is signed by another CA: issue one with this cluster's CA, or add that CA to the trusted \
         ones"
    )]
    OtherCa,
    /// Its extended key usage does not allow this use.
    #[error(
        "is not valid for {}: issue one with that extended key usage",
        match .0 { Usage::Server => "servers (serverAuth)", Usage::Client => "clients (clientAuth)" }
    )]
    Usage(Usage),
    /// It has no `quorate://` URI.
    #[error("has no quorate:// URI among its names: issue one with `quoratectl certs`")]
    NoIdentity,
    /// It has more than one `quorate://` URI.
    #[error("has several quorate:// URIs, but only one is allowed: {0} and {1}")]
    SeveralIdentities(String, String),
    /// Its `quorate://` URI is invalid.
    #[error("has an invalid URI: {0}")]
    BadIdentity(#[from] IdentityError),
    /// The authority for nodes has signed another identity than that of one node.
    #[error("is {0}, but the authority for nodes may sign only quorate://node/CLUSTER/NAME")]
    NotOneNode(Identity),
    /// It belongs to someone else.
    #[error("is {found}, and not {expected}: the address probably leads to another replica")]
    Unexpected {
        /// The identity in the certificate.
        found: Identity,
        /// The expected identity.
        expected: Expect,
    },
    /// It is damaged, or of an unsupported kind.
    #[error("cannot be used: {0:?}")]
    Malformed(webpki::Error),
}

impl Problem {
    /// From an error of the chain verification.
    pub(crate) fn of_chain(error: webpki::Error, usage: Usage) -> Problem {
        match error {
            webpki::Error::CertExpired { not_after, .. } => {
                Problem::Expired { since: Moment::of(not_after) }
            }
            webpki::Error::CertNotValidYet { not_before, .. } => {
                Problem::NotYetValid { from: Moment::of(not_before) }
            }
            // The second error means a CA with the same name but another key.
            webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
                Problem::OtherCa
            }
            webpki::Error::RequiredEkuNotFoundContext(_) => Problem::Usage(usage),
            other => Problem::Malformed(other),
        }
    }

    /// Converts to an error of rustls, which sends the matching TLS alert to the other side.
    pub(crate) fn into_rustls(self) -> rustls::Error {
        let now = Moment::now().time();
        let error = match self {
            Problem::Expired { since } => {
                CertificateError::ExpiredContext { time: now, not_after: since.time() }
            }
            Problem::NotYetValid { from } => {
                CertificateError::NotValidYetContext { time: now, not_before: from.time() }
            }
            Problem::OtherCa => CertificateError::UnknownIssuer,
            other => CertificateError::Other(OtherError(Arc::new(other))),
        };
        error.into()
    }

    /// Reverses [`Problem::into_rustls`].
    pub(crate) fn of_rustls(error: &rustls::Error) -> Option<Problem> {
        let rustls::Error::InvalidCertificate(error) = error else { return None };
        match error {
            CertificateError::ExpiredContext { not_after, .. } => {
                Some(Problem::Expired { since: Moment::of(*not_after) })
            }
            CertificateError::NotValidYetContext { not_before, .. } => {
                Some(Problem::NotYetValid { from: Moment::of(*not_before) })
            }
            CertificateError::UnknownIssuer => Some(Problem::OtherCa),
            CertificateError::Other(OtherError(inner)) => inner.downcast_ref().cloned(),
            _ => None,
        }
    }
}
