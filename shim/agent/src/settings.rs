//! Every setting of the agent, with its default, range and reason.
//!
//! Each command-line flag has an environment variable: `--node-file` is `QUORATE_AGENT_NODE_FILE`.
//! `run --print-config` prints the settings in force.
//!
//! All paths are paths of the host. An agent in a container has the host's folders mounted at the
//! same paths, so the paths in the node file are also right for the plugin, which runs on the host.

mod check;
mod parse;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use quorate_client::Endpoint;
use quorate_metrics::log::LogFormat;
use serde::Serialize;

pub use self::check::Error;

/// The node agent of Quorate, a replicated IPAM service for Kubernetes CNI networks.
///
/// Run one on every node, as a DaemonSet. It installs the CNI plugin, writes the node file that
/// tells the plugin its node name and where the servers are, delivers releases that the plugin
/// could not deliver, and releases the addresses of containers that no longer exist.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "quorate-agent",
    version,
    after_help = AFTER_HELP,
    arg_required_else_help = true,
    max_term_width = 80
)]
pub struct Cli {
    /// Format of log lines on stderr. QUORATE_LOG sets the level, for example `debug`
    #[arg(long, global = true, env = "QUORATE_AGENT_LOG_FORMAT", value_enum,
          default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,

    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
}

const AFTER_HELP: &str = "\
Exit codes:
  0  success, or stopped by a signal
  1  failed or refused: the message on stderr says why and what to do
  2  the command line, or a file that it names, is wrong
  3  the cluster is unreachable or did not answer in time
  4  another agent is running on this node

Example:
  quorate-agent status";

const RUN_EXAMPLE: &str = "\
Example:
  quorate-agent run --cluster prod --node-name worker-7 \\
    --endpoint quorate-0=10.96.7.10:7600 \\
    --endpoint quorate-1=10.96.7.11:7600 \\
    --endpoint quorate-2=10.96.7.12:7600 \\
    --tls-ca /tls/ca.crt --token-file /etc/quorate/token";

const INSTALL_EXAMPLE: &str = "\
Example:
  quorate-agent install --cluster prod --node-name worker-7 \\
    --endpoint quorate-0=127.0.0.1:7600 --insecure";

const UNINSTALL_EXAMPLE: &str = "\
Example:
  kubectl drain worker-7 --ignore-daemonsets
  systemctl stop quorate-agent
  quorate-agent uninstall";

const STATUS_EXAMPLE: &str = "\
Example:
  quorate-agent status -o json | jq '.spool.entries'";

const RECONCILE_EXAMPLE: &str = "\
Example:
  quorate-agent reconcile --dry-run";

const COMPLETION_EXAMPLE: &str = "\
Example:
  quorate-agent completion bash > /etc/bash_completion.d/quorate-agent";

/// The subcommands.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Run the agent until SIGTERM, which stops it and removes nothing
    #[command(after_help = RUN_EXAMPLE)]
    Run(Box<Run>),
    /// Install the plugin and write the node file once, then exit
    #[command(after_help = INSTALL_EXAMPLE)]
    Install(Box<Install>),
    /// Remove the plugin, the node file and the agent's sockets
    ///
    /// Refused while containers of this node hold addresses, according to the node's files or to
    /// the cluster.
    #[command(after_help = UNINSTALL_EXAMPLE)]
    Uninstall(Uninstall),
    /// Show this node's files, and what the running agent reports
    #[command(after_help = STATUS_EXAMPLE)]
    Status(Status),
    /// Release addresses of containers that no longer exist, once
    ///
    /// Shows for each address why it is released or kept.
    ///
    /// If no container runtime answers, only addresses left over from earlier boots are released.
    /// The output says so, and the exit code is 0. With --gone it is 1 if a named container could
    /// not be checked for that reason.
    #[command(after_help = RECONCILE_EXAMPLE)]
    Reconcile(Reconcile),
    /// Print a shell completion script
    #[command(after_help = COMPLETION_EXAMPLE)]
    Completion {
        /// Shell to write it for
        shell: Shell,
    },
}

/// Where the agent and the plugin keep their files on this node.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Paths {
    /// Folder where the container runtime looks for CNI plugins
    #[arg(
        long,
        env = "QUORATE_AGENT_CNI_BIN_DIR",
        value_name = "DIR",
        default_value = "/opt/cni/bin"
    )]
    pub cni_bin_dir: PathBuf,

    /// Node file, which the plugin reads
    #[arg(long, env = "QUORATE_AGENT_NODE_FILE", value_name = "FILE",
          default_value = quorate_netconf::config::settings::NODE_FILE)]
    pub node_file: PathBuf,

    /// Folder of the ledger, the spool and the epoch. Plugin and agent must see it at the same path
    #[arg(long, env = "QUORATE_AGENT_STATE_DIR", value_name = "DIR",
          default_value = quorate_shim::statedir::DEFAULT)]
    pub state_dir: PathBuf,
}

