//! The client, time limit and output format of one run.

use std::time::Duration;

use quorate_client::{Client, Endpoint};
use quorate_proto::v1::Consistency;

use crate::error::{Error, Result};
use crate::options::Options;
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
pub struct Session {
    /// For all calls.
    pub client: Client,
    /// The replicas.
    pub endpoints: Vec<Endpoint>,
    /// How results are written.
    pub output: Output,
    /// For the field `consistency` of reads.
    pub consistency: i32,
    /// When the operator's certificate ends, in seconds since 1970; 0 without one.
    pub certificate_expires_s: u64,
    timeout: Option<Duration>,
    budget: Duration,
    /// Whether the endpoints are port-forwards of this run.
    forwarded: bool,
}

impl Session {
    /// For the replicas that `--endpoints` names. Reads the certificates, and does not connect yet.
    pub fn open(options: &Options) -> Result<Session> {
        if options.kubeconfig.is_some() || options.kube_context.is_some() {
            return Err(Error::TwoClusters);
        }
        Session::new(options, options.endpoints.clone(), options.tls()?)
    }

    /// For replicas and certificates that were found in another way. Endpoints that the options lack are port-forwards.
    pub fn new(
        options: &Options,
        endpoints: Vec<Endpoint>,
        tls: Option<quorate_tls::Client>,
    ) -> Result<Session> {
        let timeout = options.timeout.map(|timeout| timeout.min(MAX_TIMEOUT));
        let forwarded = options.endpoints.is_empty();
        let default = if forwarded { DEFAULT_FORWARDED_TIMEOUT } else { DEFAULT_TIMEOUT };
        let budget = timeout.unwrap_or(default);
        let mut client = quorate_client::Options::new(endpoints.clone());
        let certificate_expires_s = tls.as_ref().map_or(0, |tls| tls.expires().unix());
        client.tls = tls;
        // One limit for everything, the connection included: replicas may be far away, or busy.
        client.connect_timeout = budget;
        let client = Client::new(client)?;
        let consistency =
            if options.stale { Consistency::Stale } else { Consistency::Unspecified }.into();
        Ok(Session {
            client,
            endpoints,
            output: options.output(),
            consistency,
            certificate_expires_s,
            timeout,
            budget,
            forwarded,
        })
    }

    /// An endpoint as results show it. The local port of a port-forward is gone when the command ends.
    pub fn shown(&self, endpoint: &Endpoint) -> Endpoint {
        let mut shown = endpoint.clone();
        if self.forwarded {
            shown.address = format!("pod/{}", endpoint.name);
        }
        shown
    }

    /// Whether reads do without a leader.
    pub fn is_stale(&self) -> bool {
        self.consistency == i32::from(Consistency::Stale)
    }

    /// Time limit of a call.
    pub fn budget(&self) -> Duration {
        self.budget
    }

    /// Whether the operator has given a time limit.
    pub fn has_timeout(&self) -> bool {
        self.timeout.is_some()
    }

    /// Time limit of `cluster init`, until the cluster has a leader.
    pub(crate) fn init_budget(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_INIT_TIMEOUT)
    }
}
