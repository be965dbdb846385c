//! Kubernetes has deleted every node. Each one keeps an address and calls for a while, and then dies. Two controllers
//! retire the nodes that the leader says are due.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::FutureExt as _;
use futures::future::{join, join_all};
use quorate_client::{CallError, Client, Effect};
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::requests;
use rand::Rng;
use tokio::time::{Instant, sleep};

use super::task::Task;
use super::{Setting, Workload};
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
const CALL: Duration = Duration::from_millis(500);
const ROUND: Duration = Duration::from_millis(100);
/// It asks for less than the replicas allow.
const RULE: v1::RetirementRule = v1::RetirementRule { after_ms: 1, apart_ms: 50 };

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
    let client = &setting.stage.client()?;
    let task = |process| Task::new(&setting.recorder, setting.plan.seed, process);
    let nodes = (0..NODES).map(|number| run_nodes(setting, client, task(number), number));
    let controllers = (NODES..NODES + 2).map(|number| async move {
        let mut task = task(number);
        while wait_until(Instant::now() + ROUND, &setting.stop).await {
            // A fault has ended the round. The next one begins like the first.
            drop(control(client, &mut task).await);
        }
    });
    join(join_all(nodes), join_all(controllers)).await;
    Ok(())
}

/// All nodes are dead now, so all addresses must come back.
async fn finish(setting: &Setting) -> Result<()> {
    let (client, end) = (setting.stage.client()?, Instant::now() + PATIENCE);
    let mut task = Task::new(&setting.recorder, setting.plan.seed, NODES + 2);
    while !client.list_addresses(Default::default(), PATIENCE).await?.addresses.is_empty() {
        ensure!(Instant::now() < end, "dead nodes still hold addresses");
        drop(control(&client, &mut task).await);
        sleep(ROUND).await;
    }
    Ok(())
}

/// Runs one node after the other. Each repeats its ADD, with pauses up to a little more than the silence.
async fn run_nodes(setting: &Setting, client: &Client, mut task: Task, number: u32) {
    for turn in 0_u32.. {
        let node = format!("n{number}-{turn}");
        let attachment = requests::attachment(&node, POOL, "pod");
        for _ in 0..task.rng.random_range(1..8) {
            task.begin(Act::Call { node: node.clone() });
            let answer = client.allocate(requests::allocate(&attachment, POOL), CALL).await;
            end(&mut task, answer.map(drop));
            let longest = if task.rng.random_bool(0.2) { 2_500 } else { 800 };
            let pause = Duration::from_millis(task.rng.random_range(50..longest));
            if !wait_until(Instant::now() + pause, &setting.stop).await {
                return;
            }
        }
    }
}

/// One round of a controller.
async fn control(client: &Client, task: &mut Task) -> Result<()> {
    let (mut request, mut nodes) = (v1::ListNodesRequest::default(), Vec::new());
    loop {
        let page = client.list_nodes(request.clone(), CALL).await?;
        let active =
            page.nodes.into_iter().filter(|info| !info.retired).filter_map(|info| info.node);
        nodes.extend(active.map(|node| v1::DeletedNode { name: node.name, ..Default::default() }));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let request =
        v1::PublishDeletedNodesRequest { cluster: CLUSTER.into(), nodes, rule: Some(RULE) };
    if let Some(due) = client.publish_deleted_nodes(request, CALL).await?.due.pop() {
        let node = Some(requests::node(&due.name));
        let request = v1::RetireDeletedNodeRequest { node, rule: Some(RULE), ..Default::default() };
        task.begin(Act::Operate { job: Job::RetireDeleted, target: due.name });
        end(task, client.retire_deleted_node(request, CALL).await.map(drop));
    }
    Ok(())
}

fn end(task: &mut Task, answer: Result<(), CallError>) {
    match answer {
        Ok(()) => task.succeed(Answer::Done),
        Err(error) if error.effect == Effect::Unknown => task.give_up(error.to_string()),
        Err(error) => task.fail(error.to_string()),
    }
}
