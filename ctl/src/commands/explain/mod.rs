//! `quoratectl explain`

mod view;

use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{output, parse, query};
use quorate_ctl_kube::connect;
use quorate_netconf::cni::device;
use quorate_netconf::validate::pod::PodName;
use quorate_netconf::validate::report::NetworkReport;
use quorate_netconf::validate::{self, source};
use quorate_proto::v1::{self, EventKind};

use crate::verb::Verb;
use view::{Attempt, Explanation};

/// Most networks that are tried.
const MAX_NETWORKS: usize = 100;
/// Most changes, and most addresses, of a pod that are read.
const MAX_READ: usize = 1_000;

/// Show why a pod gets no address, or which one it would get
///
/// For a pod, it shows the addresses that the pod holds, and tries its refused ADDs again. With --config, it tries the
/// networks of a file. For each pool it shows what is left and who holds most, or why it does not fit.
/// Nothing is changed.
#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("subject").required(true).multiple(true)),
    override_usage = "quoratectl explain <NAMESPACE/NAME>\n       quoratectl explain --config <FILE> [OPTIONS]",
    after_help = "Example:\n  quoratectl explain shop/db-0\n  quoratectl explain --config blue.yaml --node worker-17 --pod shop/db-0"
)]
pub(crate) struct Explain {
    /// The pod
    #[arg(value_name = "NAMESPACE/NAME", value_parser = parse::pod, group = "subject")]
    name: Option<(String, String)>,
    /// The same, as an option
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse::pod, group = "subject", conflicts_with = "name")]
    pod: Option<(String, String)>,
    /// Network configurations, NetworkAttachmentDefinitions or profiles for DRANET, at most 100; - for standard input
    #[arg(long, value_name = "FILE", group = "subject")]
    config: Option<String>,
    /// The node of the pod; needed for pools with limits or subnets
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node, requires = "config")]
    node: Option<v1::Node>,
    /// The interface in the pod
    #[arg(long, value_name = "NAME", default_value = "net1", requires = "config")]
    ifname: String,
}

impl Verb for Explain {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Explain { name, pod, config, node, ifname } = self;
        let pod = name.or(pod);
        let explanation = match config {
            Some(file) => {
                of_config(session, file, pod, v1::Attachment { node, ifname, ..Default::default() })
                    .await?
            }
            None => of_pod(session, pod.unwrap_or_default()).await?,
        };
        output::write(session.output, &explanation)
    }
}

/// Why the file of `--config` cannot be used.
#[derive(Debug, thiserror::Error)]
enum ConfigError {
    #[error("{0}: {1}")]
    Syntax(String, source::Error),
    #[error("{0} contains no network for Quorate. `quorate validate {0}` shows what it contains")]
    NoNetwork(String),
    #[error("{0} contains more than {MAX_NETWORKS} networks: give only those of the pod")]
    TooMany(String),
}

impl PartError for ConfigError {}

/// What a pod holds, and what its refused ADDs would get now.
async fn of_pod(session: &Session, pod: (String, String)) -> Result<Explanation> {
    let name = format!("{}/{}", pod.0, pod.1);
    let filter = v1::EventFilter { pod: name.clone(), ..Default::default() };
    let log = query::newest_events(session, filter, 0, MAX_READ).await?;
    let mut attempts = Vec::new();
    for (event, times) in open_refusals(&log.events) {
        let refused = event.refused.clone().unwrap_or_default();
        let add = v1::AllocateRequest {
            attachment: event.attachment.clone(),
            pod: event.pod.clone(),
            space: event.space.clone(),
            slots: refused.slots,
            requested: refused.requested,
            among: refused.among,
            ..Default::default()
        };
        // The log does not keep the pools of a very large request.
        let now = if add.slots.is_empty() { None } else { Some(ask(session, add).await?) };
        attempts.push(Attempt::refused(event, times, now));
    }
    Ok(Explanation::new(Some(name), held(session, pod).await?, attempts).with_log(&log))
}

/// For each interface whose last ADD was refused: that refusal, and how many there were in a row.
fn open_refusals(newest_first: &[v1::Event]) -> impl Iterator<Item = (&v1::Event, usize)> {
    fn interface(event: &v1::Event) -> Option<[&str; 3]> {
        let attachment = event.attachment.as_ref()?;
        Some([&attachment.node.as_ref()?.cluster, &attachment.network, &attachment.ifname])
    }
    let is_refused = |event: &&v1::Event| event.kind() == EventKind::Refused;
    let adds = newest_first
        .iter()
        .filter(move |event| is_refused(event) || event.kind() == EventKind::Allocated);
    let mut seen = BTreeSet::new();
    let last = adds.clone().filter(move |event| seen.insert(interface(event)));
    last.filter(is_refused).take(MAX_NETWORKS).map(move |last| {
        (
            last,
            adds.clone()
                .filter(|event| interface(event) == interface(last))
                .take_while(is_refused)
                .count(),
        )
    })
}

async fn of_config(
    session: &Session,
    file: String,
    pod: Option<(String, String)>,
    attachment: v1::Attachment,
) -> Result<Explanation> {
    let name = pod.as_ref().map(|(namespace, name)| format!("{namespace}/{name}"));
    let invalid = Error::Usage(
        "no pod can have this name: write NAMESPACE/NAME in lower case, such as shop/db-0",
    );
    let parsed = name.as_deref().map(|name| PodName::parse(name).ok_or(invalid)).transpose()?;
    let bytes =
        validate::read(&file).map_err(|source| Error::File { path: (&file).into(), source })?;
    let mut attempts = Vec::new();
    for found in networks(file, &bytes)? {
        let mut attachment = attachment.clone();
        if found.is_profile {
            attachment.ifname = device::ifname(&attachment.ifname);
        }
        let report = NetworkReport::of(found, parsed.as_ref());
        let mut now = None;
        if report.errors.is_empty() && !report.request.slots.is_empty() {
            let attachment =
                Some(v1::Attachment { network: report.name.clone(), ..attachment.clone() });
            now = Some(
                ask(session, v1::AllocateRequest { attachment, ..report.request.clone() }).await?,
            );
        }
        attempts.push(Attempt::configured(&report, &attachment.ifname, now));
    }
    let held = match pod {
        Some(pod) => held(session, pod).await?,
        None => Vec::new(),
    };
    Ok(Explanation::new(name, held, attempts))
}

fn networks(file: String, bytes: &[u8]) -> Result<Vec<source::FoundNetwork>, ConfigError> {
    match source::read(bytes).map(|source| source.networks) {
        Err(error) => Err(ConfigError::Syntax(file, error)),
        Ok(networks) if networks.is_empty() => Err(ConfigError::NoNetwork(file)),
        Ok(networks) if networks.len() > MAX_NETWORKS => Err(ConfigError::TooMany(file)),
        Ok(networks) => Ok(networks),
    }
}

async fn ask(session: &Session, add: v1::AllocateRequest) -> Result<v1::ExplainResponse> {
    let request = v1::ExplainRequest { add: Some(add), consistency: session.consistency };
    session
        .client
        .explain(request, session.budget())
        .await
        .map_err(Error::call("the ADD was not tried"))
}

async fn held(
    session: &Session,
    (pod_namespace, pod_name): (String, String),
) -> Result<Vec<v1::AddressInfo>> {
    let request = v1::ListAddressesRequest { pod_namespace, pod_name, ..Default::default() };
    query::addresses(session, request, MAX_READ).await
}
