//! The calls of an agent that enrols, one by one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_client::{Client, Endpoint, Options};
use quorate_proto::v1;
use quorate_tls::Identity;
use rcgen::{CertificateParams, KeyPair};
use tokio::sync::Semaphore;

use crate::certificates::{Authority, Issued};
use crate::cluster::{Cluster, PATIENCE};
use crate::kubernetes::tokens::TokenSigner;
use crate::requests::{allocate, attachment};

/// A key as an agent makes it.
///
/// # Errors
/// The system has no random numbers.
pub fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

/// A machine that calls a cluster as one of its nodes.
#[derive(Clone)]
pub struct Applicant {
    /// The node that it claims to be.
    pub node: v1::Node,
    /// Its machine id and hardware id.
    pub machine: (&'static str, &'static str),
    /// The replicas that it calls.
    pub endpoints: Vec<Endpoint>,
    /// Connects without a certificate.
    pub anonymous: quorate_tls::Client,
    /// The replicas' authority in PEM.
    pub ca: String,
}

impl Applicant {
    /// A machine of the Kubernetes cluster `kubernetes`.
    ///
    /// # Errors
    /// The cluster has no TLS, or a name is invalid.
    pub fn new(cluster: &Cluster, kubernetes: &str, name: &str) -> Result<Applicant> {
        Applicant::of(cluster.authority()?, cluster.endpoints(), kubernetes, name)
    }

    /// The same for replicas that are known only by their endpoints.
    ///
    /// # Errors
    /// A name is invalid.
    pub fn of(
        authority: &Authority,
        endpoints: Vec<Endpoint>,
        kubernetes: &str,
        name: &str,
    ) -> Result<Applicant> {
        Ok(Applicant {
            node: v1::Node { cluster: kubernetes.into(), name: name.into() },
            machine: ("m1", "h1"),
            endpoints,
            anonymous: quorate_tls::Client::enrolling(
                &authority.files("").ca,
                Identity::of_node(kubernetes, name)?,
            )?,
            ca: authority.pem.clone(),
        })
    }

    /// Connects with this certificate.
    ///
    /// # Errors
    /// The certificate is invalid.
    pub fn tls(&self, own: &Issued) -> Result<quorate_tls::Client> {
        Ok(quorate_tls::Client::new(&own.inline(&self.ca))?)
    }

    /// A client with this certificate.
    ///
    /// # Errors
    /// The certificate is invalid.
    pub fn client(&self, own: &Issued) -> Result<Client> {
        self.connect(self.tls(own)?)
    }

    /// A client without a certificate that tries each replica once, as an agent does.
    ///
    /// # Errors
    /// An endpoint is invalid.
    pub fn one_attempt(&self) -> Result<Client> {
        Ok(Client::new(Options {
            tls: Some(self.anonymous.clone()),
            max_attempts: u32::try_from(self.endpoints.len()).ok(),
            connect_timeout: Duration::from_secs(2),
            ..Options::new(self.endpoints.clone())
        })?)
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

    /// The request to enrol with a token.
    ///
    /// # Errors
    /// The key cannot sign.
    pub fn request(&self, token: &str, key: &KeyPair) -> Result<v1::EnrolRequest> {
        Ok(v1::EnrolRequest {
            node: Some(self.node.clone()),
            signing: self.signing(key)?,
            token: token.trim().into(),
        })
    }

    /// Enrols with a token and a new key.
    ///
    /// # Errors
    /// The cluster refuses, or does not answer.
    pub async fn enrol(&self, token: &str) -> Result<Issued> {
        let key = new_key()?;
        let answer = self
            .connect(self.anonymous.clone())?
            .enrol(self.request(token, &key)?, PATIENCE)
            .await?;
        Ok(Issued { certificate: answer.certificate, key: key.serialize_pem() })
    }

    /// Renews a certificate with a new key.
    ///
    /// # Errors
    /// The cluster refuses, or does not answer.
    pub async fn renew(&self, own: &Issued) -> Result<Issued> {
        self.renew_with(own, &new_key()?).await
    }

    /// The same with a given key, so that the call can be repeated.
    ///
    /// # Errors
    /// The cluster refuses, or does not answer.
    pub async fn renew_with(&self, own: &Issued, key: &KeyPair) -> Result<Issued> {
        let request = v1::RenewCertificateRequest { signing: self.signing(key)? };
        let answer = self.client(own)?.renew_certificate(request, PATIENCE).await?;
        Ok(Issued { certificate: answer.certificate, key: key.serialize_pem() })
    }

    /// Makes a call with this certificate.
    ///
    /// # Errors
    /// The cluster refuses, or does not answer.
    pub async fn ping(&self, own: &Issued) -> Result<()> {
        Ok(self.client(own)?.ping(v1::PingRequest::default(), PATIENCE).await.map(drop)?)
    }

    /// The request of an ADD on this node.
    pub fn add(&self, container: &str) -> v1::AllocateRequest {
        allocate(
            &v1::Attachment { node: Some(self.node.clone()), ..attachment("", "blue", container) },
            "blue",
        )
    }
}

/// Lets `count` nodes begin to enrol at the same moment, and returns how long the last one took. It is the hardest case:
/// all have one address, as behind NAT. Each waits between its attempts as an agent does.
///
/// # Errors
/// A node has no certificate after ten times [`PATIENCE`].
pub async fn enrol_at_once(cluster: &Cluster, count: usize, in_flight: usize) -> Result<Duration> {
    let (signer, mut requests) = (TokenSigner::default(), Vec::new());
    cluster.client().register_cluster(signer.registration("east"), PATIENCE).await?;
    for name in (0..count).map(|number| format!("node-{number}")) {
        let node = Applicant::new(cluster, "east", &name)?;
        requests.push((node.request(&signer.token(&name), &new_key()?)?, node));
    }
    let (mut nodes, began) = (tokio::task::JoinSet::new(), Instant::now());
    let turns = Arc::new(Semaphore::new(in_flight));
    for (request, node) in requests {
        let turns = turns.clone();
        nodes.spawn(async move {
            let mut pause = Duration::from_millis(250);
            loop {
                let turn = turns.acquire().await?;
                let answer =
                    node.one_attempt()?.enrol(request.clone(), Duration::from_secs(4)).await;
                drop(turn);
                if answer.is_ok() || began.elapsed() > 10 * PATIENCE {
                    return anyhow::Ok(answer.map(drop)?);
                }
                pause = (2 * pause).min(Duration::from_secs(30));
                tokio::time::sleep(pause.mul_f64(rand::random_range(0.5..=1.0))).await;
            }
        });
    }
    nodes.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(began.elapsed())
}
