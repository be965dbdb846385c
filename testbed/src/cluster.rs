//! The test cluster: real replicas as processes on loopback, in a temporary folder.
//!
//! A replica is identified by its position, from 0. Dropping the [`Cluster`] ends its processes and removes its
//! folder; with `KEEP` in the environment the folder stays.
//!
//! - `calls`: the calls and the `quoratectl` commands that many tests make.
//! - `status`: what the replicas answer, and waiting until they agree.
//! - `control`: ending, pausing and restarting replicas; their disks.
//! - [`mod@identities`]: the CA that each cluster with TLS has for itself.
//! - [`location`]: replicas that are not on loopback.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_client::{Client, Endpoint, Options};
use quorate_proto::v1::{InitClusterRequest, InitMember};

use crate::binaries::Binaries;
use crate::process::tail;
pub use crate::wait::PATIENCE;

mod calls;
mod control;
pub mod identities;
pub mod location;
mod replica;
mod status;

use identities::Security;
use location::Location;
use replica::Replica;
pub use status::Agreement;

/// Set in the environment, this variable keeps the folder of a cluster, with its disks and logs.
pub const KEEP_VARIABLE: &str = "KEEP";

/// Which cluster to start.
#[derive(Clone, Debug)]
pub struct Config {
    /// The number of replicas: 3, unless a test is about the number.
    pub replicas: usize,
    /// Further arguments of each replica, such as `--checkpoint-interval-ms 50`.
    pub arguments: Vec<String>,
    /// Whether to initialize the cluster. If not, its replicas wait for `cluster init`.
    pub initialize: bool,
    /// How many replicas it is initialized with; all by default. The others apply for membership.
    pub initial_members: Option<usize>,
    /// Whether dropping the cluster prints the ends of the logs. The output of a test is shown only if it fails, and
    /// the log files are gone by then.
    pub show_logs: bool,
    /// Whether heartbeats and elections take four times as long as usual, unless `arguments` set them. A cluster
    /// without optimisation then needs far less processor time at rest, and keeps its leader on a busy machine.
    pub slow_heartbeats: bool,
    /// Whether an ADD that cannot probe waits for the agents' checks, as by default. That takes 5 s after each start.
    pub waits_for_agents: bool,
    /// Whether the replicas expect a daily backup. Otherwise `doctor` warns that nothing keeps the settings.
    pub expects_backups: bool,
    /// Whether to use TLS. Plain text works on loopback only.
    pub tls: bool,
    /// The location of each replica, by position; on loopback, in the cluster's own folder, by default.
    pub locations: Vec<Location>,
    /// The binaries to run; those beside this program by default.
    pub binaries: Option<Binaries>,
    /// The folder in which the cluster makes its own; that for temporary files by default.
    pub parent: Option<PathBuf>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            replicas: 3,
            arguments: Vec::new(),
            initialize: true,
            initial_members: None,
            show_logs: true,
            slow_heartbeats: true,
            waits_for_agents: false,
            expects_backups: true,
            tls: false,
            locations: Vec::new(),
            binaries: None,
            parent: None,
        }
    }
}

impl Config {
    /// For programs that measure a cluster or inject faults: the usual timing, and no logs at the end.
    pub fn as_deployed() -> Config {
        Config {
            show_logs: false,
            slow_heartbeats: false,
            waits_for_agents: true,
            ..Config::default()
        }
    }

    /// The default, with further arguments of each replica, separated by blanks.
    pub fn with_arguments(line: &str) -> Config {
        Config { arguments: line.split(' ').map(String::from).collect(), ..Config::default() }
    }
}

/// A running cluster.
pub struct Cluster {
    // Dropped before the folder, so that no process writes into a folder that is being removed.
    replicas: Vec<Replica>,
    client: Client,
    binaries: Binaries,
    show_logs: bool,
    security: Option<Security>,
    folder: tempfile::TempDir,
}

impl Cluster {
    /// Starts a cluster, and returns once it accepts writes. One that is not to be initialized only has to answer.
    ///
    /// # Errors
    /// A binary is missing, or the cluster does not start; the message ends with the replicas' logs.
    pub async fn start(config: Config) -> Result<Cluster> {
        let binaries = config.binaries.clone().map_or_else(Binaries::find, Ok)?;
        let mut cluster = Cluster::lay_out(&binaries, &config)?;
        cluster.come_up(&config).await.with_context(|| cluster.logs(30))?;
        Ok(cluster)
    }

    /// Starts a cluster of one replica.
    ///
    /// # Errors
    /// As [`Cluster::start`].
    pub async fn single() -> Result<Cluster> {
        Cluster::start(Config { replicas: 1, ..Config::default() }).await
    }

    /// Starts the replicas of the last release. All other programs, and replicas that restart, are those of this build.
    ///
    /// # Errors
    /// As [`Cluster::start`].
    pub async fn of_release(config: Config) -> Result<Cluster> {
        let mut cluster =
            Cluster::start(Config { binaries: Some(Binaries::released()?), ..config }).await?;
        cluster.use_binaries(&Binaries::find()?);
        Ok(cluster)
    }

