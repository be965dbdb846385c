//! The hosts of a run, and the cluster on them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_client::{Client, Endpoint, Options};
use quorate_testbed::applicant::Applicant;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::certificates::Authority;
use quorate_testbed::cluster::location::Location;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::plugin::{CLUSTER, Node};
use quorate_testbed::process::output_of;
use rand::seq::SliceRandom;
use tokio::sync::{Mutex, oneshot};

use super::disk::Disk;
use super::host::Host;
use super::network::Network;
use crate::ending::Incidents;
use crate::plan::Plan;

/// The size of a replica's disk, which is several thousand times what a run writes between two snapshots.
const DISK_BYTES: u64 = 256 << 20;
/// Renewals meet every fault. Runs without faults, which measure speed, have the usual lifetime.
const SHORT_CERTIFICATES: (&str, u64) = ("QUORATE_NODE_CERTIFICATE_S", 12);
/// The size of the disk for all other files: certificates, and the state of nodes.
const FOLDER_BYTES: u64 = 2 << 30;
const CLIENTS: u8 = 2;
/// Checkpoints and snapshots happen often, and the log is so short that a replica that was down needs a snapshot.
const SHORT_LOG: [&str; 8] = [
    "--checkpoint-interval-ms",
    "200",
    "--snapshot-after-entries",
    "200",
    "--keep-entries",
    "100",
    "--snapshot-after-bytes",
    "50000",
];

