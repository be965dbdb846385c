//! Replicas are killed at random moments under load. After that they agree, and their state contains exactly the
//! allocations that were acknowledged (G1, G2, G9).

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::{try_join, try_join_all};
use quorate_client::{CallError, Client};
use quorate_proto::v1::Attachment;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::requests;
use quorate_testbed::wait::until_true;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

const POOL: &str = "blue";
const WORKERS: u64 = 8;
const ROUNDS: usize = 20;
const CALL: Duration = Duration::from_secs(10);
/// After so many attempts without an answer, the test fails.
const TRIES: usize = 12;

/// The owner of each address, according to the acknowledgements.
type Held = Arc<Mutex<BTreeMap<String, Attachment>>>;

/// A node that creates and deletes pods. Like a container runtime, it repeats a call with an unknown outcome until
/// there is an answer.
struct Worker {
    client: Client,
    node: String,
    held: Held,
    rng: StdRng,
    mine: Vec<(String, Attachment)>,
}

impl Worker {
    async fn run(mut self, stop: &AtomicBool, done: &AtomicUsize) -> Result<()> {
        let mut made = 0;
        while !stop.load(Ordering::Relaxed) {
            if self.mine.is_empty() || self.rng.random_bool(0.6) {
                made += 1;
                self.allocate(made).await?;
            } else {
                self.release().await?;
            }
            done.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    async fn allocate(&mut self, made: usize) -> Result<()> {
        let attachment = requests::attachment(&self.node, POOL, &format!("c{made}"));
        let request = requests::allocate(&attachment, POOL);
        let response = answered(async || self.client.allocate(request.clone(), CALL).await).await?;
        let allocation = response.allocation.context("an answer without an allocation")?;
        let [address] = allocation.addresses.as_slice() else {
            bail!("one slot got {:?}", allocation.addresses);
        };
        let (address, _) = address.cidr.split_once('/').context("no prefix")?;
        let before = self.held.lock().await.insert(address.to_owned(), attachment.clone());
        ensure!(before.is_none(), "G1: {address} was given to {attachment:?} and {before:?}");
        self.mine.push((address.to_owned(), attachment));
        Ok(())
    }

    async fn release(&mut self) -> Result<()> {
        let (address, attachment) =
            self.mine.swap_remove(self.rng.random_range(0..self.mine.len()));
        // As soon as the request is sent, another pod may get the address.
        self.held.lock().await.remove(&address);
        let request = requests::release(&attachment);
        answered(async || self.client.release(request.clone(), CALL).await).await?;
        Ok(())
    }
}

/// Repeats a call, with the same stamp, until there is an answer.
async fn answered<T>(call: impl AsyncFn() -> Result<T, CallError>) -> Result<T> {
    let mut last = None;
    for _ in 0..TRIES {
        match call().await {
            Ok(answer) => return Ok(answer),
            Err(error) => last = Some(error),
        }
    }
    bail!("no answer in {TRIES} attempts, the last error: {last:?}")
}

/// Kills and restarts replicas: usually one, sometimes two or all.
async fn kill_at_random(cluster: &mut Cluster, rng: &mut StdRng, done: &AtomicUsize) -> Result<()> {
    for round in 0..ROUNDS {
        let mut first = rng.random_range(0..cluster.size());
        // On a busy machine the kills would leave no time to elect a leader, and nothing would be tested.
        if round % 4 == 0 {
            let enough = done.load(Ordering::Relaxed) + 25;
            until_true("calls to be answered", async || Ok(done.load(Ordering::Relaxed) >= enough))
                .await?;
            first = cluster.leader().await?;
        }
        // This chooses the moment of the fault, and does not wait for anything.
        tokio::time::sleep(Duration::from_millis(rng.random_range(20..700))).await;
        let count = [1, 1, 1, 2, 3][rng.random_range(0..5)];
        let victims: Vec<usize> = (first..first + count).map(|i| i % cluster.size()).collect();
        for i in &victims {
            cluster.kill(*i)?;
        }
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..300))).await;
        for i in &victims {
            cluster.restart(*i)?;
        }
    }
    Ok(())
}

