//! The certificate authority of all tests. It also issues certificates that no real CA should issue.
//!
//! Functions without a `Result` panic if a key, a certificate or a temporary folder cannot be made.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use quorate_tls::{Client, Enrolled, Fingerprint, Moment, Pem, Source};
pub use rcgen::ExtendedKeyUsagePurpose::{self as Purpose, ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
    SignatureAlgorithm,
};
use tempfile::TempDir;

/// In seconds.
pub const DAY: i64 = 86_400;

/// A CA, and the folder of the certificates that it issues as files.
pub struct Authority {
    /// Its certificate.
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// A temporary one is removed with the CA.
    folder: Box<dyn AsRef<Path> + Send + Sync>,
}

/// The contents of a certificate. With one URI, the defaults make a valid one.
pub struct Leaf<'a> {
    /// Its identities, such as `quorate://node/*`.
    pub uris: &'a [&'a str],
    /// Host names, for clients of other programs.
    pub hosts: &'a [&'a str],
    /// The first and the last moment, in seconds from now.
    pub valid: (i64, i64),
    /// Its extended key usages.
    pub usages: &'a [Purpose],
}

impl Default for Leaf<'_> {
    /// It is valid for so long that tests may change clocks.
    fn default() -> Self {
        Leaf {
            uris: &[],
            hosts: &[],
            valid: (-10_000 * DAY, 40_000 * DAY),
            usages: &[ServerAuth, ClientAuth],
        }
    }
}

/// A certificate and its key, as PEM.
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The key.
    pub key: String,
}

/// The files that a client or a server needs for TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificate of the trusted CA.
    pub ca: PathBuf,
    /// The certificate.
    pub certificate: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
}

impl Authority {
    /// A new CA with a temporary folder. All have the same name, as may happen in practice.
    #[expect(clippy::new_without_default, reason = "no two are equal")]
    pub fn new() -> Authority {
        Authority::with_keys(&rcgen::PKCS_ECDSA_P256_SHA256)
    }

    /// The same with another kind of keys, also in its certificates.
    pub fn with_keys(algorithm: &'static SignatureAlgorithm) -> Authority {
        let key = KeyPair::generate_for(algorithm).expect("a key");
        let params = of_authority("test CA", BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Authority::temporary(pem, Issuer::new(params, key))
    }

    /// An intermediate CA, with these extended key usages.
    pub fn below(&self, usages: &[Purpose]) -> Authority {
        let mut params = of_authority("test CA below", BasicConstraints::Constrained(0));
        params.extended_key_usages = usages.to_vec();
        let (pem, key) = self.sign_with_new_key(&params);
        Authority::temporary(pem, Issuer::new(params, key))
    }

    fn temporary(pem: String, issuer: Issuer<'static, KeyPair>) -> Authority {
        let folder = TempDir::new().expect("a temporary folder");
        fs::write(folder.path().join("ca.crt"), &pem).expect("a temporary file");
        Authority { pem, issuer, folder: Box::new(folder) }
    }

    /// A new CA with a folder that stays.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn create(folder: &Path) -> Result<Authority> {
        let authority = Authority { folder: Box::new(folder.to_owned()), ..Authority::new() };
        fs::create_dir_all(folder)?;
        fs::write(folder.join("ca.crt"), &authority.pem)?;
        Ok(authority)
    }

    /// The CA that `quoratectl certs init` has created in that folder.
    ///
    /// # Errors
    /// There is none.
    pub fn open(folder: &Path) -> Result<Authority> {
        let pem = fs::read_to_string(folder.join("ca.crt"))?;
        let key = KeyPair::from_pem(&fs::read_to_string(folder.join("ca.key"))?)?;
        let issuer = Issuer::from_ca_cert_pem(&pem, key)?;
        Ok(Authority { pem, issuer, folder: Box::new(folder.to_owned()) })
    }

    /// Makes a certificate with these contents.
    pub fn sign(&self, leaf: &Leaf<'_>) -> Issued {
        let ascii = |name: &str| name.try_into().expect("a name in ASCII");
        let uris = leaf.uris.iter().map(|uri| SanType::URI(ascii(uri)));
        let hosts = leaf.hosts.iter().map(|host| SanType::DnsName(ascii(host)));
        let at = |seconds: i64| {
            let (now, by) = (SystemTime::now(), Duration::from_secs(seconds.unsigned_abs()));
            if seconds < 0 { now - by } else { now + by }.into()
        };
        let mut params = CertificateParams::default();
        params.subject_alt_names = hosts.chain(uris).collect();
        (params.not_before, params.not_after) = (at(leaf.valid.0), at(leaf.valid.1));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = leaf.usages.to_vec();
        let (certificate, key) = self.sign_with_new_key(&params);
        Issued { certificate, key: key.serialize_pem() }
    }

