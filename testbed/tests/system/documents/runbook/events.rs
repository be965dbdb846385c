//! What happens between two commands of a page, by the words of its comments.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_proto::v1::{AbortRequest, AllocateRequest, Node, Pod, ProbeAnswer};
use quorate_testbed::checker::Checker;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::api::{Kind, Shared};
use quorate_testbed::kubernetes::kubectl::Kubectl;
use quorate_testbed::plugin::Call;
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use quorate_testbed::worker::Worker;
use serde_json::json;

use super::desk::Desk;
use super::losses;

const POOL: &str = "blue";
const RANGE: &str = "10.77.0.0/24";
const CALL: Duration = Duration::from_secs(10);

pub(crate) async fn happen(desk: &mut Desk, words: &[String]) -> Result<()> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let three = Config { tls: true, ..Config::default() };
    match words.as_slice() {
        ["cluster"] => start(desk, three).await,
        ["cluster", "with", "backups"] => {
            start(desk, three).await?;
            desk.run("rm -rf backups; mkdir backups; quoratectl backup rotate backups")
        }
        ["cluster", "uninitialized"] => {
            desk.connect(Cluster::start(Config { initialize: false, ..three }).await?)
        }
        ["cluster", "of", "5,", "3", "initialized"] => {
            start(desk, Config { replicas: 5, initial_members: Some(3), ..three }).await
        }
        ["agent"] => {
            start(desk, three).await?;
            let cluster = desk.cluster.as_ref().context("it was started")?;
            let agent = Worker::start(cluster, "worker-7", "10.20.0.0/24").await?;
            agent.plugin.add("web")?;
            desk.set_agent(agent)
        }
        ["first", "pod"] => first_pod(desk, three).await,
        ["shop"] => shop(desk, three).await,
        ["certificate", "for", name] => desk.run(&format!("quoratectl certs issue --role admin --name {name}")),
        ["certificates"] => desk.run("quoratectl certs init"),
        ["kubectl", "prints", "authority"] => desk.run("for part in crt key; do base64 quorate-certs/ca.$part >$DESK/ca.$part; done; rm -r quorate-certs"),
        ["kubectl", "prints", name] => desk.kubectl_prints(name),
        ["network", "of", plugin] => network(desk, three, plugin).await,
        ["answered", address, mac] => answered(desk, address, mac).await,
        ["rails"] => losses::rails(desk).await,
        ["restore"] => losses::restore(desk).await,
        ["conflict"] => losses::conflict(desk).await,
        ["lost", "release", "of", claim] => losses::lost_release(desk, claim).await,
        // What the page promises, as in `expect 10.0.0.7 in address list`.
        ["expect", "no", text, "in", verb @ ..] => desk.run(&format!("out=$(quoratectl {}); [[ $out != *{text}* ]]", verb.join(" "))),
        ["expect", text, "in", verb @ ..] => desk.run(&format!("[[ $(quoratectl {}) == *{text}* ]]", verb.join(" "))),
        ["pods", "end"] => desk.pods_end(),
        [verb, names @ ..] => {
            let cluster = desk.cluster.as_mut().context("no cluster runs")?;
            for name in names {
                befall(cluster, verb, name).await?;
            }
            Ok(())
        }
        [] => bail!("the comment says nothing"),
    }
}

/// Kubernetes has a network of this IPAM plugin without pods, and one node whose agent checks everything.
async fn network(desk: &mut Desk, replicas: Config, plugin: &str) -> Result<()> {
    desk.connect(Cluster::start(Config { replicas: 1, ..replicas }).await?)?;
    let config =
        json!({"cniVersion": "1.0.0", "type": "macvlan", "ipam": {"type": plugin, "range": RANGE}});
    let api = Shared::default();
    api.lock().put(
        Kind::Definition,
        "default/blue",
        json!({"spec": {"config": config.to_string()}}),
    );
    let pool = json!({"spec": {"range": RANGE, "allocations": {}}});
    api.lock().put(Kind::Pool, "kube-system/10.77.0.0-24", pool);
    let kubectl = Kubectl::serve(api).await?;
    desk.install("kubectl", &std::fs::read_to_string(kubectl.folder().join("kubectl"))?)?;
    let node = Node { cluster: "kubernetes".into(), name: "worker-7".into() };
    let client = desk.cluster.as_ref().context("no cluster runs")?.client();
    desk.checker = Some(Checker::start(client, node).await?);
    Ok(())
}

