//! Kubernetes has deleted every node. Each one keeps an address and calls for a while, and then dies. Two controllers
//! retire the nodes that the leader says are due. After a loss, the living nodes report, and an operator retires the others.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::FutureExt as _;
use futures::future::{join_all, join3};
use parking_lot::Mutex;
use quorate_client::Client;
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::requests;
use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::definition::{Setting, Workload};
use super::recovery;
use super::recovery::{CALL, ROUND};
use super::task::Task;
use crate::checker;
use crate::history::call::Answer;
use crate::history::site::{Act, Job};
use crate::stop::wait_until;

/// The workload.
pub const WORKLOAD: Workload = Workload {
    name: "deleted-nodes",
    about: "two controllers retire deleted nodes, some of which still call",
    // Not used: each task has its own pace.
    rate: 20,
    prepare: |setting| prepare(setting).boxed(),
    drive: |setting| drive(setting).boxed(),
    finish: |setting| finish(setting).boxed(),
    checkers: &[checker::deleted::check],
};

const POOL: &str = "deleted";
/// Nodes that call at the same time.
const NODES: u32 = 4;
/// It asks for less than the replicas allow.
const RULE: v1::RetirementRule = v1::RetirementRule { after_ms: 1, apart_ms: 50 };
/// How long the operator leaves a recovery alone. Dead nodes would be due by then, if the recovery did not count.
const DELAY: Duration = Duration::from_secs(checker::deleted::SILENCE_S + 1);

/// The names of the nodes that still call.
type Living = Mutex<BTreeSet<String>>;

async fn prepare(setting: &Setting) -> Result<()> {
    let spec =
        v1::PoolSpec { name: POOL.into(), cidr: "10.60.0.0/20".into(), ..Default::default() };
    setting
        .stage
        .client()?
        .create_pool(v1::CreatePoolRequest { spec: Some(spec) }, PATIENCE)
        .await?;
    Ok(())
}

async fn drive(setting: &Setting) -> Result<()> {
    let (client, living) = (&setting.stage.client()?, &Living::default());
    let task = |process| Task::new(&setting.recorder, setting.plan.seed, process);
    let nodes = (0..NODES).map(|number| run_nodes(setting, client, task(number), living, number));
    let controllers = (NODES..NODES + 2).map(|number| async move {
        let mut task = task(number);
        while wait_until(Instant::now() + ROUND, &setting.stop).await {
            // A fault has ended the round. The next one begins like the first.
            drop(control(client, &mut task).await);
        }
    });
    let operator = async {
        let (mut task, mut calm) = (task(NODES + 2), Instant::now());
        while wait_until(Instant::now() + ROUND, &setting.stop).await {
            match recovery::is_running(client, &mut task).await {
                Ok(true) if calm.elapsed() > DELAY => {
                    drop(end_recovery(setting, client, &mut task, living).await);
                }
                Ok(true) => {}
                Ok(false) | Err(_) => calm = Instant::now(),
            }
        }
    };
    join3(join_all(nodes), join_all(controllers), operator).await;
    Ok(())
}

/// All nodes are dead now, so all addresses must come back.
async fn finish(setting: &Setting) -> Result<()> {
    let (client, end) = (setting.stage.client()?, Instant::now() + PATIENCE);
    let mut task = Task::new(&setting.recorder, setting.plan.seed, NODES + 3);
    while !client.list_addresses(Default::default(), PATIENCE).await?.addresses.is_empty() {
        ensure!(Instant::now() < end, "dead nodes still hold addresses");
        if recovery::is_running(&client, &mut task).await.unwrap_or_default() {
            drop(end_recovery(setting, &client, &mut task, &Living::default()).await);
        }
        drop(control(&client, &mut task).await);
        sleep(ROUND).await;
    }
    Ok(())
}

/// Runs one node after the other. Each reports its address and repeats its ADD, with pauses up to a little more than the
/// silence.
async fn run_nodes(
    setting: &Setting,
    client: &Client,
    mut task: Task,
    living: &Living,
    number: u32,
) {
    for turn in 0_u32.. {
        let node = format!("n{number}-{turn}");
        let attachment = requests::attachment(&node, POOL, "pod");
        let mut report = v1::ReportRequest { node: attachment.node.clone(), ..Default::default() };
        living.lock().insert(node.clone());
        for _ in 0..task.rng.random_range(1..8) {
            // It is repeated in the next turn.
            drop(client.report(report.clone(), CALL).await);
            task.begin(Act::Call { node: node.clone() });
            let answer = client.allocate(requests::allocate(&attachment, POOL), CALL).await;
            task.end(answer.as_ref().map(|_| Answer::Done));
            if let Ok(answer) = answer {
                report.claims = vec![recovery::record(answer)];
            }
            let longest = if task.rng.random_bool(0.2) { 2_500 } else { 800 };
            let pause = Duration::from_millis(task.rng.random_range(50..longest));
            if !wait_until(Instant::now() + pause, &setting.stop).await {
                return;
            }
        }
        living.lock().remove(&node);
    }
}

async fn list_nodes(client: &Client) -> Result<Vec<v1::NodeInfo>> {
    let (mut request, mut nodes) = (v1::ListNodesRequest::default(), Vec::new());
    loop {
        let page = client.list_nodes(request.clone(), CALL).await?;
        nodes.extend(page.nodes);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(nodes);
        }
    }
}

/// Retires the dead nodes that a recovery waits for, and tries to finish it. That is refused until the others have reported.
async fn end_recovery(
    setting: &Setting,
    client: &Client,
    task: &mut Task,
    living: &Living,
) -> Result<()> {
    let mut nodes = Vec::new();
    for info in list_nodes(client).await? {
        let (standing, node) = (info.standing(), info.node.unwrap_or_default());
        if standing == v1::ReportStanding::Over {
            continue;
        }
        if standing != v1::ReportStanding::Reported && !living.lock().contains(&node.name) {
            let request = v1::RetireNodeRequest { node: Some(node.clone()), ..Default::default() };
            client.retire_node(request, CALL).await?;
        }
        nodes.push(node);
    }
    recovery::finish(setting, client, task, nodes).await;
    Ok(())
}

/// One round of a controller.
async fn control(client: &Client, task: &mut Task) -> Result<()> {
    let active = list_nodes(client).await?.into_iter().filter(|info| !info.retired);
    let nodes = active.filter_map(|info| info.node);
    let nodes =
        nodes.map(|node| v1::DeletedNode { name: node.name, ..Default::default() }).collect();
    let request = v1::PublishDeletedNodesRequest {
        subnets_after_ms: None,
        cluster: CLUSTER.into(),
        nodes,
        rule: Some(RULE),
        status: None,
    };
    if let Some(due) = client.publish_deleted_nodes(request, CALL).await?.due.pop() {
        let node = Some(requests::node(&due.name));
        let request = v1::RetireDeletedNodeRequest { node, rule: Some(RULE), ..Default::default() };
        task.begin(Act::Operate { job: Job::RetireDeleted, target: due.name });
        task.end(client.retire_deleted_node(request, CALL).await.as_ref().map(|_| Answer::Done));
    }
    Ok(())
}
