//! All settings of a replica, with defaults, ranges and reasons.
//!
//! Each is a command-line flag with an environment variable of the same name: `--heartbeat-ms` and
//! `QUORATE_HEARTBEAT_MS`. `--print-config` prints the values in effect.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use quorate_metrics::log::LogFormat;
use quorate_tls::{Subject, SubjectError};
use serde::Serialize;

use quorate_state::{LOWEST_VERSION, VERSION};

mod check;

pub use check::{SettingsError, Transport};

/// A replica of Quorate, the Raft-replicated IPAM service.
///
/// Start three of them, each with its own name and data folder. Then initialize the cluster, once:
/// `quoratectl cluster init --fresh`.
#[derive(Clone, Debug, Parser, Serialize)]
#[command(name = "quorate-server", version, after_help = EXAMPLES)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Name of this replica, such as quorate-0. A data folder can only be used under the name that it
    /// was created with.
    #[arg(long, env = "QUORATE_NAME")]
    pub name: String,

    /// Folder for the log and the state. Never share it between replicas, and never copy it to another
    /// one.
    #[arg(long, env = "QUORATE_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,

    /// Address for gRPC: nodes, people and the other replicas connect to it.
    #[arg(long, env = "QUORATE_LISTEN", value_name = "IP:PORT", default_value = "127.0.0.1:7600")]
    pub listen: SocketAddr,

    /// Address at which others reach this replica, if it is not --listen. The host name is resolved again
    /// for every connection. Must be the address in its own --peer.
    #[arg(long, env = "QUORATE_ADVERTISE", value_name = "HOST:PORT")]
    pub advertise: Option<String>,

    /// Address for HTTP: /metrics, /livez, /readyz. On other than loopback addresses it uses TLS, but
    /// needs no client certificate.
    #[arg(
        long,
        env = "QUORATE_HTTP_LISTEN",
        value_name = "IP:PORT",
        default_value = "127.0.0.1:7601"
    )]
    pub http_listen: SocketAddr,

    /// A replica of the cluster. Repeat the flag for each one, including this one.
    #[arg(
        long = "peer",
        env = "QUORATE_PEERS",
        value_name = "NAME=HOST:PORT",
        value_delimiter = ',',
        value_parser = parse_peer
    )]
    pub peers: Vec<PeerAddress>,

    /// PEM file with the certificate authorities that may sign certificates of nodes, people and
    /// replicas. This file and the next two are read again when they change.
    #[arg(long, env = "QUORATE_TLS_CA", value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,

    /// PEM file with the certificate of this replica and its chain. Its SAN must contain the URI
    /// quorate://peer/NAME.
    #[arg(long, env = "QUORATE_TLS_CERT", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,

    /// PEM file with the private key of the certificate.
    #[arg(long, env = "QUORATE_TLS_KEY", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,

    /// Longest lifetime of a connection. It is closed when its calls are done, so that the next one
    /// uses the newest certificates. Does not apply to the log streams between replicas.
    #[arg(long, env = "QUORATE_TLS_CONNECTION_AGE_S", value_name = "S", default_value_t = 3_600,
          value_parser = clap::value_parser!(u64).range(1..=604_800))]
    pub tls_connection_age_s: u64,

    /// PEM file with the authorities that are accepted for enrolled nodes, and for nothing else. The
    /// first one signs. Nodes can enrol once this file and the next exist, and both are read again
    /// when they change.
    #[arg(long, env = "QUORATE_NODE_CA_CERT", value_name = "FILE", requires = "node_ca_key")]
    pub node_ca_cert: Option<PathBuf>,

    /// PEM file with the private key of that authority. All replicas need the same one.
    #[arg(long, env = "QUORATE_NODE_CA_KEY", value_name = "FILE", requires = "node_ca_cert")]
    pub node_ca_key: Option<PathBuf>,

    /// Lifetime of an enrolled node's certificate. Its agent renews it after two thirds, so the last
    /// third is how long pods still get addresses without that agent.
    #[arg(long, env = "QUORATE_NODE_CERTIFICATE_S", value_name = "S", default_value_t = 7 * 86_400,
          value_parser = clap::value_parser!(u64).range(3..=366 * 86_400))]
    pub node_certificate_s: u64,

    /// Refuse these identities or keys, such as node/* for the shared node certificate. Unlike
    /// `quoratectl certs revoke`, this outlasts a restore.
    #[arg(long, env = "QUORATE_REFUSE", value_name = "SUBJECT", value_delimiter = ',', value_parser = parse_subject)]
    pub refuse: Vec<String>,

    /// Revoke the shared node certificate once the nodes have enrolled, and none has used it for this long. 0 keeps it, and
    /// undoes such a revocation.
    #[arg(long, env = "QUORATE_END_SHARED_CERTIFICATE_S", value_name = "S", default_value_t = 300)]
    pub end_shared_certificate_s: u64,

    /// With false, a network's range works only if a pool has that network already. Needs cluster version 5.
    #[arg(long, env = "QUORATE_RANGES_CREATE_POOLS", value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set)]
    pub ranges_create_pools: bool,

    /// The Kubernetes cluster whose controller may change pools and reservations, and read all that a viewer may. Empty for none.
    #[arg(long, env = "QUORATE_POOL_CONTROLLER", value_name = "CLUSTER", default_value = "")]
    pub pool_controller: String,

    /// The Kubernetes cluster whose controller may recover the cluster after a loss of its disks. That makes it as strong as an
    /// admin. It must also be the --pool-controller, which may read the settings. Empty for none.
    #[arg(long, env = "QUORATE_HEALING_CONTROLLER", value_name = "CLUSTER", default_value = "")]
    pub healing_controller: String,

    /// The Kubernetes cluster whose controller must run. `doctor` and an alert then report it as silent even if this leader has never heard it.
    #[arg(long, env = "QUORATE_EXPECTED_CONTROLLER", value_name = "CLUSTER")]
    pub expected_controller: Option<String>,

    /// No controller can retire a node that has called within this time, and an operator needs --force if it has reported running
    /// pods. Keep it above three rounds of the agents.
    #[arg(long, env = "QUORATE_MIN_SILENCE_S", value_name = "S",
          default_value_t = crate::nodes::deleted::MIN_SILENCE_S,
          value_parser = clap::value_parser!(u64).range(1..=366 * 86_400))]
    pub min_silence_s: u64,

    /// After a start of all replicas and for a new pool, the agents check their containers, and an ADD that cannot probe waits
    /// for that. This is the longest wait for one agent. With 0, such an ADD can get an address that is in use.
    #[arg(long, env = "QUORATE_WAIT_FOR_AGENTS_S", value_name = "S",
          default_value_t = crate::nodes::checks::WAIT_FOR_AGENTS_S,
          value_parser = clap::value_parser!(u64).range(..=3_600))]
    pub wait_for_agents_s: u64,

    /// Serve without TLS, on loopback addresses only. Every caller is an administrator.
    #[arg(long, env = "QUORATE_INSECURE")]
    pub insecure: bool,

    /// Interval of the leader's heartbeats; twice as long while it writes nothing. At most a third of
    /// --election-min-ms.
    #[arg(long, env = "QUORATE_HEARTBEAT_MS", value_name = "MS", default_value_t = 50,
          value_parser = clap::value_parser!(u64).range(5..=10_000))]
    pub heartbeat_ms: u64,

    /// Shortest election timeout. Without heartbeats, the follower with the lowest id starts an election
    /// after --election-max-ms plus a random timeout. The others follow, half of this time apart.
    #[arg(long, env = "QUORATE_ELECTION_MIN_MS", value_name = "MS", default_value_t = 150,
          value_parser = clap::value_parser!(u64).range(15..=60_000))]
    pub election_min_ms: u64,

    /// Longest election timeout. With the defaults a LAN fails over in well under a second.
    #[arg(long, env = "QUORATE_ELECTION_MAX_MS", value_name = "MS", default_value_t = 300,
          value_parser = clap::value_parser!(u64).range(16..=120_000))]
    pub election_max_ms: u64,

    /// How often the state is written to disk. After a crash, a restart replays about this much of the
    /// log.
    #[arg(long, env = "QUORATE_CHECKPOINT_INTERVAL_MS", value_name = "MS", default_value_t = 1_000,
          value_parser = clap::value_parser!(u64).range(10..=600_000))]
    pub checkpoint_interval_ms: u64,

    /// Make a snapshot, and delete the log before it, after this many entries.
    #[arg(long, env = "QUORATE_SNAPSHOT_AFTER_ENTRIES", value_name = "N", default_value_t = 50_000,
          value_parser = clap::value_parser!(u64).range(10..))]
    pub snapshot_after_entries: u64,

    /// The same after this many bytes of log. A restart reads the whole remaining log.
    #[arg(long, env = "QUORATE_SNAPSHOT_AFTER_BYTES", value_name = "BYTES", default_value_t = 64 << 20,
          value_parser = clap::value_parser!(u64).range(1_000..))]
    pub snapshot_after_bytes: u64,

    /// Log entries to keep before a snapshot, so that a replica that was down briefly can catch up
    /// without it.
    #[arg(long, env = "QUORATE_KEEP_ENTRIES", value_name = "N", default_value_t = 20_000)]
    pub keep_entries: u64,

    /// Most events in the log of changes. The oldest are dropped first. A large event counts once
    /// for each KiB.
    #[arg(long, env = "QUORATE_HISTORY_LIMIT", value_name = "N", default_value_t = 1_000_000)]
    pub history_limit: u64,

    /// Drop events from the log of changes after this many days.
    #[arg(long, env = "QUORATE_HISTORY_DAYS", value_name = "DAYS", default_value_t = 90,
          value_parser = clap::value_parser!(u64).range(1..=36_500))]
    pub history_days: u64,

    /// Expect a backup from `quoratectl backup rotate` at least this often. `doctor` and an alert report an older
    /// one. 0 expects none.
    #[arg(long, env = "QUORATE_BACKUP_MAX_AGE_S", value_name = "S", default_value_t = 0,
          value_parser = clap::value_parser!(u64).range(..=366 * 86_400))]
    pub backup_max_age_s: u64,

    /// A leader with less free disk space than this hands over. While no majority of the replicas has
    /// more, writes are refused and reads go on. 0 turns the check off.
    #[arg(long, env = "QUORATE_MIN_FREE_MIB", value_name = "MIB", default_value_t = 64,
          value_parser = clap::value_parser!(u64).range(..=1 << 40))]
    pub min_free_mib: u64,

    /// Most requests that wait for the log. Further ones are refused, and clients try again later.
    #[arg(long, env = "QUORATE_QUEUE", value_name = "N", default_value_t = 8_192,
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub queue: u32,

    /// After SIGTERM, go on serving for at most this long while the majority needs this replica. A second
    /// signal ends the wait. Allow 10 s more before the process is killed.
    #[arg(long, env = "QUORATE_STOP_WAIT_S", value_name = "S", default_value_t = 0,
          value_parser = clap::value_parser!(u64).range(..=86_400))]
    pub stop_wait_s: u64,

    /// Support this many cluster versions more than this build, without any changes in them, or fewer if it is negative:
    /// for testing upgrades. Needs --insecure.
    #[arg(long, env = "QUORATE_REHEARSE_UPGRADE", hide = true, default_value_t = 0, allow_negative_numbers = true,
          value_parser = clap::value_parser!(i32).range(i64::from(LOWEST_VERSION) - i64::from(VERSION)..=1))]
    pub rehearse_upgrade: i32,

    /// Format of the log on standard error. QUORATE_LOG sets what is logged, for example
    /// `info,openraft=debug`.
    #[arg(long, env = "QUORATE_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,

    /// Print the settings in effect as JSON, and exit.
    #[arg(long)]
    #[serde(skip)]
    pub print_config: bool,
}

