//! Certificate, key and CA, parsed and checked against each other, with the settings for
//! connections.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::X25519;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, TrustAnchor};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ClientConfig, ServerConfig};

use crate::client::Expect;
use crate::credential::{Enrolled, Fingerprint};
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

/// The CAs that are trusted for enrolled nodes, and for nothing else. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeRoots(Arc<RwLock<Roots>>);

impl NodeRoots {
    pub(crate) fn get(&self) -> Roots {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, roots: Roots) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = roots;
    }
}

/// Our certificate, and the trusted CAs.
#[derive(Debug)]
pub(crate) struct Material {
    pub(crate) identity: Identity,
    pub(crate) expires: Moment,
    pub(crate) enrolled: Option<Enrolled>,
    /// When the last of the trusted CAs ends. Only replicas determine it.
    pub(crate) authority_expires: Option<Moment>,
    /// File with our certificate, for errors.
    pub(crate) certificate_file: String,
    /// File with the CAs, for errors.
    pub(crate) ca_file: String,
    pub(crate) roots: Roots,
    client: ClientConfig,
    /// Only replicas have them.
    servers: Option<Servers>,
}

/// Settings for incoming connections, with and without a client certificate.
#[derive(Clone, Debug)]
pub(crate) struct Servers {
    pub(crate) mutual: Arc<ServerConfig>,
    pub(crate) enrolling: Arc<ServerConfig>,
    pub(crate) anonymous: Arc<ServerConfig>,
}

impl Material {
    /// Parses the texts and checks that they are valid now.
    pub(crate) fn new(pem: &Pem, nodes: &NodeRoots) -> Result<Material, Error> {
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
        let enrolled = verify::enrolled(leaf);
        let identity = match enrolled {
            // Only the replicas know its authority, and whether it has ended.
            Some(_) => verify::credential(leaf).map(|credential| credential.identity),
            None => verify::identity(&roots, leaf, between, now, Usage::Client),
        }
        .map_err(wrong)?;
        let mut authority_expires = None;
        if identity.role() == Role::Peer {
            verify::identity(&roots, leaf, between, now, Usage::Server).map_err(wrong)?;
            authority_expires =
                certificates(&pem.ca)?.iter().filter_map(|ca| verify::expires(ca).ok()).max();
        }
        let key = Arc::new(SingleCertAndKey::from(key));
        let is_replica = identity.role() == Role::Peer;
        Ok(Material {
            identity,
            enrolled,
            expires: verify::expires(leaf).map_err(wrong)?,
            authority_expires,
            certificate_file: pem.certificate.origin.clone(),
            ca_file: pem.ca.origin.clone(),
            client: client(&roots, Some(&key))?,
            servers: is_replica.then(|| servers(&roots, nodes, &key)).transpose()?,
            roots,
        })
    }

    /// For a node that has no certificate yet.
    pub(crate) fn enrolling(ca: &Text, identity: Identity) -> Result<Material, Error> {
        let roots = roots(ca)?;
        Ok(Material {
            identity,
            expires: Moment::from_unix(u64::MAX),
            enrolled: None,
            authority_expires: None,
            certificate_file: String::new(),
            ca_file: ca.origin.clone(),
            client: client(&roots, None)?,
            servers: None,
            roots,
        })
    }

    /// Parses the CAs for nodes, of which the first must have the key `signer`.
    pub(crate) fn node_roots(&self, text: &Text, signer: Fingerprint) -> Result<Roots, Error> {
        let (roots, file) = (roots(text)?, text.origin.clone());
        let certificates = certificates(text)?;
        let first =
            certificates.first().and_then(|first| webpki::EndEntityCert::try_from(first).ok());
        if first.is_none_or(|first| Fingerprint::of(&first.subject_public_key_info()) != signer) {
            return Err(Error::KeyDoesNotFit {
                key: "--node-ca-key".to_owned(),
                certificate: file,
            });
        }
        let is_general = |one: &TrustAnchor<'_>| {
            self.roots
                .iter()
                .any(|root| root.subject_public_key_info == one.subject_public_key_info)
        };
        if roots.iter().any(is_general) {
            return Err(Error::NotOnlyForNodes { file, ca: self.ca_file.clone() });
        }
        Ok(roots)
    }

    /// The keys of the CAs that are trusted for all roles, and of those for nodes.
    pub(crate) fn authorities(&self, nodes: &NodeRoots) -> BTreeSet<Fingerprint> {
        let key = |root: &TrustAnchor<'_>| Fingerprint::of(&root.subject_public_key_info);
        self.roots.iter().chain(nodes.get().iter()).map(key).collect()
    }

    /// Whether this side shows a certificate.
    pub(crate) fn has_certificate(&self) -> bool {
        self.client.client_auth_cert_resolver.has_certs()
    }

    /// Settings for incoming connections.
    pub(crate) fn servers(&self) -> Result<&Servers, Error> {
        self.servers.as_ref().ok_or_else(|| Error::WrongRole {
            file: self.certificate_file.clone(),
            found: self.identity.clone(),
            needed: Role::Peer,
        })
    }

    /// Settings for a connection to the expected server.
    pub(crate) fn connecting(&self, expected: Expect) -> Arc<ClientConfig> {
        let mut config = self.client.clone();
        let enrolled_at = self.enrolled.map(|enrolled| enrolled.issued);
        let verifier = FromServer { roots: self.roots.clone(), expected, enrolled_at };
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        Arc::new(config)
    }
}

fn client(roots: &Roots, key: Option<&Arc<SingleCertAndKey>>) -> Result<ClientConfig, Error> {
    // A replica would choose P-384 if it were offered, which takes longer than all the rest of a
    // call. X25519 is as strong as the keys of the certificates, and every release has it.
    let provider = CryptoProvider { kx_groups: vec![X25519], ..CryptoProvider::clone(&PROVIDER) };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(Error::Provider)?;
    let verifier =
        FromServer { roots: roots.clone(), expected: Expect::AnyPeer, enrolled_at: None };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match key {
        Some(key) => builder.with_client_cert_resolver(key.clone()),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    // A replica is identified by its URI, so a name is sent only to ask for enrolment.
    config.enable_sni = key.is_none();
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn servers(
    roots: &Roots,
    nodes: &NodeRoots,
    key: &Arc<SingleCertAndKey>,
) -> Result<Servers, Error> {
    let builder = ServerConfig::builder_with_provider(PROVIDER.clone());
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(Error::Provider)?;
    let verifier = Arc::new(FromClient { roots: roots.clone(), nodes: nodes.clone() });
    let mut mutual =
        builder.clone().with_client_cert_verifier(verifier).with_cert_resolver(key.clone());
    mutual.alpn_protocols = vec![b"h2".to_vec()];
    mutual.session_storage = Arc::new(NeverResumed);
    mutual.send_tls13_tickets = 1;

    let mut anonymous = builder.with_no_client_auth().with_cert_resolver(key.clone());
    anonymous.alpn_protocols = vec![b"http/1.1".to_vec()];
    anonymous.session_storage = Arc::new(NeverResumed);
    anonymous.send_tls13_tickets = 0;

    let mut enrolling = anonymous.clone();
    enrolling.alpn_protocols.clone_from(&mutual.alpn_protocols);
    enrolling.send_tls13_tickets = 1;
    Ok(Servers {
        mutual: Arc::new(mutual),
        enrolling: Arc::new(enrolling),
        anonymous: Arc::new(anonymous),
    })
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
