//! A cluster to look at: three real replicas with 5,000 pods and eight days of history. Pods and agents are played.

use std::collections::BTreeMap;

use anyhow::Result;
use quorate_proto::v1;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;

use crate::certificates::replace;
use crate::clock::Clock;
use crate::cluster::location::Location;
use crate::cluster::{Cluster, Config, PATIENCE};
use crate::requests;

/// Name and network of each pool, with its pods eight days ago and today.
const POOLS: [(&str, &str, usize, usize); 5] = [
    ("storage", "172.20.0.0/20", 2_300, 2_900),
    ("telemetry", "172.21.0.0/22", 380, 800),
    ("backbone", "10.0.0.0/8", 700, 600),
    ("fabric", "fd00:20::/64", 150, 693),
    ("dmz", "192.0.2.0/28", 7, 7),
];
const APPLICATIONS: [(&str, &str); 7] = [
    ("shop", "checkout"),
    ("shop", "catalog"),
    ("payments", "ledger"),
    ("search", "indexer"),
    ("media", "encoder"),
    ("analytics", "spark"),
    ("ci", "runner"),
];
const NODES: usize = 24;
/// The past is played in this many steps of four hours.
const STEPS: usize = 48;
/// Most pods that start together.
const ROLLOUT: usize = 40;

/// The running demonstration.
pub struct Demo {
    /// Its replicas.
    pub cluster: Cluster,
    /// The ADDs of the running pods, by pool.
    pods: BTreeMap<&'static str, Vec<v1::AllocateRequest>>,
    random: StdRng,
    _folder: tempfile::TempDir,
}

impl Demo {
    /// Starts the replicas with their clocks set back, and plays the past.
    ///
    /// # Errors
    /// The cluster does not start, or a call fails.
    pub async fn start() -> Result<Demo> {
        let folder = tempfile::Builder::new().prefix("quorate-demo-").tempdir()?;
        let clock = Clock::create(folder.path().join("clock"))?;
        let set_clock = |step| replace(clock.file(), &format!("-{}h\n", 4 * (STEPS - step)));
        set_clock(0)?;
        let mut locations = Location::on_loopback(3, folder.path())?;
        locations.iter_mut().for_each(|location| location.environment = clock.environment());
        // A busy machine must not elect another leader, which would lack the reports of the agents.
        let config = Config::with_arguments(
            "--heartbeat-ms=500 --election-min-ms=1500 --election-max-ms=3000",
        );
        let cluster = Cluster::start(Config { locations, show_logs: false, ..config }).await?;
        for (name, cidr, ..) in POOLS {
            cluster.ctl(&["pool", "create", name, "--cidr", cidr])?;
        }
        cluster.ctl_line("pool update telemetry --gateway 172.21.0.1 --exclude 172.21.0.0/28")?;
        for (range, note) in [
            ("172.21.3.224-172.21.3.254", "probes"),
            ("172.20.15.0-172.20.15.254", "filers"),
            ("192.0.2.13-192.0.2.14", "firewalls"),
        ] {
            cluster.ctl(&["reservation", "create", range, "--note", note])?;
        }
        let mut demo = Demo {
            cluster,
            pods: BTreeMap::new(),
            random: StdRng::seed_from_u64(1),
            _folder: folder,
        };
        for step in 0..=STEPS {
            set_clock(step)?;
            for (pool, _, at_first, today) in POOLS {
                demo.scale(pool, (at_first * (STEPS - step) + today * step) / STEPS).await?;
            }
        }
        demo.churn().await?;
        Ok(demo)
    }

    /// Replaces a few pods, and lets the agents report.
    ///
    /// # Errors
    /// A call fails.
    pub async fn churn(&mut self) -> Result<()> {
        for (pool, .., today) in POOLS {
            self.scale(pool, today).await?;
        }
        self.report().await
    }

    /// Ends one pod in 500, and more if there are too many. Then starts pods until there are `wanted`.
    async fn scale(&mut self, pool: &'static str, wanted: usize) -> Result<()> {
        let (pods, client) = (self.pods.entry(pool).or_default(), self.cluster.client());
        let mut calls = JoinSet::new();
        for _ in 0..pods.len().saturating_sub(wanted) + pods.len() / 500 {
            let ended = pods.swap_remove(self.random.random_range(0..pods.len()));
            let (client, request) =
                (client.clone(), requests::release(&ended.attachment.unwrap_or_default()));
            calls.spawn(async move { client.release(request, PATIENCE).await.map(drop) });
        }
        while pods.len() < wanted || !calls.is_empty() {
            let application = APPLICATIONS[self.random.random_range(0..APPLICATIONS.len())];
            for _ in 0..ROLLOUT.min(wanted - pods.len()) {
                let (client, request) = (client.clone(), pod(pool, application, &mut self.random));
                pods.push(request.clone());
                calls.spawn(async move { client.allocate(request, PATIENCE).await.map(drop) });
            }
            while let Some(call) = calls.join_next().await {
                call??;
            }
        }
        Ok(())
    }

    /// One agent has releases that wait, and another one keeps an address.
    async fn report(&self) -> Result<()> {
        let kept = self.pods.get("dmz").and_then(|pods| pods.first()?.attachment.clone());
        for number in 0..NODES {
            let node = Some(requests::node(&node_name(number)));
            let finding = |attachment| v1::Finding {
                attachment: Some(attachment),
                reason: "netns-alive".into(),
                ..Default::default()
            };
            let attachments =
                kept.clone().filter(|kept| kept.node == node).into_iter().map(finding).collect();
            let (entries, oldest_age_s) = if number == 6 { (3, 1_500) } else { (0, 0) };
            let status = v1::AgentStatus {
                version: env!("CARGO_PKG_VERSION").into(),
                plugin_version: env!("CARGO_PKG_VERSION").into(),
                ready: true,
                plugin_installed: true,
                spool: Some(v1::SpoolStatus { entries, oldest_age_s, set_aside: 0 }),
                findings: Some(v1::Findings { attachments, ..Default::default() }),
                ..Default::default()
            };
            self.cluster
                .client()
                .publish_status(
                    v1::PublishStatusRequest { node, status: Some(status), ..Default::default() },
                    PATIENCE,
                )
                .await?;
        }
        Ok(())
    }
}

fn node_name(number: usize) -> String {
    format!("worker-{:02}", number + 1)
}

/// The ADD of a new pod of a Deployment.
fn pod(
    pool: &str,
    (namespace, application): (&str, &str),
    random: &mut StdRng,
) -> v1::AllocateRequest {
    let id = format!("{:032x}{:032x}", random.random::<u128>(), random.random::<u128>());
    let mut attachment = requests::attachment(&node_name(random.random_range(0..NODES)), pool, &id);
    attachment.ifname = "net1".into();
    let name = format!("{application}-7d9c5b6f4d-{}x{}", &id[..2], &id[2..4]);
    let pod = v1::Pod { namespace: namespace.into(), name, uid: id[32..].into(), identity: None };
    v1::AllocateRequest { pod: Some(pod), ..requests::allocate(&attachment, pool) }
}