/// The contents of the node file.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// Name of this Kubernetes cluster. Clusters that share one Quorate need different names
    #[arg(long, env = "QUORATE_AGENT_CLUSTER", value_name = "NAME")]
    pub cluster: String,

    /// Name of this node in Kubernetes (spec.nodeName in the downward API), not its host name
    #[arg(long, env = "NODE_NAME", value_name = "NAME")]
    pub node_name: String,

    /// File with the machine id. In a container, mount the host's file
    #[arg(
        long,
        env = "QUORATE_AGENT_MACHINE_ID_FILE",
        value_name = "FILE",
        default_value = "/etc/machine-id"
    )]
    pub machine_id_file: PathBuf,

    /// File with an id of the machine that is not on its disk. Where it exists, a copy of the disk
    /// cannot renew this node's certificate
    #[arg(
        long,
        env = "QUORATE_AGENT_HARDWARE_ID_FILE",
        value_name = "FILE",
        default_value = "/sys/class/dmi/id/product_uuid"
    )]
    pub hardware_id_file: PathBuf,

    /// A replica of Quorate; repeat the flag for each one [default: the services named by
    /// --service]
    #[arg(
        long = "endpoint",
        env = "QUORATE_AGENT_ENDPOINTS",
        value_name = "NAME=HOST:PORT",
        value_delimiter = ','
    )]
    pub endpoints: Vec<Endpoint>,

    /// Name prefix of the replicas' Kubernetes services, used if there is no --endpoint
    ///
    /// With the default, the services quorate-0, quorate-1 and so on are the replicas. The agent
    /// reads their addresses from the environment that Kubernetes gives each pod
    /// (QUORATE_0_SERVICE_HOST and the port named grpc).
    #[arg(long, env = "QUORATE_AGENT_SERVICE", value_name = "SERVICE", default_value = "quorate")]
    pub service: String,

    /// Number of replicas, so that the agent notices a missing one
    ///
    /// If fewer are configured, the agent reports it and keeps the others that the node file
    /// already has.
    #[arg(long, env = "QUORATE_AGENT_REPLICAS", value_name = "COUNT",
          value_parser = clap::value_parser!(u16).range(1..=16))]
    pub replicas: Option<u16>,

    #[command(flatten)]
    #[serde(flatten)]
    pub tls: Tls,

    /// Time limit of an ADD in milliseconds, for networks that set none [default of the plugin:
    /// 10000]
    #[arg(long, env = "QUORATE_AGENT_ADD_TIMEOUT_MS", value_name = "MS",
          value_parser = clap::value_parser!(u64).range(100..=120_000))]
    pub add_timeout_ms: Option<u64>,

    /// Time limit of a DEL in milliseconds, for networks that set none [default of the plugin:
    /// 5000]
    #[arg(long, env = "QUORATE_AGENT_DEL_TIMEOUT_MS", value_name = "MS",
          value_parser = clap::value_parser!(u64).range(100..=120_000))]
    pub del_timeout_ms: Option<u64>,
}

/// The node's certificate: from enrolment or from files, or `--insecure`.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// CA certificates, PEM. This file and the next two are read again when they change
    #[arg(long, env = "QUORATE_AGENT_TLS_CA", value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,

    /// Certificate of this node (quorate://node/CLUSTER/NAME) or of all nodes (quorate://node/*), PEM
    #[arg(long, env = "QUORATE_AGENT_TLS_CERT", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,

    /// Private key of the certificate, PEM
    #[arg(long, env = "QUORATE_AGENT_TLS_KEY", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,

    /// Enrol with the token in this file, and renew the node's own certificate from then on
    ///
    /// The token is from `quoratectl node invite`, or a projected service account token with the
    /// audience `quorate`. Only the enrolment needs it. Until then, the node uses --tls-cert if that
    /// file exists.
    #[arg(long, env = "QUORATE_AGENT_TOKEN_FILE", value_name = "FILE")]
    pub token_file: Option<PathBuf>,

    /// Connect without TLS. Only for servers on this machine's loopback address
    #[arg(long, env = "QUORATE_AGENT_INSECURE")]
    pub insecure: bool,
}

