//! Certificates.

use std::path::Path;

use quorate_ctl_core::certs::{self, CertificateInfo, Folder, certificate_file, key_file};
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::escape;
use quorate_tls::Moment;
use serde::Serialize;

pub(super) fn list(
    folder: &Folder,
    stems: impl Iterator<Item = String>,
) -> certs::Result<CertificateList> {
    let mut certificates = Vec::new();
    for stem in stems {
        let key = folder.file(&key_file(&stem)).display().to_string();
        certificates.extend(shown(&folder.file(&certificate_file(&stem)), Some(key))?);
    }
    Ok(CertificateList { certificates })
}

pub(super) fn shown(
    file: &Path,
    key: Option<String>,
) -> certs::Result<impl Iterator<Item = Certificate>> {
    let name = file.display().to_string();
    let info = certs::read(file)?.into_iter();
    Ok(info.map(move |info| Certificate::new(name.clone(), key.clone(), info)))
}

/// A certificate in a file.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Certificate {
    file: String,
    /// The file of its key, if this command wrote one.
    key_file: Option<String>,
    /// `sha256:` and the hash of its public key, for `certs revoke`.
    key: String,
    /// The URI that names the holder. Null for certificates that are not Quorate's.
    identity: Option<String>,
    common_name: String,
    authority: bool,
    dns: Vec<String>,
    /// RFC 3339.
    not_before: String,
    /// RFC 3339.
    not_after: String,
    /// Negative after the certificate has expired.
    days_left: i64,
    /// Neither expired nor not valid yet.
    valid_now: bool,
}

impl Certificate {
    pub(super) fn new(
        file: String,
        key_file: Option<String>,
        info: CertificateInfo,
    ) -> Certificate {
        let now = Moment::now();
        Certificate {
            file,
            key_file,
            key: info.key().to_string(),
            days_left: info.days_left(now),
            valid_now: info.in_time(now),
            identity: info.identity.map(|identity| identity.to_string()),
            common_name: info.common_name,
            authority: info.authority,
            dns: info.dns,
            not_before: info.not_before.to_string(),
            not_after: info.not_after.to_string(),
        }
    }

    fn holder(&self) -> String {
        match &self.identity {
            Some(identity) => escape(identity),
            None if self.authority => format!("authority: {}", escape(&self.common_name)),
            None => format!("not a Quorate certificate: {}", escape(&self.common_name)),
        }
    }

    fn left(&self) -> Value {
        match (self.valid_now, self.days_left) {
            (true, days) => Value::Good(days.to_string()),
            (false, days) if days < 0 => Value::Bad(format!("{days}, expired")),
            (false, _) => Value::Bad("not valid yet".to_owned()),
        }
    }
}

/// Certificates, in the order of their files.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CertificateList {
    pub(crate) certificates: Vec<Certificate>,
}

impl CertificateList {
    /// Number of certificates that are expired or not valid yet.
    pub(crate) fn out_of_time(&self) -> usize {
        self.certificates.iter().filter(|certificate| !certificate.valid_now).count()
    }
}

impl View for CertificateList {
    fn table(&self, style: Style) -> String {
        let row = |certificate: &Certificate| -> [Value; 4] {
            [
                escape(&certificate.file).into(),
                certificate.holder().into(),
                certificate.not_after.as_str().into(),
                certificate.left(),
            ]
        };
        let header = ["FILE", "IDENTITY", "VALID UNTIL", "DAYS LEFT"];
        grid(style, header, self.certificates.iter().map(row), "no certificates")
    }
}
