//! Renews the certificates in the chart's Secrets at once. The chart's own job renews them only when they end soon.

use quorate_ctl_core::certs::{
    self, ADMIN_SECRET, AUTHORITY_SECRET, Authority, BACKUP_SECRET, CONTROLLER_SECRET,
    CertificateInfo, NODE_SECRET, SERVER_SECRET, certificate_file,
};
use quorate_ctl_core::error::Result;

use crate::SecretFiles;
use crate::installation::Installation;

/// Who makes the certificates of an installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Issuer {
    /// The chart's job, with the authority in a Secret.
    Chart,
    /// cert-manager.
    CertManager,
    /// The operator, with an authority outside the cluster.
    Operator,
}

/// The result of a renewal. Each certificate is named `SECRET/FILE`.
#[derive(Debug, Default)]
pub struct Renewal {
    /// The new certificates.
    pub renewed: Vec<(String, CertificateInfo)>,
    /// The certificates that another authority has signed, and that were left alone.
    pub foreign: Vec<String>,
}

impl Installation {
    /// Who makes its certificates.
    pub async fn issuer(&self) -> Result<Issuer> {
        let exists =
            async |name| SecretFiles::read(&self.0, name).await.map(|secret| secret.exists());
        Ok(match (exists(SERVER_SECRET).await?, exists(AUTHORITY_SECRET).await?) {
            (true, true) => Issuer::Chart,
            (true, false) => Issuer::Operator,
            // cert-manager gives each replica a Secret of its own.
            (false, _) => Issuer::CertManager,
        })
    }

    /// Renews each certificate that the chart's authority has signed. Old and new certificates work together, so it may
    /// stop at any point.
    pub async fn renew_certificates(&self, days: Option<u32>) -> Result<Renewal> {
        let own = SecretFiles::read(&self.0, AUTHORITY_SECRET).await?;
        let authority = Authority::open(&own.origin, own.get("tls.crt"), own.get("tls.key"))?;
        let mut renewal = Renewal::default();
        for name in [SERVER_SECRET, NODE_SECRET, ADMIN_SECRET, BACKUP_SECRET, CONTROLLER_SECRET] {
            let mut secret = SecretFiles::read(&self.0, name).await?;
            for stem in secret.stems() {
                let file = certificate_file(&stem);
                let place = format!("{name}/{file}");
                let Some(issued) = authority.renew(&secret.origin, secret.get(&file), days)? else {
                    renewal.foreign.push(place);
                    continue;
                };
                renewal.renewed.push((
                    place,
                    certs::parse(&secret.origin, &issued.certificate)?.swap_remove(0),
                ));
                secret.set_certificate(&stem, &issued);
            }
            secret.save(&self.0).await?;
        }
        Ok(renewal)
    }
}