    fn lay_out(binaries: &Binaries, config: &Config) -> Result<Cluster> {
        let mut builder = tempfile::Builder::new();
        let builder = builder.prefix("quorate-cluster-");
        let mut folder = match &config.parent {
            None => builder.tempdir()?,
            Some(parent) => builder.tempdir_in(parent)?,
        };
        folder.disable_cleanup(std::env::var_os(KEEP_VARIABLE).is_some());
        let locations = if config.locations.is_empty() {
            Location::on_loopback(config.replicas, folder.path())?
        } else {
            config.locations.clone()
        };
        let endpoints: Vec<Endpoint> = locations.iter().map(Location::endpoint).collect();
        let security = config
            .tls
            .then(|| Security::create(binaries, folder.path(), &endpoints))
            .transpose()?;
        let mut replicas = Vec::new();
        for mut location in locations {
            if config.slow_heartbeats {
                let slow = [("HEARTBEAT", 200), ("ELECTION_MIN", 600), ("ELECTION_MAX", 1_200)];
                let variables =
                    slow.map(|(name, ms)| (format!("QUORATE_{name}_MS"), ms.to_string()));
                location.environment.extend(variables);
            }
            if config.tls {
                // Variables, which released replicas ignore.
                let files = identities::node_authority_files(folder.path());
                for (name, file) in [("CERT", files.certificate), ("KEY", files.key)] {
                    location
                        .environment
                        .push((format!("QUORATE_NODE_CA_{name}"), file.display().to_string()));
                }
            }
            if !config.waits_for_agents {
                location.environment.push(("QUORATE_WAIT_FOR_AGENTS_S".into(), "0".into()));
            }
            if config.expects_backups {
                location.environment.push(("QUORATE_BACKUP_MAX_AGE_S".into(), "86400".into()));
            }
            let transport = match &security {
                None => vec!["--insecure".to_owned()],
                Some(security) => security.authority.files(&location.name).arguments(),
            };
            let more = [transport, config.arguments.clone()].concat();
            replicas.push(Replica::new(location, &endpoints, &more));
        }
        let mut options = Options::new(endpoints);
        options.tls = security.as_ref().map(|security| security.admin.client()).transpose()?;
        let client = Client::new(options)?;
        let (binaries, show_logs) = (binaries.clone(), config.show_logs);
        Ok(Cluster { replicas, client, binaries, show_logs, security, folder })
    }

    async fn come_up(&mut self, config: &Config) -> Result<()> {
        self.restart_all().await?;
        if config.initialize {
            let count = config.initial_members.unwrap_or(self.size());
            let members = self.replicas.iter().take(count).map(|replica| InitMember {
                name: replica.endpoint.name.clone(),
                address: replica.endpoint.address.clone(),
            });
            let request = InitClusterRequest { members: members.collect(), fresh: true };
            self.client
                .init_cluster(request, PATIENCE)
                .await
                .context("initializing the cluster")?;
            if count == self.size() {
                self.ready().await?;
            }
        }
        Ok(())
    }

    /// The folder of the cluster. Tests may put other files there.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Keeps the folder when the cluster is dropped, as [`KEEP_VARIABLE`] does.
    pub fn keep(&mut self) {
        self.folder.disable_cleanup(true);
    }

    /// The binaries that it runs.
    pub fn binaries(&self) -> &Binaries {
        &self.binaries
    }

    /// Runs these binaries from now on, and returns the previous ones. Running replicas keep theirs until they are
    /// restarted.
    pub fn use_binaries(&mut self, binaries: &Binaries) -> Binaries {
        std::mem::replace(&mut self.binaries, binaries.clone())
    }

    /// The number of replicas, running or not.
    pub fn size(&self) -> usize {
        self.replicas.len()
    }

    /// The gRPC endpoints of all replicas.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        self.replicas.iter().map(|replica| replica.endpoint.clone()).collect()
    }

    /// The gRPC endpoint of a replica.
    pub fn endpoint(&self, i: usize) -> &Endpoint {
        &self.replicas[i].endpoint
    }

    /// The address of a replica's HTTP server.
    pub fn http(&self, i: usize) -> &str {
        &self.replicas[i].location.http
    }

    /// The data folder of a replica.
    pub fn data(&self, i: usize) -> &Path {
        &self.replicas[i].location.data
    }

    /// The log file of a replica.
    pub fn log(&self, i: usize) -> &Path {
        &self.replicas[i].location.log
    }

    /// The arguments that a replica was last started with.
    pub fn arguments(&self, i: usize) -> &[String] {
        &self.replicas[i].arguments
    }

    /// A client of all replicas.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// A client with connections of its own.
    ///
    /// # Errors
    /// The files of the administrator's certificate are gone.
    pub fn new_client(&self) -> Result<Client> {
        Ok(Client::new(self.options()?)?)
    }

    /// The last lines of every replica's log.
    pub fn logs(&self, lines: usize) -> String {
        let log = |replica: &Replica| {
            format!("--- {}\n{}\n", replica.endpoint.name, tail(&replica.location.log, lines))
        };
        self.replicas.iter().map(log).collect()
    }
}

impl Drop for Cluster {
    #[expect(clippy::print_stdout, reason = "a test's output, shown if it fails")]
    fn drop(&mut self) {
        if self.show_logs {
            println!("{}", self.logs(12));
        }
    }
}