/// The plugin to install.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Source {
    /// Plugin binary to install [default: `quorate` in the folder of this program]
    #[arg(long, env = "QUORATE_AGENT_PLUGIN", value_name = "FILE")]
    pub plugin: Option<PathBuf>,
}

/// How the agent decides that a container is gone.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Runtime {
    /// CRI socket of the container runtime; repeat the flag if the node has several runtimes
    /// [default: the usual sockets of containerd, CRI-O, k3s, k0s and others, if they exist]
    #[arg(
        long = "runtime-socket",
        env = "QUORATE_AGENT_RUNTIME_SOCKETS",
        value_name = "SOCKET",
        value_delimiter = ',',
        value_parser = parse::listed_path
    )]
    pub runtime_sockets: Vec<PathBuf>,

    /// Socket of the kubelet's pod-resources API. Used only while claims have addresses on this node
    #[arg(
        long,
        env = "QUORATE_AGENT_KUBELET_SOCKET",
        value_name = "SOCKET",
        default_value = "/var/lib/kubelet/pod-resources/kubelet.sock"
    )]
    pub kubelet_socket: PathBuf,

    /// Folder where the container runtime or Multus caches CNI results; may be repeated
    ///
    /// They show which containers have addresses from another IPAM plugin. Each reconciliation
    /// reads those of the running pods.
    #[arg(long = "cni-cache-dir", env = "QUORATE_AGENT_CNI_CACHE_DIRS", value_name = "DIR",
          value_delimiter = ',', value_parser = parse::listed_path,
          default_values = crate::reconcile::CACHE_DIRS)]
    pub cni_cache_dirs: Vec<PathBuf>,

    /// Keep younger attachments even if the runtime does not list them
    ///
    /// A pod sandbox that is still starting is not listed yet, so this must be longer than the
    /// slowest start.
    #[arg(long, env = "QUORATE_AGENT_MIN_AGE", value_name = "DURATION",
          default_value = "6m", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub min_age: Duration,

    /// Time between the two listings of pod sandboxes. A container counts as gone only if both lack
    /// it
    #[arg(long, env = "QUORATE_AGENT_LISTINGS_APART", value_name = "DURATION",
          default_value = "5s", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub listings_apart: Duration,

    /// How long to wait before releasing more than half of this node's attachments at once
    ///
    /// The runtime must report them as gone for all of this time.
    #[arg(long, env = "QUORATE_AGENT_GUARD_TIME", value_name = "DURATION",
          default_value = "10m", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub guard_time: Duration,
}

/// Settings of `run`.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    #[command(flatten)]
    #[serde(flatten)]
    pub paths: Paths,
    #[command(flatten)]
    #[serde(flatten)]
    pub identity: Identity,
    #[command(flatten)]
    #[serde(flatten)]
    pub source: Source,
    #[command(flatten)]
    #[serde(flatten)]
    pub runtime: Runtime,

    /// Serve DRANET, with the profiles in this file. It is read again when it changes
    ///
    /// The file is YAML or JSON, with an `ipam` section for each name under `dra.profiles`. `quorate
    /// validate` checks it.
    #[arg(long, env = "QUORATE_AGENT_DRA_PROFILES", value_name = "FILE")]
    pub dra_profiles: Option<PathBuf>,

    /// Socket that DRANET calls, with --dra-profiles
    #[arg(
        long,
        env = "QUORATE_AGENT_DRA_SOCKET",
        value_name = "SOCKET",
        default_value = "/var/run/dranet/quorate.sock"
    )]
    pub dra_socket: PathBuf,

    /// Loopback address for HTTP: /metrics, /readyz, /livez and /status
    ///
    /// It is served without TLS, so other addresses are refused. Probes of a pod in the host
    /// network reach it with `host: 127.0.0.1`.
    #[arg(
        long,
        env = "QUORATE_AGENT_HTTP_LISTEN",
        value_name = "IP:PORT",
        default_value = "127.0.0.1:7602"
    )]
    pub http_listen: SocketAddr,

    /// How often to check the plugin, the node file, the certificates and the profiles
    #[arg(long, env = "QUORATE_AGENT_REFRESH_INTERVAL", value_name = "DURATION",
          default_value = "5s", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub refresh_interval: Duration,

    /// How often to check the spool and the connection to the cluster
    ///
    /// The plugin notifies the agent of new spool entries, so this only matters if a notification
    /// is lost.
    #[arg(long, env = "QUORATE_AGENT_DELIVER_INTERVAL", value_name = "DURATION",
          default_value = "15s", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub deliver_interval: Duration,

    /// How long to wait for another process that holds the spool's lock
    ///
    /// After that the process is probably frozen, and the agent delivers the spool without the
    /// lock. Must be longer than any call of the plugin.
    #[arg(long, env = "QUORATE_AGENT_DELIVERY_PATIENCE", value_name = "DURATION",
          default_value = "5m", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub delivery_patience: Duration,

    /// How often to look for attachments whose containers no longer exist
    #[arg(long, env = "QUORATE_AGENT_RECONCILE_INTERVAL", value_name = "DURATION",
          default_value = "60s", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub reconcile_interval: Duration,

    /// How often to send the agent's status to the leader, which exports it as metrics
    #[arg(long, env = "QUORATE_AGENT_STATUS_INTERVAL", value_name = "DURATION",
          default_value = "60s", value_parser = parse::interval)]
    #[serde(serialize_with = "parse::text")]
    pub status_interval: Duration,

    /// Never release addresses of gone containers. For nodes whose runtime has no CRI
    ///
    /// If a DEL is lost, its addresses then return only by the plugin's GC, or not at all.
    #[arg(long, env = "QUORATE_AGENT_NO_RECONCILE")]
    pub no_reconcile: bool,

    /// Run until no container on this node holds an address, then uninstall and wait for SIGTERM
    ///
    /// It removes what `uninstall` removes. The agent is not ready until then.
    #[arg(long, env = "QUORATE_AGENT_UNINSTALL_WHEN_EMPTY")]
    pub uninstall_when_empty: bool,

    /// Print the settings in force as JSON and exit, with code 2 if they can never work
    #[arg(long)]
    #[serde(skip)]
    pub print_config: bool,
}