/// The files of a node, and the variables with which its agent enrols.
pub type Machine = (Node, [(&'static str, PathBuf); 3]);

/// Where the operator tells a fault that a command begins, and how long it will take. `None` if no fault asks for that.
pub type Cue = Option<oneshot::Sender<Duration>>;

/// The cluster, for faults.
pub struct World {
    // Dropped first, since it has open files on the disks.
    /// The replicas, each on its own host.
    pub cluster: Cluster,
    /// The disks of the replicas, by position.
    pub disks: Vec<Disk>,
    /// The hosts.
    pub stage: Arc<Stage>,
    /// The replicas whose process or disk a fault is using, with the name of the fault. Other faults must not use them.
    pub reserved: BTreeMap<usize, &'static str>,
    /// Whether a fault has damaged a disk under a replica that has run on it since.
    pub rotted: bool,
    /// Errors of replicas.
    pub incidents: Incidents,
}

/// The hosts of a run, which do not change.
pub struct Stage {
    /// The hosts for replicas, by position.
    pub replicas: Vec<Host>,
    /// The two hosts for clients.
    pub clients: Vec<Host>,
    /// The endpoints of the replicas.
    pub endpoints: Vec<Endpoint>,
    /// The binaries that run on the hosts.
    pub binaries: Binaries,
    /// A folder for other files. It is on its own disk, which is removed after the run.
    pub folder: PathBuf,
    /// The cue for the `recovery finish` that will succeed. While a fault holds the lock, the operator waits.
    pub finish_cue: Arc<Mutex<Cue>>,
    /// The folder for logs, which outlives the run.
    pub logs: PathBuf,
    authority: Arc<Authority>,
    // Kept until this is dropped, in this order.
    nodes: parking_lot::Mutex<Vec<Node>>,
    _disk: Disk,
    _network: Network,
}

impl World {
    /// Creates the hosts and starts a cluster with TLS on them. The replicas log to the folder `logs`, which must
    /// outlive the run. This works only after [`super::enter::enter`].
    ///
    /// # Errors
    /// This machine does not support something that is needed, or the cluster does not start.
    pub async fn create(
        plan: &Plan,
        logs: PathBuf,
        faked_clock: bool,
        incidents: Incidents,
    ) -> Result<World> {
        let mut binaries = Binaries::find()?;
        if let Some(bug) = &plan.planted {
            binaries = binaries.planted(bug)?;
        }
        std::fs::create_dir_all(&logs).with_context(|| logs.display().to_string())?;
        let disk = Disk::create("run", FOLDER_BYTES)?;
        let folder = disk.mounted_at().to_owned();
        let clocks = faked_clock.then(|| folder.join("clocks"));
        if let Some(clocks) = &clocks {
            std::fs::create_dir(clocks)?;
        }
        let count = u8::try_from(plan.replicas)?;
        let network = Network::create(count, CLIENTS, clocks.as_deref())?;
        let (replicas, clients) = (network.replicas.clone(), network.clients.clone());

        let mut disks = Vec::new();
        let mut locations = Vec::new();
        for host in &replicas {
            let disk = Disk::create(host.name(), DISK_BYTES)?;
            locations.push(location(plan, host, &disk, &logs));
            disks.push(disk);
        }
        let config = Config {
            replicas: plan.replicas,
            arguments: SHORT_LOG.map(str::to_owned).to_vec(),
            tls: true,
            locations,
            parent: Some(folder.clone()),
            ..Config::as_deployed()
        };
        let cluster = Cluster::start(Config { binaries: Some(binaries.clone()), ..config }).await?;
        if faked_clock {
            // Real certificates begin an hour ago, and a replica rightly refuses to start with a clock before that.
            for Endpoint { name, .. } in cluster.endpoints() {
                cluster.authority()?.issue(&format!("quorate://peer/{name}"), &name)?;
            }
        }
        let stage = Stage {
            finish_cue: Arc::default(),
            replicas,
            clients,
            endpoints: cluster.endpoints(),
            binaries,
            folder,
            logs,
            authority: cluster.authority()?.clone(),
            nodes: Default::default(),
            _disk: disk,
            _network: network,
        };
        Ok(World {
            cluster,
            disks,
            stage: Arc::new(stage),
            reserved: BTreeMap::new(),
            rotted: false,
            incidents,
        })
    }

    /// Reserves up to `count` random free replicas for `fault`. There are fewer if not enough are free.
    pub fn reserve(
        &mut self,
        fault: &'static str,
        count: usize,
        rng: &mut rand::rngs::StdRng,
    ) -> Vec<usize> {
        let chosen = choose(self.cluster.size(), &self.reserved, count, rng);
        self.reserved.extend(chosen.iter().map(|replica| (*replica, fault)));
        chosen
    }

    /// Reserves these replicas for `fault` if all are free, and returns whether it did.
    pub fn reserve_these(&mut self, fault: &'static str, replicas: &[usize]) -> bool {
        let all_free = replicas.iter().all(|replica| !self.reserved.contains_key(replica));
        if all_free {
            self.reserved.extend(replicas.iter().map(|replica| (*replica, fault)));
        }
        all_free
    }

    /// Frees replicas.
    pub fn free(&mut self, replicas: &[usize]) {
        self.reserved.retain(|replica, _| !replicas.contains(replica));
    }

    /// Restarts a replica, and waits until it answers.
    ///
    /// # Errors
    /// It does not.
    pub async fn start(&mut self, replica: usize) -> Result<()> {
        self.cluster.restart(replica)?;
        self.cluster.wait_for_answer(replica).await
    }
}

fn location(plan: &Plan, host: &Host, disk: &Disk, logs: &Path) -> Location {
    // Variables, since released replicas would refuse the flags.
    let settings = [("QUORATE_MIN_SILENCE_S", crate::checker::deleted::SILENCE_S)]
        .into_iter()
        .chain(plan.has_faults().then_some(SHORT_CERTIFICATES))
        .map(|(name, value)| (name.to_owned(), value.to_string()));
    Location {
        name: host.name().to_owned(),
        address: format!("{}:7600", host.address()),
        http: format!("{}:7601", host.address()),
        data: disk.mounted_at().join("data"),
        log: logs.join(format!("{}.log", host.name())),
        netns: Some(host.netns().to_owned()),
        environment: host.environment().into_iter().chain(settings).collect(),
    }
}

/// Chooses up to `count` free replicas at random. They are sorted by position.
fn choose(
    size: usize,
    reserved: &BTreeMap<usize, &'static str>,
    count: usize,
    rng: &mut rand::rngs::StdRng,
) -> Vec<usize> {
    let mut free: Vec<usize> =
        (0..size).filter(|replica| !reserved.contains_key(replica)).collect();
    free.shuffle(rng);
    free.truncate(count);
    free.sort_unstable();
    free
}

impl Stage {
    /// A client with an administrator's certificate. It must be created and used on a thread of a host for clients.
    ///
    /// # Errors
    /// The administrator's certificate is gone.
    pub fn client(&self) -> Result<Client> {
        Ok(Client::new(self.options()?)?)
    }

    /// The options of [`Stage::client`], for clients that change some.
    ///
    /// # Errors
    /// The administrator's certificate is gone.
    pub fn options(&self) -> Result<Options> {
        let mut options = Options::new(self.endpoints.clone());
        options.tls = Some(self.authority.files("admin").client()?);
        Ok(options)
    }

    /// The command of `quoratectl`, with the replicas' endpoints and an administrator's certificate.
    pub fn ctl(&self) -> Command {
        let endpoints: Vec<String> = self.endpoints.iter().map(ToString::to_string).collect();
        let mut command = Command::new(self.binaries.ctl());
        command.args(["--endpoints", &endpoints.join(",")]);
        command.args(self.authority.files("admin").arguments());
        command
    }

    /// The host of the node with that number. Nodes are spread over the hosts for clients.
    pub fn host_of_node(&self, number: usize) -> &Host {
        &self.clients[number % self.clients.len()]
    }

    /// Creates a node. Its token works once, so the agent must get through all faults by renewals.
    ///
    /// # Errors
    /// The cluster or the file system refuses.
    pub fn node(&self, name: &str) -> Result<Machine> {
        let invite = ["--timeout=30s", "node", "invite", &format!("{CLUSTER}/{name}")];
        let (node, variables) = self.machine(name, &output_of(self.ctl().args(invite))?)?;
        self.nodes.lock().push(node.clone());
        Ok((node, variables))
    }

    /// The same with a given join token, for a machine that need not last until the end of the run.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn machine(&self, name: &str, invitation: &str) -> Result<Machine> {
        // Without a certificate, this node file is of no use until the agent has replaced it.
        let node = Node::create(&self.folder.join("nodes"), name, &self.endpoints)?;
        let [token, machine] = ["token", "machine-id"].map(|file| node.folder().join(file));
        std::fs::write(&token, invitation)?;
        let file: serde_json::Value = serde_json::from_slice(&std::fs::read(node.node_file())?)?;
        std::fs::write(&machine, file["machineId"].as_str().unwrap_or(name))?;
        Ok((
            node,
            [
                ("QUORATE_AGENT_TOKEN_FILE", token),
                ("QUORATE_AGENT_MACHINE_ID_FILE", machine),
                ("QUORATE_AGENT_TLS_CA", self.authority.files("admin").ca),
            ],
        ))
    }

    /// A node of a Kubernetes cluster that enrols without an agent.
    ///
    /// # Errors
    /// A name is invalid.
    pub fn applicant(&self, cluster: &str, name: &str) -> Result<Applicant> {
        Applicant::of(&self.authority, self.endpoints.clone(), cluster, name)
    }

    /// Waits until every agent has renewed its certificate once more.
    ///
    /// # Errors
    /// A node is locked out.
    pub async fn renewals(&self) -> Result<()> {
        let nodes = self.nodes.lock().clone();
        futures::future::try_join_all(nodes.iter().map(Node::next_certificate)).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::*;

    #[test]
    fn only_free_replicas_are_chosen() {
        let mut rng = StdRng::seed_from_u64(7);
        let reserved = BTreeMap::from([(1, "kill-leader"), (3, "disk-full")]);
        assert_eq!(choose(5, &reserved, 9, &mut rng), [0, 2, 4]);
        let mut seen: Vec<usize> =
            (0..50).flat_map(|_| choose(5, &reserved, 1, &mut rng)).collect();
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen, [0, 2, 4], "each free replica is chosen sometimes");
    }
}
