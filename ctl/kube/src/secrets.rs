//! Reads and writes the Secrets with certificates.

use std::path::PathBuf;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use quorate_ctl_core::certs::{ADMIN_SECRET, Issued, certificate_file, key_file};
use quorate_tls::Pem;

use crate::{Kubernetes, KubernetesError, Result, metadata};

/// The text files in a Secret, which need not exist yet.
pub(crate) struct SecretFiles {
    secret: Secret,
    /// Its name in messages.
    pub(crate) origin: PathBuf,
    changed: bool,
}

impl SecretFiles {
    pub(crate) async fn read(kubernetes: &Kubernetes, name: &str) -> Result<SecretFiles> {
        let new = || Secret { metadata: metadata(name), ..Secret::default() };
        let secret = kubernetes.get(name).await?.unwrap_or_else(new);
        let origin = format!("Secret {}/{name}", kubernetes.namespace).into();
        Ok(SecretFiles { secret, origin, changed: false })
    }

    pub(crate) fn exists(&self) -> bool {
        self.secret.metadata.resource_version.is_some()
    }

    /// The text of a file; empty if there is none.
    pub(crate) fn get(&self, file: &str) -> &str {
        let bytes = self.secret.data.as_ref().and_then(|data| data.get(file));
        let text = bytes.and_then(|bytes| str::from_utf8(&bytes.0).ok()).unwrap_or_default();
        text.trim_start_matches('\u{feff}')
    }

    /// The `STEM` of each file `STEM.crt` that has a key beside it.
    pub(crate) fn stems(&self) -> Vec<String> {
        let files = self.secret.data.iter().flat_map(|data| data.keys());
        let stems = files.filter_map(|file| file.strip_suffix(".crt"));
        stems.filter(|stem| !self.get(&key_file(stem)).is_empty()).map(str::to_owned).collect()
    }

    pub(crate) fn set(&mut self, file: &str, text: &str) {
        self.changed |= self.get(file) != text;
        self.secret.data.get_or_insert_default().insert(file.to_owned(), ByteString(text.into()));
    }

    /// Sets the files `STEM.crt` and `STEM.key`.
    pub(crate) fn set_certificate(&mut self, stem: &str, issued: &Issued) {
        self.set(&certificate_file(stem), &issued.certificate);
        self.set(&key_file(stem), &issued.key);
    }

    /// The files `STEM.crt` and `STEM.key`, with the trusted authorities.
    pub(crate) fn pem(&self, stem: &str) -> Pem {
        let (certificate, key) = (self.get(&certificate_file(stem)), self.get(&key_file(stem)));
        Pem::inline(&self.origin, self.get("ca.crt"), certificate, key)
    }

    /// Writes the Secret, if a file has changed.
    pub(crate) async fn save(&mut self, kubernetes: &Kubernetes) -> Result<()> {
        if !self.changed {
            return Ok(());
        }
        // As in `certs secrets`, since the type cannot be changed later.
        if !self.exists() && self.secret.data.iter().any(|data| data.contains_key("tls.crt")) {
            self.secret.type_ = Some("kubernetes.io/tls".to_owned());
        }
        self.secret = kubernetes.put(&self.secret).await?;
        self.changed = false;
        Ok(())
    }
}

impl Kubernetes {
    /// The admin certificate of the namespace. It stays in memory.
    pub(crate) async fn admin_certificate(&self) -> Result<Pem> {
        let secret = SecretFiles::read(self, ADMIN_SECRET).await?;
        if !secret.exists() {
            return Err(KubernetesError::NoAdminSecret(self.namespace.clone()));
        }
        Ok(secret.pem("tls"))
    }
}
