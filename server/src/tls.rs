//! The certificate of this replica.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_tls::{Identity, Role, Source};

use crate::enrolment::authority::{AuthorityError, NodeAuthority};
use crate::settings::{Settings, SettingsError, Transport};

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The settings are wrong.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The files cannot be used.
    #[error(transparent)]
    Files(#[from] quorate_tls::Error),
    /// The authority for nodes cannot be used.
    #[error("cannot use the authority for nodes (--node-ca-cert and --node-ca-key)")]
    NodeAuthority(#[from] AuthorityError),
    /// The certificate belongs to another replica.
    #[error(
        "the certificate in {} is for {found}, but this replica has --name {name}. Give it a certificate for quorate://peer/{name}, or correct --name",
        .file.display()
    )]
    OtherReplica {
        /// File of the certificate.
        file: PathBuf,
        /// Identity in the certificate.
        found: Identity,
        /// Name of this replica.
        name: String,
    },
}

/// Reads the certificate files. `None` if the replica runs without TLS.
pub fn open(settings: &Settings) -> Result<Option<quorate_tls::Server>, TlsError> {
    let Transport::Tls { ca, certificate, key } = settings.transport()? else { return Ok(None) };
    let (ca, certificate, key) = (ca.to_owned(), certificate.to_owned(), key.to_owned());
    let file = certificate.clone();
    let server = quorate_tls::Server::new(Source { ca, certificate, key })?;
    let found = server.identity();
    if found.role() != Role::Peer || found.name() != settings.name {
        return Err(TlsError::OtherReplica { file, found, name: settings.name.clone() });
    }
    Ok(Some(server))
}

/// Reads the authority for nodes. `None` if the settings name none, or the replica runs without TLS.
pub fn node_authority(
    settings: &Settings,
    server: Option<&quorate_tls::Server>,
) -> Result<Option<Arc<NodeAuthority>>, TlsError> {
    let (Some(server), Some(certificate), Some(key)) =
        (server, &settings.node_ca_cert, &settings.node_ca_key)
    else {
        return Ok(None);
    };
    let lifetime = Duration::from_secs(settings.node_certificate_s);
    Ok(Some(Arc::new(NodeAuthority::open(certificate, key, server.clone(), lifetime)?)))
}

/// Metric of the certificate's expiry.
#[derive(Debug)]
pub struct Expiry(pub quorate_tls::Server);

impl Collector for Expiry {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let help = "When this replica's certificate expires, in seconds since 1970";
        let unix = i64::try_from(self.0.expires().unix()).unwrap_or(i64::MAX);
        let gauge = ConstGauge::new(unix);
        let kind = prometheus_client::metrics::MetricType::Gauge;
        gauge.encode(encoder.encode_descriptor("certificate_expiry_seconds", help, None, kind)?)
    }
}