const EXAMPLES: &str = "\
Example, the first of three replicas on one machine:
  quorate-server --insecure --name quorate-0 --data-dir /tmp/q0 \\
    --listen 127.0.0.1:7600 --http-listen 127.0.0.1:7601 \\
    --peer quorate-0=127.0.0.1:7600 --peer quorate-1=127.0.0.1:7610 --peer quorate-2=127.0.0.1:7620
  quoratectl --insecure --endpoints quorate-0=127.0.0.1:7600 cluster init --fresh

With TLS, on a machine of its own (`quoratectl certs init` makes the files):
  quorate-server --name quorate-0 --data-dir /var/lib/quorate \\
    --tls-ca ca.crt --tls-cert quorate-0.crt --tls-key quorate-0.key \\
    --listen 0.0.0.0:7600 --advertise q0.example.org:7600 --http-listen 0.0.0.0:7601 \\
    --peer quorate-0=q0.example.org:7600 --peer quorate-1=q1.example.org:7600 ...

Subcommands:
  quorate-server stop --help       Stop a replica, and wait until it has ended
  quorate-server restore --help    Create a cluster from a backup
  quorate-server recover --help    Create a cluster from the only disk that survived

Exit codes: 0 stopped on request, 1 could not start (bad setting, wrong or damaged disk),
2 bad command line, 3 had to stop (disk failure, or going on would be unsafe).";

