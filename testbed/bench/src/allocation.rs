//! The latency of one allocation and the throughput of many, compared with [`etcd`]. Three replicas and the clients run
//! on this machine. The clients keep their connections, which go straight to the leader, without TLS. Those of Quorate are
//! the client of an agent, so the calls of a connection share a stream.
//!
//! Absolute numbers depend on the machine and the moment. So the stores take turns, each time with a new cluster, and a
//! ratio is always between two turns of one round.

use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use quorate_client::{Client, Options};
use quorate_proto::v1::Attachment;
use quorate_testbed::latency::{Summary, summary};
use quorate_testbed::requests;

use self::etcd::Etcd;
use self::report::{Report, Step, Store, Turn};
use crate::Count;
use crate::builds::Build;
use crate::zones::Setting;

mod etcd;
mod report;

const POOL: &str = "bench";
const RANGE: &str = "10.0.0.0/8";
/// The approximate size of the log entry of one allocation.
const ENTRY_BYTES: usize = 256;
/// The number of tasks that share a connection.
const TASKS_A_CONNECTION: usize = 32;
const CALL: Duration = Duration::from_secs(20);
/// The load before each measurement, during which connections are made.
const WARM_UP: Duration = Duration::from_millis(300);

/// What to measure.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Plan {
    /// How long each turn is measured.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// The numbers of clients to measure, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "1,64,256", value_parser = Count::new().range(1..=4_096))]
    clients: Vec<usize>,
    /// How often each store gets a turn with each number of clients.
    #[arg(long, default_value_t = 5, value_parser = Count::new().range(1..=100))]
    rounds: usize,
    /// A folder with the binaries of another build, which takes turns too.
    #[arg(long, value_name = "FOLDER")]
    before: Option<PathBuf>,
    #[command(flatten)]
    setting: Setting,
}

/// A connection to a store of addresses.
pub(crate) trait Connection: Clone + Send + Sync + 'static {
    /// What it takes to give an address back.
    type Held: Send;

    /// Takes an address from the pool that has the name of the owner's network.
    fn take(&self, owner: Attachment) -> impl Future<Output = Result<Self::Held>> + Send;

    fn give_back(&self, held: Self::Held) -> impl Future<Output = Result<()>> + Send;
}

impl Connection for Client {
    type Held = Attachment;

    async fn take(&self, owner: Attachment) -> Result<Attachment> {
        self.allocate(requests::allocate(&owner, &owner.network), CALL).await?;
        Ok(owner)
    }

    async fn give_back(&self, owner: Attachment) -> Result<()> {
        Ok(self.release(requests::release(&owner), CALL).await.map(drop)?)
    }
}

/// Measures the disk, and then the stores with each number of clients.
///
/// # Errors
/// A cluster does not start, or a call fails, which must not happen under load.
pub(crate) async fn run(plan: &Plan) -> Result<Report> {
    let (setting, time) = (plan.setting.enter()?, Duration::from_secs(plan.seconds));
    let (version, etcd) = (etcd::version()?, etcd::Program::find(plan.setting)?);
    let mut stores =
        vec![(Store::Quorate, Some(Build::this(None, plan.setting)?)), (Store::Etcd, None)];
    if let Some(folder) = &plan.before {
        stores.push((Store::Before, Some(Build::before(folder, plan.setting)?)));
    }
    let (disk, mut steps) = (fdatasync()?, Vec::new());
    for &clients in &plan.clients {
        let mut step = Step { clients, ..Step::default() };
        for _round in 0..plan.rounds {
            for (store, build) in &stores {
                let turn = match build {
                    Some(build) => turn_of_quorate(build, clients, time).await?,
                    None => {
                        let etcd = Etcd::start(&etcd)?;
                        measure(async || etcd.connect().await, clients, time).await?
                    }
                };
                step.turns.entry(*store).or_default().push(turn);
            }
            stores.rotate_left(1);
        }
        steps.push(step);
    }
    Ok(Report::new((setting, version), disk, steps, !plan.setting.zones))
}

fn fdatasync() -> Result<Summary> {
    let (mut file, mut durations) = (tempfile::tempfile()?, Vec::new());
    let end = Instant::now() + Duration::from_secs(1);
    while Instant::now() < end {
        let start = Instant::now();
        file.write_all(&[0x5a; ENTRY_BYTES])?;
        file.sync_data()?;
        durations.push(start.elapsed());
    }
    Ok(summary(durations))
}

async fn turn_of_quorate(build: &Build, clients: usize, time: Duration) -> Result<Turn> {
    let cluster = build.cluster(false).await?;
    cluster.create_pool(POOL, RANGE).await?;
    let leader = Options::new(vec![cluster.endpoint(cluster.leader().await?).clone()]);
    measure(async || Ok(Client::long_lived(leader.clone())?), clients, time).await
}

async fn measure<C: Connection>(
    connect: impl AsyncFn() -> Result<C>,
    clients: usize,
    time: Duration,
) -> Result<Turn> {
    let connections =
        try_join_all((0..clients.div_ceil(TASKS_A_CONNECTION)).map(|_| connect())).await?;
    let load = async |name: &str, time: Duration| {
        let end = Instant::now() + time;
        let tasks = (0..clients).zip(connections.iter().cycle()).map(|(task, connection)| {
            let node = format!("{name}-{clients}-{task}");
            tokio::spawn(churn(connection.clone(), node, POOL, move || Instant::now() >= end))
        });
        Ok::<_, anyhow::Error>(
            try_join_all(tasks).await?.into_iter().collect::<Result<Vec<_>>>()?.concat(),
        )
    };
    load("warm", WARM_UP).await?;
    let start = Instant::now();
    let times = load("bench", time).await?;
    let ops_per_s = 2.0 * times.len() as f64 / start.elapsed().as_secs_f64();
    Ok(Turn { ops_per_s, allocate: summary(times) })
}

/// Creates and deletes one pod after another on a node, until it `is_done`. Returns the times of the allocations.
pub(crate) async fn churn(
    connection: impl Connection,
    node: String,
    pool: &str,
    is_done: impl Fn() -> bool,
) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    while !is_done() {
        let owner = requests::attachment(&node, pool, &format!("container-{}", times.len()));
        let start = Instant::now();
        let held = connection.take(owner).await?;
        times.push(start.elapsed());
        connection.give_back(held).await?;
    }
    Ok(times)
}
