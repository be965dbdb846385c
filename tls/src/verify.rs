//! Verifies the other side's certificate: it must be signed by a trusted CA, be valid now, allow
//! its use, and have exactly one `quorate://` URI.
//!
//! No wall clock may cut an enrolled node off. So the dates of its certificate are left to the
//! replicas' state, and the node does not rely on its own clock for those of a replica.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, PeerIncompatible, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage};

use crate::client::Expect;
use crate::credential::{Credential, Enrolled, Fingerprint};
use crate::identity::{Identity, Role};
use crate::material::{NodeRoots, PROVIDER, Roots};
use crate::moment::Moment;
use crate::problem::{Problem, Usage};

/// DER of 1.3.6.1.5.5.7.3.1 and .2 (RFC 5280 4.2.1.12), without tag and length.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// The methods for signatures, which the verifiers of both sides have. Only TLS 1.3 is spoken.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            let algorithms = &PROVIDER.signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

/// Verifies a certificate for a use at the time `now`. Returns its identity.
pub(crate) fn identity(
    roots: &Roots,
    leaf: &CertificateDer<'_>,
    between: &[CertificateDer<'_>],
    now: Moment,
    usage: Usage,
) -> Result<Identity, Problem> {
    let certificate = EndEntityCert::try_from(leaf).map_err(Problem::Malformed)?;
    let algorithms = PROVIDER.signature_verification_algorithms.all;
    let verify = |roots: &[TrustAnchor<'_>], between: &[CertificateDer<'_>], eku| {
        let now = now.time();
        certificate.verify_for_usage(algorithms, roots, between, now, eku, None, None).map(drop)
    };
    let (eku, required) = match usage {
        Usage::Server => (KeyUsage::server_auth(), KeyUsage::required(SERVER_AUTH)),
        Usage::Client => (KeyUsage::client_auth(), KeyUsage::required(CLIENT_AUTH)),
    };
    // Intermediate CAs need no extended key usage; if they have one, it must allow the use.
    verify(roots, between, eku).map_err(|error| Problem::of_chain(error, usage))?;
    // The certificate itself must have the extended key usage. It is checked here without its CA,
    // so `UnknownIssuer` is the expected result.
    match verify(&[], &[], required) {
        Ok(()) | Err(webpki::Error::UnknownIssuer) => named(&certificate),
        Err(error) => Err(Problem::of_chain(error, usage)),
    }
}

/// What a certificate says. Verifies nothing.
pub(crate) fn credential(leaf: &CertificateDer<'_>) -> Result<Credential, Problem> {
    let certificate = EndEntityCert::try_from(leaf).map_err(Problem::Malformed)?;
    let key = Some(Fingerprint::of(&certificate.subject_public_key_info()));
    let identity = named(&certificate)?;
    let is_personal = matches!(identity.role(), Role::Admin | Role::Viewer | Role::Backup);
    let valid_from = is_personal.then(|| begins(&certificate));
    Ok(Credential { identity, key, enrolled: enrolled(leaf), valid_from })
}

/// The first second at which a certificate is valid, found in the same way as in [`expires`].
fn begins(certificate: &EndEntityCert<'_>) -> Moment {
    let algorithms = PROVIDER.signature_verification_algorithms.all;
    let (early, usage) = (Moment::from_unix(0), KeyUsage::client_auth());
    match certificate.verify_for_usage(algorithms, &[], &[], early.time(), usage, None, None) {
        Err(webpki::Error::CertNotValidYet { not_before, .. }) => Moment::of(not_before),
        _ => early,
    }
}

/// Set if the certificate claims that the replicas have signed it.
pub(crate) fn enrolled(leaf: &CertificateDer<'_>) -> Option<Enrolled> {
    EndEntityCert::try_from(leaf).ok()?.valid_uri_names().find_map(Enrolled::parse)
}

/// The identity in the certificate's `quorate://` URI.
fn named(certificate: &EndEntityCert<'_>) -> Result<Identity, Problem> {
    let mut ours = certificate.valid_uri_names().filter(|uri| Identity::claimed_by(uri));
    match (ours.next(), ours.next()) {
        (None, _) => Err(Problem::NoIdentity),
        (Some(uri), None) => Ok(uri.parse()?),
        (Some(one), Some(two)) => Err(Problem::SeveralIdentities(one.to_owned(), two.to_owned())),
    }
}

/// The last second at which a certificate is valid. webpki returns this only in the error for an
/// expired certificate, so verify it at a very late time. The validity is what webpki checks first.
pub(crate) fn expires(leaf: &CertificateDer<'_>) -> Result<Moment, Problem> {
    let certificate = EndEntityCert::try_from(leaf).map_err(Problem::Malformed)?;
    let algorithms = PROVIDER.signature_verification_algorithms.all;
    let late = Moment::from_unix(u64::MAX).time();
    let usage = KeyUsage::client_auth();
    match certificate.verify_for_usage(algorithms, &[], &[], late, usage, None, None) {
        Err(webpki::Error::CertExpired { not_after, .. }) => Ok(Moment::of(not_after)),
        Err(other) => Err(Problem::Malformed(other)),
        Ok(_) => Ok(Moment::from_unix(u64::MAX)),
    }
}

/// Verifies certificates of clients. Any role is accepted.
#[derive(Debug)]
pub(crate) struct FromClient {
    pub(crate) roots: Roots,
    pub(crate) nodes: NodeRoots,
}

impl FromClient {
    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: Moment,
    ) -> Result<(), Problem> {
        let Some(enrolled) = enrolled(leaf) else {
            return identity(&self.roots, leaf, between, now, Usage::Client).map(drop);
        };
        let found = identity(&self.nodes.get(), leaf, &[], enrolled.issued, Usage::Client)?;
        if found.node().is_some() { Ok(()) } else { Err(Problem::NotOneNode(found)) }
    }
}

/// Verifies the certificate of a server, which must be the expected replica.
#[derive(Debug)]
pub(crate) struct FromServer {
    pub(crate) roots: Roots,
    pub(crate) expected: Expect,
    /// When the replicas signed our own certificate, if they did.
    pub(crate) enrolled_at: Option<Moment>,
}

impl FromServer {
    /// For an enrolled node, a certificate is out of date only if it had already expired at the
    /// node's last renewal.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: Moment,
    ) -> Result<Identity, Problem> {
        let at = |moment| identity(&self.roots, leaf, between, moment, Usage::Server);
        let Some(enrolled_at) = self.enrolled_at else { return at(now) };
        let from = |moment| match at(moment) {
            Err(Problem::NotYetValid { from }) => at(from),
            other => other,
        };
        from(now).or_else(|_by_own_clock| from(enrolled_at))
    }
}

impl ClientCertVerifier for FromClient {
    /// No hints: a client has only one certificate, and should get an error if it is the wrong one.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.verify(leaf, between, Moment::of(now))
            .map(|()| ClientCertVerified::assertion())
            .map_err(Problem::into_rustls)
    }

    signatures!();
}

impl ServerCertVerifier for FromServer {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _no_host_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let found = self.verify(leaf, between, Moment::of(now)).map_err(Problem::into_rustls)?;
        let met = match &self.expected {
            Expect::Peer(name) => found.role() == Role::Peer && found.name() == name,
            Expect::AnyPeer => found.role() == Role::Peer,
        };
        if met {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(Problem::Unexpected { found, expected: self.expected.clone() }.into_rustls())
        }
    }

    signatures!();
}
