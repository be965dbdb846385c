//! The authority for nodes. Its key is only in a file and in memory.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::RwLock;
use quorate_tls::{Enrolled, Fingerprint, Identity, Moment, Server};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SanType, SubjectPublicKeyInfo,
};
use x509_parser::prelude::{
    FromDer as _, X509Certificate, X509CertificationRequest, parse_x509_pem,
};

use crate::codec::Malformed;

/// Time between two reads of the files.
const READ_EVERY: Duration = Duration::from_secs(2);

/// Why the files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A file cannot be read.
    #[error("cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    /// The key file has something else.
    #[error(
        "{} is not an unencrypted PKCS #8 key of the type P-256, P-384, Ed25519 or RSA ({}). \
         `openssl pkcs8 -topk8 -nocrypt` converts other formats", .0.display(), .1
    )]
    Key(PathBuf, rcgen::Error),
    /// The first certificate cannot sign.
    #[error("{} {}. `quoratectl certs node-authority` makes the files", .0.display(), .1)]
    Certificate(PathBuf, &'static str),
    /// The certificates cannot be trusted with this key.
    #[error(transparent)]
    Trust(#[from] quorate_tls::Error),
}

/// The files of the authority, and what was last read from them.
pub struct NodeAuthority {
    certificate: PathBuf,
    key: PathBuf,
    server: Server,
    lifetime: Duration,
    /// The error stays only until the files were valid once.
    signer: RwLock<Result<Arc<Signer>, String>>,
}

/// Signs with the first certificate of the file.
pub(crate) struct Signer {
    issuer: Issuer<'static, KeyPair>,
    /// The contents of both files.
    texts: [String; 2],
    pub(crate) key: Fingerprint,
    /// How long a node's certificate lasts.
    pub(crate) lifetime: Duration,
}

impl NodeAuthority {
    /// Reads the files, and makes the server accept the nodes that they have signed. Files that do
    /// not exist may come later, as with a Secret that is optional.
    ///
    /// # Errors
    /// If the files exist and are invalid.
    pub fn open(
        certificate: &Path,
        key: &Path,
        server: Server,
        lifetime: Duration,
    ) -> Result<NodeAuthority, AuthorityError> {
        let (certificate, key) = (certificate.to_owned(), key.to_owned());
        let authority = NodeAuthority {
            certificate,
            key,
            server,
            lifetime,
            signer: RwLock::new(Err(String::new())),
        };
        match authority.read() {
            Err(AuthorityError::Read(file, error)) if error.kind() == io::ErrorKind::NotFound => {
                *authority.signer.write() =
                    Err(format!("{} is missing or invalid", file.display()));
            }
            other => other?,
        }
        Ok(authority)
    }

    /// Reads the files again whenever they change. Never ends.
    pub async fn follow(self: Arc<Self>) {
        let mut logged = None;
        loop {
            let error = self.read().err().map(|error| error.to_string());
            match error.as_ref().filter(|_| error != logged) {
                None => {}
                Some(error) if self.signer().is_ok() => {
                    tracing::warn!(error, "the previous authority for nodes stays in use");
                }
                Some(error) => tracing::warn!(error, "no authority for nodes: they cannot enrol"),
            }
            logged = error;
            tokio::time::sleep(READ_EVERY).await;
        }
    }

    /// The signer, or why there is none.
    pub(crate) fn signer(&self) -> Result<Arc<Signer>, String> {
        self.signer.read().clone()
    }

    fn read(&self) -> Result<(), AuthorityError> {
        let read = |file: &Path| {
            quorate_tls::pem::read_text(file)
                .map_err(|error| AuthorityError::Read(file.to_owned(), error))
        };
        let texts = [read(&self.certificate)?, read(&self.key)?];
        if self.signer().is_ok_and(|signer| signer.texts == texts) {
            return Ok(());
        }
        let pair = KeyPair::from_pem(&texts[1])
            .map_err(|error| AuthorityError::Key(self.key.clone(), error))?;
        let key = Fingerprint::of(&pair.subject_public_key_info());
        let issuer = issuer(&texts[0], pair)
            .map_err(|why| AuthorityError::Certificate(self.certificate.clone(), why))?;
        self.server.trust_for_nodes(&self.certificate, &texts[0], key)?;
        *self.signer.write() = Ok(Arc::new(Signer { issuer, texts, key, lifetime: self.lifetime }));
        tracing::info!(file = %self.certificate.display(), "read the authority for nodes");
        Ok(())
    }
}

/// The first certificate of the text as an issuer, or what is wrong with it.
fn issuer(text: &str, key: KeyPair) -> Result<Issuer<'static, KeyPair>, &'static str> {
    const NO_AUTHORITY: &str = "does not begin with the certificate of an authority in PEM";
    let (_, pem) = parse_x509_pem(text.as_bytes()).or(Err(NO_AUTHORITY))?;
    let own = pem.parse_x509().ok().filter(|own| own.is_ca()).ok_or(NO_AUTHORITY)?;
    let issuer = Issuer::from_ca_cert_pem(text, key).or(Err(NO_AUTHORITY))?;
    // rcgen cannot repeat every subject exactly, and handshakes would refuse what it then signs.
    let trial =
        CertificateParams::default().signed_by(issuer.key(), &issuer).or(Err(NO_AUTHORITY))?;
    match X509Certificate::from_der(trial.der()) {
        Ok((_, trial)) if trial.issuer().as_raw() == own.subject().as_raw() => Ok(issuer),
        _ => Err(
            "has a subject that replicas cannot sign with: each field, such as DC or OU, may occur only once",
        ),
    }
}

/// A public key whose owner has asked for a certificate.
pub(crate) struct RequestedKey(SubjectPublicKeyInfo);

impl RequestedKey {
    /// Checks the signature of a PKCS #10 request, and drops everything but its key.
    pub(crate) fn parse(request: &[u8]) -> Result<RequestedKey, Malformed> {
        // rcgen's own reader also interprets names and extensions, which a stranger chooses.
        let signed = X509CertificationRequest::from_der(request)
            .ok()
            .filter(|(_, parsed)| parsed.verify_signature().is_ok());
        match signed.map(|(_, parsed)| {
            SubjectPublicKeyInfo::from_der(parsed.certification_request_info.subject_pki.raw)
        }) {
            Some(Ok(key)) if key.algorithm() == &PKCS_ECDSA_P256_SHA256 => Ok(RequestedKey(key)),
            _ => Err(Malformed::new(
                "signing.request",
                "",
                "is not a signed PKCS #10 request for an ECDSA P-256 key",
            )),
        }
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.0.subject_public_key_info())
    }
}

