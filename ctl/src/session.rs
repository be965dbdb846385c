//! The client, time limit and output format of one run.

use std::time::Duration;

use quorate_client::{Client, Endpoint, Options};
use quorate_proto::v1::Consistency;

use crate::cli::Cli;
use crate::error::{Error, Result};
#[cfg(feature = "kubernetes")]
use crate::kubernetes::Kubernetes;
use crate::output::Output;

/// Time limit of a command without `--timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
/// The same through port-forwards, which take several round trips to the API server.
const DEFAULT_FORWARDED_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit of `cluster init`, which syncs several disks and then waits for an election.
const DEFAULT_INIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Highest time limit. Longer ones mean "for ever", and would overflow the clock.
const MAX_TIMEOUT: Duration = Duration::from_secs(86_400);

/// One run of the program.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) output: Output,
    /// For the field `consistency` of reads.
    pub(crate) consistency: i32,
    /// When the operator's certificate ends, in seconds since 1970; 0 without one.
    pub(crate) certificate_expires_s: u64,
    timeout: Option<Duration>,
    budget: Duration,
    /// Whether the endpoints are port-forwards of this run.
    forwarded: bool,
}

impl Session {
    /// Finds the replicas and reads the certificates. Does not connect to a replica yet.
    pub(crate) async fn open(cli: &Cli) -> Result<Session> {
        if !cli.endpoints.is_empty() {
            let names_kubernetes = cli.kubeconfig.is_some() || cli.kube_context.is_some();
            if names_kubernetes && !cli.command.runs_kubectl() {
                return Err(Error::TwoClusters);
            }
            return Session::new(cli, cli.endpoints.clone(), tls(cli)?);
        }
        // `--insecure` means a cluster on this machine.
        #[cfg(feature = "kubernetes")]
        if !cli.insecure
            && let Some(kubernetes) = Box::pin(Kubernetes::find(cli)).await?
        {
            return Box::pin(Session::through(cli, &kubernetes)).await;
        }
        Err(Error::NoEndpoint)
    }

    /// Takes from Kubernetes what the command line does not give: the replicas, the certificate, or both.
    #[cfg(feature = "kubernetes")]
    pub(crate) async fn through(cli: &Cli, kubernetes: &Kubernetes) -> Result<Session> {
        let endpoints = if cli.endpoints.is_empty() {
            kubernetes.forward_replicas().await?
        } else {
            cli.endpoints.clone()
        };
        let tls = match tls(cli) {
            Err(Error::NoSecurity) => {
                Some(quorate_tls::Client::new(&kubernetes.admin_certificate().await?)?)
            }
            given => given?,
        };
        Session::new(cli, endpoints, tls)
    }

    fn new(
        cli: &Cli,
        endpoints: Vec<Endpoint>,
        tls: Option<quorate_tls::Client>,
    ) -> Result<Session> {
        let timeout = cli.timeout.map(|timeout| timeout.min(MAX_TIMEOUT));
        let forwarded = cli.endpoints.is_empty();
        let default = if forwarded { DEFAULT_FORWARDED_TIMEOUT } else { DEFAULT_TIMEOUT };
        let budget = timeout.unwrap_or(default);
        let mut options = Options::new(endpoints.clone());
        let certificate_expires_s = tls.as_ref().map_or(0, |tls| tls.expires().unix());
        options.tls = tls;
        // One limit for everything, the connection included: replicas may be far away, or busy.
        options.connect_timeout = budget;
        let client = Client::new(options)?;
        let consistency =
            if cli.stale { Consistency::Stale } else { Consistency::Unspecified }.into();
        Ok(Session {
            client,
            endpoints,
            output: cli.output(),
            consistency,
            certificate_expires_s,
            timeout,
            budget,
            forwarded,
        })
    }

    /// An endpoint as results show it. The local port of a port-forward is gone when the command ends.
    pub(crate) fn shown(&self, endpoint: &Endpoint) -> Endpoint {
        let mut shown = endpoint.clone();
        if self.forwarded {
            shown.address = format!("pod/{}", endpoint.name);
        }
        shown
    }

    /// Whether reads do without a leader.
    pub(crate) fn is_stale(&self) -> bool {
        self.consistency == i32::from(Consistency::Stale)
    }

    /// Time limit of a call.
    pub(crate) fn budget(&self) -> Duration {
        self.budget
    }

    /// Whether the operator has given a time limit.
    pub(crate) fn has_timeout(&self) -> bool {
        self.timeout.is_some()
    }

    /// Time limit of `cluster init`, until the cluster has a leader.
    pub(crate) fn init_budget(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_INIT_TIMEOUT)
    }
}

/// The certificates of the command line: all three files, or none with `--insecure`.
fn tls(cli: &Cli) -> Result<Option<quorate_tls::Client>> {
    match (&cli.tls_ca, &cli.tls_cert, &cli.tls_key, cli.insecure) {
        (None, None, None, true) => Ok(None),
        (None, None, None, false) => Err(Error::NoSecurity),
        (_, _, _, true) => Err(Error::BothSecurities),
        (Some(ca), Some(certificate), Some(key), false) => {
            let pem = quorate_tls::Pem::read(ca, certificate, key)?;
            Ok(Some(quorate_tls::Client::new(&pem)?))
        }
        (ca, certificate, _, false) => Err(Error::TlsMissing(match (ca, certificate) {
            (None, _) => "ca",
            (_, None) => "cert",
            (_, _) => "key",
        })),
    }
}