    fn sign_with_new_key(&self, params: &CertificateParams) -> (String, KeyPair) {
        let key = KeyPair::generate_for(self.issuer.key().algorithm()).expect("a key");
        (params.signed_by(&key, &self.issuer).expect("a certificate").pem(), key)
    }

    /// Makes a valid certificate for an identity.
    pub fn named(&self, identity: &str) -> Issued {
        self.sign(&Leaf { uris: &[identity], ..Leaf::default() })
    }

    /// Makes a certificate as replicas do for a node, with its first and last moment in seconds from now.
    pub fn enrolled(&self, identity: &str, valid: (i64, i64)) -> Issued {
        let at = |seconds| Moment::from_unix(Moment::now().unix().saturating_add_signed(seconds));
        let (machine, authority) = (Fingerprint::of(b""), self.fingerprint());
        let enrolled =
            Enrolled { serial: 1, issued: at(valid.0), expires: at(valid.1), machine, authority };
        // The clock may reach the next second meanwhile.
        self.sign(&Leaf {
            uris: &[identity, &enrolled.to_string()],
            valid: (valid.0 - 60, valid.1),
            ..Leaf::default()
        })
    }

    /// The fingerprint of its key.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&rcgen::PublicKeyData::subject_public_key_info(self.issuer.key()))
    }

    /// Its own certificate and key.
    pub fn own(&self) -> Issued {
        Issued { certificate: self.pem.clone(), key: self.issuer.key().serialize_pem() }
    }

    /// Makes a certificate that expired on 2020-02-01.
    pub fn expired(&self, identity: &str) -> Issued {
        let noon = UNIX_EPOCH + Duration::from_secs(1_580_558_400);
        let end = -noon.elapsed().expect("a clock after 2020").as_secs().cast_signed();
        self.sign(&Leaf { uris: &[identity], valid: (end - DAY, end), ..Leaf::default() })
    }

    /// Issues a valid certificate for an identity, in files with that name.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn issue(&self, identity: &str, name: &str) -> Result<Files> {
        let files = self.files(name);
        files.replace(&self.named(identity))?;
        Ok(files)
    }

    /// Issues a valid certificate for an identity, in files that are named after it.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn issue_named(&self, identity: &str) -> Result<Files> {
        let name = identity.trim_start_matches("quorate://");
        self.issue(identity, &name.replace(|c: char| !c.is_ascii_alphanumeric(), "-"))
    }

    /// The files of the certificate that was issued with that name.
    pub fn files(&self, name: &str) -> Files {
        Files::in_folder((*self.folder).as_ref(), name)
    }
}

fn of_authority(name: &str, constraints: BasicConstraints) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(constraints);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

impl Issued {
    /// As a node file has it, with the certificates of the trusted CAs.
    pub fn inline(&self, ca: &str) -> Pem {
        Pem::inline(Path::new("/etc/node.json"), ca, &self.certificate, &self.key)
    }
}

/// Replaces a file atomically.
///
/// # Errors
/// The file system refuses.
pub fn replace(file: &Path, text: &str) -> Result<()> {
    let new = file.with_extension("new");
    fs::write(&new, text).with_context(|| new.display().to_string())?;
    fs::rename(&new, file).with_context(|| file.display().to_string())
}

impl Files {
    /// `ca.crt`, `NAME.crt` and `NAME.key` in a folder.
    pub fn in_folder(folder: &Path, name: &str) -> Files {
        let file = |end| folder.join(format!("{name}.{end}"));
        Files { ca: folder.join("ca.crt"), certificate: file("crt"), key: file("key") }
    }

    /// Replaces key and certificate, but not the trusted CA.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn replace(&self, issued: &Issued) -> Result<()> {
        // The key first, as when files in use are replaced: the pair is complete with the certificate.
        replace(&self.key, &issued.key)?;
        replace(&self.certificate, &issued.certificate)
    }

    /// The paths, for a client or a server that reads the files again when they change.
    pub fn source(&self) -> Source {
        let Files { ca, certificate, key } = self.clone();
        Source { ca, certificate, key }
    }

    /// The flags of `quorate-server` and `quoratectl` for these files.
    pub fn arguments(&self) -> Vec<String> {
        [("--tls-ca", &self.ca), ("--tls-cert", &self.certificate), ("--tls-key", &self.key)]
            .iter()
            .flat_map(|(flag, file)| [(*flag).to_owned(), file.display().to_string()])
            .collect()
    }

    /// Reads the files.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn pem(&self) -> Result<Pem> {
        Ok(Pem::read(&self.ca, &self.certificate, &self.key)?)
    }

    /// A TLS client with this certificate.
    ///
    /// # Errors
    /// The files cannot be read, or are not valid.
    pub fn client(&self) -> Result<Client> {
        Ok(Client::new(&self.pem()?)?)
    }
}
