//! The calls of an agent that enrols, one by one.

use anyhow::{Result, bail, ensure};
use quorate_client::{Client, Endpoint, Options};
use quorate_proto::v1;
use quorate_testbed::certificates::Issued;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::tokens::TokenSigner;
use quorate_tls::Identity;
use rcgen::{CertificateParams, KeyPair};

/// A cluster with TLS and the pool `blue`.
pub(super) async fn start(replicas: usize, lifetime_s: u64) -> Result<Cluster> {
    let config = Config::with_arguments(&format!("--node-certificate-s={lifetime_s}"));
    let cluster = Cluster::start(Config { replicas, tls: true, ..config }).await?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    Ok(cluster)
}

/// Registers a new Kubernetes cluster.
pub(super) async fn register(cluster: &Cluster, name: &str) -> Result<TokenSigner> {
    let signer = TokenSigner::default();
    cluster.client().register_cluster(signer.registration(name), PATIENCE).await?;
    Ok(signer)
}

/// Checks that something failed with these words.
pub(crate) fn refused<T>(result: Result<T, impl Into<anyhow::Error>>, words: &str) -> Result<()> {
    let Err(error) = result else { bail!("it succeeded instead of saying {words:?}") };
    let error = format!("{:#}", error.into());
    ensure!(error.contains(words), "no {words:?} in {error}");
    Ok(())
}

pub(super) fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

/// A machine that calls a cluster as one of its nodes.
#[derive(Clone)]
pub(crate) struct Applicant {
    pub(super) node: v1::Node,
    pub(super) machine: (&'static str, &'static str),
    pub(super) endpoints: Vec<Endpoint>,
    pub(super) anonymous: quorate_tls::Client,
    pub(super) ca: String,
}

impl Applicant {
    pub(crate) fn new(cluster: &Cluster, kubernetes: &str, name: &str) -> Result<Applicant> {
        let authority = cluster.authority()?;
        Ok(Applicant {
            node: v1::Node { cluster: kubernetes.into(), name: name.into() },
            machine: ("m1", "h1"),
            endpoints: cluster.endpoints(),
            anonymous: quorate_tls::Client::enrolling(
                &authority.files("").ca,
                Identity::of_node(kubernetes, name)?,
            )?,
            ca: authority.pem.clone(),
        })
    }

    pub(super) fn tls(&self, own: &Issued) -> Result<quorate_tls::Client> {
        Ok(quorate_tls::Client::new(&own.inline(&self.ca))?)
    }

    pub(super) fn client(&self, own: &Issued) -> Result<Client> {
        self.connect(self.tls(own)?)
    }

    fn connect(&self, tls: quorate_tls::Client) -> Result<Client> {
        Ok(Client::new(Options { tls: Some(tls), ..Options::new(self.endpoints.clone()) })?)
    }

    /// The request asks to become an admin, which the replicas must ignore.
    fn signing(&self, key: &KeyPair) -> Result<Option<v1::SigningRequest>> {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![rcgen::SanType::URI("quorate://admin/root".try_into()?)];
        let request = params.serialize_request(key)?.der().to_vec();
        Ok(Some(v1::SigningRequest {
            request,
            machine_id: self.machine.0.into(),
            hardware_id: self.machine.1.into(),
        }))
    }

    pub(super) fn request(&self, token: &str, key: &KeyPair) -> Result<v1::EnrolRequest> {
        Ok(v1::EnrolRequest {
            node: Some(self.node.clone()),
            signing: self.signing(key)?,
            token: token.trim().into(),
        })
    }

    pub(crate) async fn enrol(&self, token: &str) -> Result<Issued> {
        let key = new_key()?;
        let answer = self
            .connect(self.anonymous.clone())?
            .enrol(self.request(token, &key)?, PATIENCE)
            .await?;
        Ok(Issued { certificate: answer.certificate, key: key.serialize_pem() })
    }

    pub(super) async fn renew(&self, own: &Issued) -> Result<Issued> {
        let key = new_key()?;
        let request = v1::RenewCertificateRequest { signing: self.signing(&key)? };
        let answer = self.client(own)?.renew_certificate(request, PATIENCE).await?;
        Ok(Issued { certificate: answer.certificate, key: key.serialize_pem() })
    }

    pub(super) async fn ping(&self, own: &Issued) -> Result<()> {
        Ok(self.client(own)?.ping(v1::PingRequest::default(), PATIENCE).await.map(drop)?)
    }

    /// The request of an ADD on this node.
    pub(super) fn add(&self, container: &str) -> v1::AllocateRequest {
        use quorate_testbed::requests::{allocate, attachment};
        allocate(
            &v1::Attachment { node: Some(self.node.clone()), ..attachment("", "blue", container) },
            "blue",
        )
    }
}