impl Signer {
    /// A certificate in PEM.
    pub(crate) fn sign(
        &self,
        node: &Identity,
        key: &RequestedKey,
        serial: u64,
        machine: Fingerprint,
    ) -> Result<String, rcgen::Error> {
        let issued = Moment::now();
        let expires = Moment::from_unix(issued.unix() + self.lifetime.as_secs());
        let enrolled = Enrolled { serial, issued, expires, machine, authority: self.key };
        let date = |moment: Moment| (UNIX_EPOCH + Duration::from_secs(moment.unix())).into();
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (date(issued), date(expires));
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "Quorate node");
        for uri in [node.to_string(), enrolled.to_string()] {
            params.subject_alt_names.push(SanType::URI(uri.try_into()?));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        Ok(params.signed_by(&key.0, &self.issuer)?.pem())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_authority_whose_certificates_would_work_is_taken() {
        let refusal = |is_ca, fields: &[DnType]| {
            let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
            params.is_ca = is_ca;
            fields.iter().for_each(|field| params.distinguished_name.push(field.clone(), "acme"));
            issuer(&params.self_signed(&key).unwrap().pem(), key).err()
        };
        let ca = || rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let twice = [DnType::OrganizationalUnitName, DnType::CustomDnType(vec![2, 5, 4, 11])];
        assert_eq!(refusal(ca(), &twice[..1]), None);
        assert!(refusal(ca(), &twice).unwrap().contains("only once"));
        assert!(refusal(rcgen::IsCa::NoCa, &[]).unwrap().contains("of an authority"));
    }

    #[test]
    fn no_damaged_request_yields_another_key() {
        let request = |key: &KeyPair| {
            CertificateParams::default().serialize_request(key).unwrap().der().to_vec()
        };
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let (whole, expected) = (request(&key), Fingerprint::of(&key.subject_public_key_info()));
        assert_eq!(RequestedKey::parse(&whole).unwrap().fingerprint(), expected);
        for at in 0..whole.len() {
            assert!(RequestedKey::parse(&whole[..at]).is_err());
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert!(RequestedKey::parse(&damaged).iter().all(|key| key.fingerprint() == expected));
        }
        assert!(
            RequestedKey::parse(&request(&KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap()))
                .is_err()
        );
    }
}