/// Name and address of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PeerAddress {
    /// Name, such as `quorate-0`.
    pub name: String,
    /// `HOST:PORT`.
    pub address: String,
}

fn parse_peer(text: &str) -> Result<PeerAddress, String> {
    match text.split_once('=').map(|(name, address)| (name.trim(), address.trim())) {
        Some((name, address)) if !name.is_empty() && address.contains(':') => {
            Ok(PeerAddress { name: name.to_owned(), address: address.to_owned() })
        }
        _ if text.trim().is_empty() => {
            Err("the list has an empty entry: remove the spare comma".to_owned())
        }
        _ => Err(format!("{text:?} is not NAME=HOST:PORT, such as quorate-0=127.0.0.1:7600")),
    }
}

/// The stored spelling of a subject. An empty entry, as from an empty variable, refuses nothing.
fn parse_subject(text: &str) -> Result<String, SubjectError> {
    if text.trim().is_empty() {
        Ok(String::new())
    } else {
        Ok(text.parse::<Subject>()?.to_string())
    }
}

impl Settings {
    /// The longest election timeout.
    pub fn election_max(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// How long a stop may be delayed.
    pub fn stop_wait(&self) -> Duration {
        Duration::from_secs(self.stop_wait_s)
    }

    /// For how long a node that is switched off must have been silent. That is longer than the pause between two pings.
    pub(crate) fn silence(&self) -> Duration {
        let of = Duration::from_secs;
        (of(self.min_silence_s) / 15).max(of(self.wait_for_agents_s) / 3)
    }

    /// How long the shared certificate must be unused before it ends.
    pub fn shared_wait(&self) -> Duration {
        Duration::from_secs(self.end_shared_certificate_s)
    }

    /// Address at which others reach this replica, as far as it is known before it listens.
    pub fn address(&self) -> String {
        let listed = self.peers.iter().find(|peer| peer.name == self.name);
        let given = self.advertise.clone().or_else(|| listed.map(|peer| peer.address.clone()));
        given.unwrap_or_else(|| self.listen.to_string())
    }

    /// The highest cluster version that this replica supports.
    pub fn supports(&self) -> u32 {
        VERSION.saturating_add_signed(self.rehearse_upgrade)
    }

    /// The configuration of openraft.
    pub fn raft_config(&self) -> openraft::Config {
        openraft::Config {
            cluster_name: "quorate".to_owned(),
            heartbeat_interval: self.heartbeat_ms,
            election_timeout_min: self.election_min_ms,
            election_timeout_max: self.election_max_ms,
            // This is for a whole transfer, not for a chunk, and the receiver's disk may be slow. An unreachable peer is
            // noticed earlier, by its connection.
            install_snapshot_timeout: 600_000,
            // The log reader limits the bytes of a read; this limits the number of entries.
            max_payload_entries: 1024,
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(self.snapshot_after_entries),
            max_in_snapshot_log_to_keep: self.keep_entries,
            // A follower that is further behind needs a snapshot anyway: the log does not reach back that far.
            replication_lag_threshold: self.keep_entries + self.snapshot_after_entries,
            purge_batch_size: 256,
            // `raft::upkeep::pulse` sends the heartbeats.
            enable_tick: false,
            enable_pre_vote: Some(true),
            // A restarted leader must not go on without a new election (openraft issue 1511).
            enable_leader_restore: Some(false),
            // A leader that lost its majority sends fewer heartbeats. Otherwise they could prevent the others from electing
            // a new leader (openraft issue 2080).
            quorum_loss_probe_interval: Some(2 * self.election_max_ms),
            ..openraft::Config::default()
        }
    }
}
