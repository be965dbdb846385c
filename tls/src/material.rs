//! Certificate, key and CA, parsed and checked against each other, with the settings for
//! connections.

use std::sync::{Arc, LazyLock};

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, TrustAnchor};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};

use crate::client::Expect;
use crate::error::Error;
use crate::identity::{Identity, Role};
use crate::moment::Moment;
use crate::pem::{Pem, Text};
use crate::problem::{Problem, Usage};
use crate::server::NeverResumed;
use crate::verify::{self, FromClient, FromServer};

/// The crypto provider, `ring`. Always set explicitly, since another library could set the default
/// of the process.
#[expect(
    deprecated,
    reason = "the provider with post-quantum key exchange needs cmake, and makes the plugin larger"
)]
pub(crate) static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));

/// The trusted CAs.
pub(crate) type Roots = Arc<[TrustAnchor<'static>]>;

/// Our certificate, and the trusted CAs.
#[derive(Debug)]
pub(crate) struct Material {
    pub(crate) identity: Identity,
    pub(crate) expires: Moment,
    /// When the last of the trusted CAs ends. Only replicas determine it.
    pub(crate) authority_expires: Option<Moment>,
    /// File with our certificate, for errors.
    pub(crate) certificate_file: String,
    /// File with the CAs, for errors.
    pub(crate) ca_file: String,
    roots: Roots,
    client: ClientConfig,
    pub(crate) server: Servers,
}

/// Settings for incoming connections, with and without a client certificate.
#[derive(Clone, Debug)]
pub(crate) struct Servers {
    pub(crate) mutual: Arc<ServerConfig>,
    pub(crate) anonymous: Arc<ServerConfig>,
}

impl Material {
    /// Parses the texts and checks that they are valid now.
    pub(crate) fn new(pem: &Pem) -> Result<Material, Error> {
        let roots = roots(&pem.ca)?;
        let chain = certificates(&pem.certificate)?;
        let key = certified_key(chain.clone(), pem)?;
        let (leaf, between) =
            chain.split_first().ok_or_else(|| no_certificate(&pem.certificate))?;
        let wrong = |problem| match problem {
            Problem::OtherCa => {
                Error::OtherCa { file: pem.certificate.origin.clone(), ca: pem.ca.origin.clone() }
            }
            problem => Error::Certificate { file: pem.certificate.origin.clone(), problem },
        };
        let now = Moment::now();
        let identity =
            verify::identity(&roots, leaf, between, now, Usage::Client).map_err(wrong)?;
        let mut authority_expires = None;
        if identity.role() == Role::Peer {
            verify::identity(&roots, leaf, between, now, Usage::Server).map_err(wrong)?;
            authority_expires =
                certificates(&pem.ca)?.iter().filter_map(|ca| verify::expires(ca).ok()).max();
        }
        let key = Arc::new(SingleCertAndKey::from(key));
        Ok(Material {
            identity,
            expires: verify::expires(leaf).map_err(wrong)?,
            authority_expires,
            certificate_file: pem.certificate.origin.clone(),
            ca_file: pem.ca.origin.clone(),
            client: client(&roots, &key)?,
            server: servers(&roots, &key)?,
            roots,
        })
    }

    /// Settings for a connection to the expected server.
    pub(crate) fn connecting(&self, expected: Expect) -> Arc<ClientConfig> {
        let mut config = self.client.clone();
        let verifier = FromServer { roots: self.roots.clone(), expected };
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        Arc::new(config)
    }
}

fn client(roots: &Roots, key: &Arc<SingleCertAndKey>) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(PROVIDER.clone());
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(Error::Provider)?;
    let verifier = FromServer { roots: roots.clone(), expected: Expect::AnyPeer };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = builder.with_client_cert_resolver(key.clone());
    config.alpn_protocols = vec![b"h2".to_vec()];
    // A replica is identified by its URI, so there is no host name to send.
    config.enable_sni = false;
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn servers(roots: &Roots, key: &Arc<SingleCertAndKey>) -> Result<Servers, Error> {
    let builder = ServerConfig::builder_with_provider(PROVIDER.clone());
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(Error::Provider)?;
    let verifier = Arc::new(FromClient { roots: roots.clone() });
    let mut mutual =
        builder.clone().with_client_cert_verifier(verifier).with_cert_resolver(key.clone());
    mutual.alpn_protocols = vec![b"h2".to_vec()];
    mutual.session_storage = Arc::new(NeverResumed);
    mutual.send_tls13_tickets = 1;

    let mut anonymous = builder.with_no_client_auth().with_cert_resolver(key.clone());
    anonymous.alpn_protocols = vec![b"http/1.1".to_vec()];
    anonymous.session_storage = Arc::new(NeverResumed);
    anonymous.send_tls13_tickets = 0;
    Ok(Servers { mutual: Arc::new(mutual), anonymous: Arc::new(anonymous) })
}

fn roots(ca: &Text) -> Result<Roots, Error> {
    let anchor = |certificate: &CertificateDer<'_>| {
        let anchor = webpki::anchor_from_trusted_cert(certificate);
        anchor
            .map(|anchor| anchor.to_owned())
            .map_err(|source| Error::BadCa { file: ca.origin.clone(), source })
    };
    certificates(ca)?.iter().map(anchor).collect()
}

/// The certificates in a text, at least one.
fn certificates(text: &Text) -> Result<Vec<CertificateDer<'static>>, Error> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.text.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => Err(no_certificate(text)),
        Ok(found) => Ok(found),
        Err(source) => Err(Error::NotPem { file: text.origin.clone(), source }),
    }
}

fn no_certificate(text: &Text) -> Error {
    Error::NoCertificate { file: text.origin.clone() }
}

fn certified_key(chain: Vec<CertificateDer<'static>>, pem: &Pem) -> Result<CertifiedKey, Error> {
    let file = || pem.key.origin.clone();
    let key = match PrivateKeyDer::from_pem_slice(pem.key.text.as_bytes()) {
        Ok(key) => key,
        Err(pem::Error::NoItemsFound) => return Err(Error::NoKey { file: file() }),
        Err(source) => return Err(Error::NotPem { file: file(), source }),
    };
    let bad = |source| Error::BadKey { file: file(), source };
    let key = PROVIDER.key_provider.load_private_key(key).map_err(bad)?;
    let certified = CertifiedKey::new(chain, key);
    match certified.keys_match() {
        Ok(()) => Ok(certified),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(Error::KeyDoesNotFit { key: file(), certificate: pem.certificate.origin.clone() })
        }
        // The key was valid, so the certificate must be the cause.
        Err(_unreadable) => Err(Error::Certificate {
            file: pem.certificate.origin.clone(),
            problem: Problem::Malformed(webpki::Error::BadDer),
        }),
    }
}
