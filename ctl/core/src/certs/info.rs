//! Reads certificates.

use std::path::Path;

use quorate_tls::{Fingerprint, Identity, Moment, Subject};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::error::Error;
use super::files::failed;

/// The fields of a certificate that `certs show` needs.
#[derive(Clone, Debug)]
pub struct CertificateInfo {
    /// Common name of the subject.
    pub common_name: String,
    /// The holder; `None` for a certificate that is not Quorate's.
    pub identity: Option<Identity>,
    /// Whether it may sign other certificates.
    pub authority: bool,
    /// Its host names.
    pub dns: Vec<String>,
    /// When it begins to be valid.
    pub not_before: Moment,
    /// When it expires.
    pub not_after: Moment,
    /// In DER, as in the certificate.
    pub public_key: Vec<u8>,
}

impl CertificateInfo {
    /// The name by which its key is revoked.
    pub fn key(&self) -> Subject {
        Subject::Key(Fingerprint::of(&self.public_key))
    }

    /// Whether it is valid at that moment.
    pub fn in_time(&self, now: Moment) -> bool {
        self.not_before <= now && now <= self.not_after
    }

    /// Whole days until it expires; negative if it has expired.
    pub fn days_left(&self, now: Moment) -> i64 {
        let seconds = i128::from(self.not_after.unix()) - i128::from(now.unix());
        // Always fits: seconds of 64 bits are fewer days.
        i64::try_from(seconds.div_euclid(86_400)).unwrap_or(i64::MAX)
    }
}

/// Reads the certificates of a file. Fails if there is none.
pub fn read(path: &Path) -> Result<Vec<CertificateInfo>, Error> {
    parse(path, &quorate_tls::pem::read_text(path).map_err(failed("read", path))?)
}

/// The certificates in a text, which errors call `path`. Fails if there is none.
pub fn parse(path: &Path, text: &str) -> Result<Vec<CertificateInfo>, Error> {
    let mut found = Vec::new();
    for section in Pem::iter_from_buffer(text.as_bytes()) {
        let section = section.map_err(|source| Error::NotPem { path: path.to_owned(), source })?;
        if section.label == "CERTIFICATE" {
            let damaged = |source| Error::Damaged { path: path.to_owned(), source };
            found.push(from_der(&section.contents).map_err(damaged)?);
        }
    }
    if found.is_empty() {
        return Err(Error::NoCertificate(path.to_owned()));
    }
    Ok(found)
}

fn from_der(der: &[u8]) -> Result<CertificateInfo, x509_parser::error::X509Error> {
    use x509_parser::error::X509Error;
    let (_rest, certificate) = X509Certificate::from_der(der).map_err(|error| match error {
        x509_parser::nom::Err::Error(error) | x509_parser::nom::Err::Failure(error) => error,
        x509_parser::nom::Err::Incomplete(_) => X509Error::InvalidCertificate,
    })?;
    let (mut uris, mut dns) = (Vec::new(), Vec::new());
    if let Some(names) = certificate.subject_alternative_name()? {
        for name in &names.value.general_names {
            match name {
                GeneralName::URI(uri) => uris.push((*uri).to_owned()),
                GeneralName::DNSName(name) => dns.push((*name).to_owned()),
                _ => {}
            }
        }
    }
    // Connections require exactly one, too.
    uris.retain(|uri| Identity::claimed_by(uri));
    let identity = match uris.as_slice() {
        [uri] => uri.parse().ok(),
        _ => None,
    };
    let moment = |seconds: i64| Moment::from_unix(u64::try_from(seconds).unwrap_or(0));
    let common_name = certificate.subject().iter_common_name().next();
    Ok(CertificateInfo {
        common_name: common_name.and_then(|name| name.as_str().ok()).unwrap_or("").to_owned(),
        identity,
        authority: certificate.is_ca(),
        dns,
        not_before: moment(certificate.validity().not_before.timestamp()),
        not_after: moment(certificate.validity().not_after.timestamp()),
        public_key: certificate.public_key().raw.to_vec(),
    })
}