async fn with_pool(config: Config) -> Result<Cluster> {
    let cluster = Cluster::start(config).await?;
    cluster.create_pool(POOL, RANGE).await?;
    Ok(cluster)
}

/// A healthy cluster with one node, which runs two pods.
async fn shop(desk: &mut Desk, config: Config) -> Result<()> {
    let cluster = with_pool(config).await?;
    let worker = Worker::start(&cluster, "worker-7", RANGE).await?;
    for pod in ["web-0", "web-1"] {
        let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod}");
        worker.plugin.run(Call { args, ..Call::new("ADD", pod) })?.succeeded()?;
    }
    desk.connect(cluster)?;
    desk.set_agent(worker)?;
    until("the agent to report", PATIENCE, async || desk.run("quoratectl doctor")).await
}

/// A cluster whose nodes hold addresses.
async fn start(desk: &mut Desk, config: Config) -> Result<()> {
    let cluster = with_pool(config).await?;
    for (name, pod) in [("worker-17", "web-0"), ("worker-18", "web-1")] {
        start_pod(&cluster, name, "shop", pod).await?;
    }
    desk.connect(cluster)
}

/// A new cluster with the pool and the pod of the page about the installation.
async fn first_pod(desk: &mut Desk, config: Config) -> Result<()> {
    let cluster = Cluster::start(config).await?;
    cluster.ctl_line("pool create blue --cidr 10.20.0.0/16 --gateway 10.20.0.1")?;
    start_pod(&cluster, "worker-17", "default", "web-0").await?;
    desk.connect(cluster)
}

async fn start_pod(cluster: &Cluster, node: &str, namespace: &str, name: &str) -> Result<()> {
    let mut attachment = requests::attachment(node, POOL, "c1");
    attachment.node = Some(Node { cluster: "kubernetes".into(), name: node.into() });
    let pod = Some(Pod { namespace: namespace.into(), name: name.into(), ..Default::default() });
    cluster
        .client()
        .allocate(AllocateRequest { pod, ..requests::allocate(&attachment, POOL) }, CALL)
        .await?;
    Ok(())
}

/// A device answers the probe for an address of 10.20.0.0/16.
async fn answered(desk: &Desk, address: &str, mac: &str) -> Result<()> {
    let cluster = desk.cluster.as_ref().context("no cluster runs")?;
    cluster.create_pool("lan", "10.20.0.0/16").await?;
    let mut add = requests::allocate(&requests::attachment("worker-7", "lan", "c1"), "lan");
    add.requested = vec![address.into()];
    let answer = ProbeAnswer {
        address: address.into(),
        mac: mac.into(),
        is_new: true,
        ..Default::default()
    };
    let (attachment, stamp, answers) = (add.attachment.clone(), add.stamp, vec![answer]);
    cluster.client().allocate(add, CALL).await?;
    cluster
        .client()
        .abort(AbortRequest { attachment, stamp, answers, ..Default::default() }, CALL)
        .await?;
    Ok(())
}

async fn befall(cluster: &mut Cluster, verb: &str, name: &str) -> Result<()> {
    let mut all = 0..cluster.size();
    let i = all.find(|i| cluster.endpoint(*i).name == name);
    let i = i.with_context(|| format!("no replica is named {name}"))?;
    match verb {
        "stop" => cluster.kill(i),
        "lose" => cluster.wipe(i),
        "start" => cluster.restart_and_wait(i).await,
        "wipe" => cluster.rejoin(i).await.map(drop),
        "asks" => cluster.wait_for_applicant(i).await,
        "restart" => {
            // It was removed, so it has ended by itself.
            cluster.wait_for_exit(i).await?;
            cluster.restart(i)?;
            cluster.wait_for_applicant(i).await
        }
        other => bail!("unknown event {other}"),
    }
}