/// Settings of `install`.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Install {
    #[command(flatten)]
    #[serde(flatten)]
    pub paths: Paths,
    #[command(flatten)]
    #[serde(flatten)]
    pub identity: Identity,
    #[command(flatten)]
    #[serde(flatten)]
    pub source: Source,

    /// Print the settings in force as JSON and exit, with code 2 if they can never work
    #[arg(long)]
    #[serde(skip)]
    pub print_config: bool,
}

/// Settings of `uninstall`.
#[derive(Clone, Debug, Args)]
pub struct Uninstall {
    #[command(flatten)]
    pub paths: Paths,

    /// Uninstall even if the node may still hold addresses
    ///
    /// That is, if containers hold addresses, releases are waiting in the spool, or the cluster
    /// does not answer. Ledger and spool stay on disk, but nothing delivers them until an agent is
    /// installed again.
    #[arg(long)]
    pub force: bool,
}

/// Settings of `status`.
#[derive(Clone, Debug, Args)]
pub struct Status {
    #[command(flatten)]
    pub paths: Paths,

    /// HTTP address of the running agent
    #[arg(
        long,
        env = "QUORATE_AGENT_HTTP_LISTEN",
        value_name = "IP:PORT",
        default_value = "127.0.0.1:7602"
    )]
    pub http_listen: SocketAddr,

    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// Settings of `reconcile`.
#[derive(Clone, Debug, Args)]
pub struct Reconcile {
    #[command(flatten)]
    pub paths: Paths,
    #[command(flatten)]
    pub runtime: Runtime,

    /// Show what would be released and why, without releasing anything or writing to this node
    #[arg(long)]
    pub dry_run: bool,

    /// Release what this container holds, because you know that it is gone; may be repeated
    ///
    /// For addresses that were requested without a pod sandbox (`no-sandbox`): the agent cannot see
    /// when those are no longer used. Nothing is released if the container runtime lists the
    /// container or its network namespace exists.
    #[arg(long, value_name = "CONTAINER")]
    pub gone: Vec<String>,

    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people; may change between versions
    Table,
    /// For programs; keys stay the same
    Json,
    /// The same keys as json
    Yaml,
}

#[cfg(test)]
mod tests {
    use super::Cli;
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn each_flag_has_a_variable() {
        for command in Cli::command().get_subcommands() {
            for argument in command.get_arguments() {
                let id = argument.get_id().as_str();
                let asked =
                    ["help", "version", "print_config", "output", "force", "dry_run", "gone"];
                if argument.is_positional() || asked.contains(&id) {
                    continue;
                }
                let variable = argument.get_env().unwrap_or_default().to_str().unwrap();
                let expected = variable.starts_with("QUORATE_AGENT_") || variable == "NODE_NAME";
                assert!(expected, "{} {id}: {variable:?}", command.get_name());
            }
        }
    }
}
