//! A certificate authority for tests.

pub(crate) mod meeting;

use std::path::Path;

use quorate_tls::{Pem, Source};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use tempfile::TempDir;

pub(crate) const DAY: i64 = 86_400;

pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) pem: String,
}

/// The contents of a certificate. The defaults make a valid one.
pub(crate) struct Leaf<'a> {
    pub(crate) uris: &'a [&'a str],
    /// Seconds from now.
    pub(crate) valid: (i64, i64),
    pub(crate) usages: &'a [ExtendedKeyUsagePurpose],
}

pub(crate) const BOTH: &[ExtendedKeyUsagePurpose] =
    &[ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

impl Default for Leaf<'_> {
    fn default() -> Self {
        Leaf { uris: &[], valid: (-DAY, DAY), usages: BOTH }
    }
}

/// Certificate and key.
pub(crate) struct Issued {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl Authority {
    /// All test CAs have the same name, as may happen in practice.
    pub(crate) fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "test CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Authority { issuer: Issuer::new(params, key), pem }
    }

    pub(crate) fn issue(&self, leaf: &Leaf<'_>) -> Issued {
        let mut params = CertificateParams::default();
        let uri = |uri: &&str| SanType::URI((*uri).try_into().unwrap());
        params.subject_alt_names = leaf.uris.iter().map(uri).collect();
        let now = std::time::SystemTime::now();
        let at = |seconds: i64| {
            let by = std::time::Duration::from_secs(seconds.unsigned_abs());
            if seconds < 0 { now - by } else { now + by }
        };
        params.not_before = at(leaf.valid.0).into();
        params.not_after = at(leaf.valid.1).into();
        params.extended_key_usages = leaf.usages.to_vec();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap().pem();
        Issued { certificate, key: key.serialize_pem() }
    }

    /// An intermediate CA, with the given extended key usages.
    pub(crate) fn below(&self, usages: &[ExtendedKeyUsagePurpose]) -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "test CA below");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages = usages.to_vec();
        let key = KeyPair::generate().unwrap();
        let pem = params.signed_by(&key, &self.issuer).unwrap().pem();
        Authority { issuer: Issuer::new(params, key), pem }
    }

    /// A replica's certificate that expires after so many days, which identifies it.
    pub(crate) fn lasting(&self, days: i64) -> Issued {
        self.issue(&Leaf {
            uris: &["quorate://peer/a"],
            valid: (-DAY, days * DAY),
            ..Leaf::default()
        })
    }

    pub(crate) fn named(&self, uri: &str) -> Issued {
        self.issue(&Leaf { uris: &[uri], ..Leaf::default() })
    }
}

/// Whether the certificate expires in that many days.
pub(crate) fn lasts(days: i64, end: quorate_tls::Moment) -> bool {
    let left = end.unix().saturating_sub(quorate_tls::Moment::now().unix());
    left.abs_diff(days.unsigned_abs() * DAY.unsigned_abs()) < 3_600
}

/// A folder with `ca.crt`, `tls.crt` and `tls.key`.
pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new(ca: &str, issued: &Issued) -> Folder {
        let folder = Folder(tempfile::tempdir().unwrap());
        folder.write(ca, issued);
        folder
    }

    pub(crate) fn write(&self, ca: &str, issued: &Issued) {
        std::fs::write(self.path("ca.crt"), ca).unwrap();
        std::fs::write(self.path("tls.crt"), &issued.certificate).unwrap();
        std::fs::write(self.path("tls.key"), &issued.key).unwrap();
    }

    pub(crate) fn path(&self, name: &str) -> std::path::PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn source(&self) -> Source {
        Source {
            ca: self.path("ca.crt"),
            certificate: self.path("tls.crt"),
            key: self.path("tls.key"),
        }
    }
}

pub(crate) fn inline(ca: &str, issued: &Issued) -> Pem {
    Pem::inline(Path::new("/etc/node.json"), ca, &issued.certificate, &issued.key)
}