/// A cluster with a pool. It writes checkpoints so often that kills interrupt some; `flags` limit the log.
async fn cluster_with_short_log(flags: &str) -> Result<Cluster> {
    let config = Config::with_arguments(&format!("--checkpoint-interval-ms 100 {flags}"));
    let cluster = Cluster::start(Config { slow_heartbeats: false, ..config }).await?;
    cluster.create_pool(POOL, "10.20.0.0/16").await?;
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_replicas_agree_on_all_that_was_acknowledged() -> Result<()> {
    let seed = crate::seed()?;
    let mut rng = StdRng::seed_from_u64(seed);

    // So many checkpoints and snapshots that kills interrupt some.
    let mut cluster = cluster_with_short_log("--snapshot-after-entries 500").await?;

    let held = Held::default();
    let stop = AtomicBool::new(false);
    let done = AtomicUsize::new(0);
    let workers = (0..WORKERS)
        .map(|n| {
            let worker = Worker {
                client: cluster.new_client()?,
                node: format!("node-{n}"),
                held: held.clone(),
                rng: StdRng::seed_from_u64(rng.random()),
                mine: Vec::new(),
            };
            Ok(worker.run(&stop, &done))
        })
        .collect::<Result<Vec<_>>>()?;

    let kills = async {
        kill_at_random(&mut cluster, &mut rng, &done).await?;
        stop.store(true, Ordering::Relaxed);
        for i in 0..cluster.size() {
            cluster.wait_for_answer(i).await?;
        }
        Ok(())
    };
    try_join(kills, try_join_all(workers)).await.with_context(|| format!("SEED={seed}"))?;
    let agreement = cluster.agreement().await.with_context(|| format!("SEED={seed}"))?;
    let done = done.load(Ordering::Relaxed);
    println!("{done} calls, {ROUNDS} rounds of kills, {agreement:?}");

    let held: Vec<(String, Attachment)> = held.lock().await.clone().into_iter().collect();
    let mut allocated = quorate_testbed::allocated::owners(cluster.client()).await?;
    allocated.sort_by(|a, b| a.0.cmp(&b.0));
    assert_eq!(allocated, held, "allocated (left) and acknowledged (right), SEED={seed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn other_users_cannot_read_the_data() -> Result<()> {
    let cluster = Cluster::start(Config { replicas: 1, ..Config::default() }).await?;
    assert_eq!(std::fs::metadata(cluster.data(0))?.mode() & 0o777, 0o700);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_missed_many_entries_gets_a_snapshot() -> Result<()> {
    gets_a_snapshot("--snapshot-after-entries 100 --keep-entries 50").await
}

/// The size of the log counts too, since one entry can be as large as a thousand others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn a_replica_that_missed_large_entries_gets_a_snapshot() -> Result<()> {
    gets_a_snapshot("--snapshot-after-bytes 20000").await
}

async fn gets_a_snapshot(flags: &str) -> Result<()> {
    let mut cluster = cluster_with_short_log(flags).await?;
    let behind = (cluster.leader().await? + 1) % cluster.size();
    cluster.agreement().await?;
    let known = cluster.status(behind).await?.last_log_index;
    cluster.kill(behind)?;
    for round in 0.. {
        for i in 0..20 {
            cluster.allocate("node-1", POOL, &format!("c{round}-{i}")).await?;
        }
        let purged = cluster.status(cluster.leader().await?).await?.purged_index;
        if purged > known {
            break;
        }
        ensure!(round < 250, "the log is not purged: it was, up to {purged}");
    }
    cluster.restart_and_wait(behind).await?;
    cluster.agreement().await?;
    // After another restart it has the same state from its own disk.
    cluster.kill(behind)?;
    cluster.restart_and_wait(behind).await?;
    cluster.agreement().await?;
    Ok(())
}

/// A connection that nothing serves would cost each caller its whole time limit for connecting.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_refuses_connections_until_it_can_answer() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.for_all(Cluster::kill)?;
    // Before it loads its state, it waits half a second for this peer. A slow test can miss that.
    until_true("a refused connection", async || {
        let silent_peer = TcpListener::bind(&cluster.endpoint(1).address).await?;
        cluster.restart(0)?;
        let _asked = timeout(CALL, silent_peer.accept()).await??;
        let connected = TcpStream::connect(&cluster.endpoint(0).address).await;
        cluster.kill(0)?;
        Ok(connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused))
    })
    .await
}
