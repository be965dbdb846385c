//! Mistakes of an operator that give no duplicate, because the machines know better (G17, docs/develop/semantics.md#reports).

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_cri::v1::PodSandboxMetadata;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::cri::Runtime;
use quorate_testbed::plugin::{Call, Outcome};
use quorate_testbed::process::{Process, output_of};
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::{Namespace, Worker};
use quorate_testbed::{allocated, requests};
use serde_json::json;

const CALL: Duration = Duration::from_secs(10);
const RANGE: &str = "10.20.0.0/24";
/// The address of the first pod.
const FIRST: &str = "10.20.0.1";

/// The node `local/a`, which runs the pod `web`.
struct Node {
    worker: Worker,
    runtime: Runtime,
    namespaces: Vec<Namespace>,
}

impl Node {
    async fn start(cluster: &Cluster) -> Result<Node> {
        cluster.ctl_line(&format!("pool create blue --cidr {RANGE} --cool-down 0s"))?;
        let runtime = Runtime::serve(cluster.folder().join("runtime.sock"))?;
        let times =
            ["--reconcile-interval=300ms", "--refresh-interval=200ms", "--listings-apart=50ms"];
        let mut flags = Vec::from(times.map(String::from));
        flags.push(format!("--runtime-socket={}", runtime.socket().display()));
        let worker = Worker::start_with(cluster, "a", RANGE, flags).await?;
        let mut node = Node { worker, runtime, namespaces: Vec::new() };
        node.run("web")?.succeeded()?;
        Ok(node)
    }

    fn run(&mut self, pod: &str) -> Result<Outcome> {
        self.run_with(pod, "")
    }

    fn run_with(&mut self, pod: &str, more_args: &str) -> Result<Outcome> {
        let namespace = Namespace::create()?;
        let netns = namespace.path();
        self.namespaces.push(namespace);
        let about = PodSandboxMetadata {
            name: pod.into(),
            uid: pod.into(),
            namespace: "shop".into(),
            attempt: 0,
        };
        self.runtime.add_for(Some(about), pod, netns.as_ref());
        let args =
            &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID={pod}{more_args}");
        self.worker.plugin.run(Call {
            args,
            netns: &netns,
            ifname: "net1",
            ..Call::new("ADD", pod)
        })
    }

    async fn restart_agent(&mut self, cluster: &Cluster) -> Result<()> {
        self.worker.restart(cluster, &cluster.endpoints()).await
    }
}

async fn until_recorded(cluster: &Cluster, pod: &str) -> Result<()> {
    until_contains(&format!("shop/{pod}"), async || cluster.ctl_line("address list"))
        .await
        .map(drop)
}

async fn until_recovering(cluster: &Cluster) -> Result<()> {
    until_contains("is recovering", async || cluster.ctl_line("recovery status")).await.map(drop)
}

async fn lose_all_disks(cluster: &mut Cluster) -> Result<()> {
    cluster.for_all(Cluster::wipe)?;
    cluster.restart_all().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_with_running_pods_loses_its_addresses_only_by_force_and_until_its_next_report()
-> Result<()> {
    let cluster = Cluster::single().await?;
    let _node = Node::start(&cluster).await?;
    // Only a report that has the pod can bring its address back.
    cluster.ctl_line(&format!("address release {FIRST} --owner shop/web --force"))?;
    until_recorded(&cluster, "web").await?;
    for mistake in ["node retire local/a --yes", "node accept local/a --machine-id other --yes"] {
        let refused = format!("{:#}", cluster.ctl_line(mistake).expect_err("the machine is alive"));
        assert!(
            refused.contains("of node local/a is alive") && refused.contains("--force"),
            "{refused}"
        );
        let shown =
            super::recover::on_terminal(&cluster, mistake.trim_end_matches("--yes")).output()?;
        let shown = String::from_utf8(shown.stdout)?;
        assert!(shown.contains("is alive") && !shown.contains("You confirm"), "{shown}");
    }
    let retired = cluster.ctl_line("node retire local/a --yes --force")?;
    assert!(retired.contains("1 attachment released"), "{retired}");
    until_recorded(&cluster, "web").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retirement_waits_until_a_new_leader_knows_whether_pods_run() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut node = Node::start(&cluster).await?;
    until_true("the agent's first check", async || {
        let listed = cluster.client().list_agents(Default::default(), PATIENCE).await?;
        Ok(listed.agents.iter().any(|it| it.handovers_checked.is_some()))
    })
    .await?;
    node.worker.agent.kill()?;
    cluster.kill(0)?;
    cluster.restart_and_wait(0).await?;
    cluster.ready().await?;
    let mut command = cluster.ctl_command();
    command.args(["node", "retire", "local/a", "--yes"]);
    let mut retire = Process::start(command, &cluster.folder().join("retire.log"))?;
    until_contains("the leader is new", async || Ok(retire.tail(5))).await?;
    node.restart_agent(&cluster).await?;
    assert_eq!(retire.wait_for_exit(PATIENCE).await?.code(), Some(1));
    assert!(retire.tail(5).contains("of node local/a is alive"), "{}", retire.tail(5));
    Ok(())
}

/// A node without an agent, whose plugin has just refused the address of `web` to another pod.
async fn node_after_address_in_use(cluster: &Cluster) -> Result<Node> {
    let mut node = Node::start(cluster).await?;
    node.worker.agent.kill()?;
    cause_address_in_use(cluster, &mut node).await?;
    Ok(node)
}

async fn cause_address_in_use(cluster: &Cluster, node: &mut Node) -> Result<()> {
    cluster.ctl_line(&format!("address release {FIRST} --owner shop/web --force"))?;
    let refused = node.run_with("next", &format!(";IP={FIRST}"))?;
    assert_eq!(refused.error_code()?, 11);
    assert!(
        refused.stdout.contains("ADDRESS_IN_USE") && refused.stdout.contains("shop/web"),
        "{}",
        refused.stdout
    );
    assert!(allocated::addresses(cluster.client()).await?.is_empty(), "the ADD is undone");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_prints_the_address_of_another_pod_only_when_that_pod_is_gone() -> Result<()> {
    let cluster = Cluster::single().await?;
    let mut node = node_after_address_in_use(&cluster).await?;
    node.namespaces.clear();
    assert_eq!(node.run("last")?.addresses()?, [FIRST]);
    Ok(())
}

/// Follows the manual after `ADDRESS_IN_USE`, and checks that the next pod gets the address and keeps it.
fn delete_the_pod_that_the_error_names(cluster: &Cluster, node: &mut Node) -> Result<()> {
    let netns = &node.namespaces[0].path();
    let del = Call { netns, ifname: "net1", ..Call::new("DEL", "web") };
    node.worker.plugin.run(del)?.succeeded()?;
    assert_eq!(node.run_with("last", &format!(";IP={FIRST}"))?.addresses()?, [FIRST]);

    // A repeated DEL of the deleted pod does not release the address of the new one.
    node.worker.plugin.run(del)?.succeeded()?;
    assert!(cluster.ctl_line("address list")?.contains("shop/last"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_the_pod_that_address_in_use_names_lets_the_next_pod_start() -> Result<()> {
    let cluster = Cluster::single().await?;
    let mut node = node_after_address_in_use(&cluster).await?;
    delete_the_pod_that_the_error_names(&cluster, &mut node)
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_report_of_an_address_in_use_no_other_pod_gets_it() -> Result<()> {
    let cluster = Cluster::single().await?;
    let mut node = node_after_address_in_use(&cluster).await?;
    node.restart_agent(&cluster).await?;
    until_recorded(&cluster, "web").await?;
    let refused = node.run_with("rival", &format!(";IP={FIRST}"))?;
    assert!(refused.stdout.contains("ADDRESS_TAKEN"), "{}", refused.stdout);
    assert_eq!(node.run("last")?.addresses()?, ["10.20.0.2"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fresh_cluster_is_refused_while_a_node_with_pods_calls() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let _node = Node::start(&cluster).await?;
    lose_all_disks(&mut cluster).await?;
    // The member is not there, so an attempt that is too early initializes nothing.
    until("the refusal", PATIENCE, async || {
        let line = "--timeout 2s cluster init --fresh --member quorate-0=127.0.0.1:1";
        let early = output_of(cluster.ctl_command().args(line.split(' ')));
        let refused = format!("{:#}", early.err().context("it has no members")?);
        ensure!(
            refused.contains("pods on node local/a use addresses of an earlier cluster"),
            "{refused}"
        );
        anyhow::Ok(())
    })
    .await?;
    cluster.ctl_line("cluster init")?;
    until_recorded(&cluster, "web").await?;
    let status = cluster.ctl_line("recovery status")?;
    assert!(status.contains("Running pods use these lost pools: default:blue."), "{status}");
    let doctor_names_it = || -> Result<bool> {
        let report = cluster.ctl_command().arg("doctor").output()?.stdout;
        Ok(String::from_utf8(report)?.contains(&format!("default:blue, with {RANGE}")))
    };
    assert!(doctor_names_it()?);
    cluster.ctl_line(&format!("pool create blue --cidr {RANGE}"))?;
    assert!(!doctor_names_it()?);
    assert_eq!(cluster.ctl_line("pool list -o name")?.lines().count(), 1, "no twin is left");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrongly_fresh_cluster_begins_a_recovery_with_the_first_report() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut node = Node::start(&cluster).await?;
    node.worker.agent.kill()?;
    lose_all_disks(&mut cluster).await?;
    cluster.ctl_line("cluster init --fresh")?;
    node.restart_agent(&cluster).await?;
    until_recovering(&cluster).await?;
    until_recorded(&cluster, "web").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_from_a_newer_installation_begins_no_recovery() -> Result<()> {
    let (older, newer) = (Cluster::single().await?, Cluster::single().await?);
    let header = newer.client().list_nodes(Default::default(), CALL).await?.header;
    let v1::Header { incarnation, revision, .. } = header.context("a header")?;
    let caller =
        v1::Caller { seen: Some(v1::Seen { incarnation, revision }), ..Default::default() };
    let node = requests::attachment("moved", "blue", "web").node;
    let report = v1::ReportRequest { node, caller: Some(caller), ..Default::default() };
    older.client().report(report, CALL).await?;
    assert!(older.ctl_line("recovery status")?.contains("is not recovering"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn old_volumes_are_noticed_before_the_first_add_is_answered() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut node = Node::start(&cluster).await?;
    node.worker.agent.kill()?;
    cluster.kill(0)?;
    let copy = cluster.copy_disk(0, "copy")?;
    cluster.restart_and_wait(0).await?;
    node.run("lost")?.succeeded()?;
    // The second time, the copy is from before a recovery.
    for pod in ["early", "again"] {
        cluster.restore_disk(0, &copy)?;
        cluster.restart_and_wait(0).await?;
        cluster.ready().await?;
        assert_eq!(node.run(pod)?.error_code()?, 11);
        assert!(cluster.ctl_line("recovery status")?.contains("is recovering"));
        let pinned = node.worker.pinned()?;
        node.restart_agent(&cluster).await?;
        until_true("the agent to pin the next incarnation", async || {
            Ok(node.worker.pinned()? > pinned)
        })
        .await?;
        node.worker.agent.kill()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_of_the_lost_time_joins_as_a_new_one() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    let mut node = Node::start(&cluster).await?;
    let old_id = cluster.voter_id(2).await?;
    cluster.agreement().await?;
    cluster.for_all(Cluster::kill)?;
    let copies = [cluster.copy_disk(0, "copy-0")?, cluster.copy_disk(1, "copy-1")?];
    cluster.restart_all().await?;
    // With later terms, the third replica would win any election.
    for leader in [0, 1, 0, 1, 2] {
        cluster.ready().await?;
        cluster.make_leader(leader).await?;
    }
    node.run("lost")?.succeeded()?;
    cluster.agreement().await?;
    cluster.for_all(Cluster::kill)?;
    for (i, copy) in copies.iter().enumerate() {
        cluster.restore_disk(i, copy)?;
        cluster.restart(i)?;
    }
    fs::write(cluster.folder().join("nodes"), "local/a")?;
    until("the recovery", 2 * PATIENCE, async || {
        ensure!(cluster.ctl_line("address list")?.contains("shop/lost"));
        ensure!(
            fs::read_to_string(cluster.log(0))?
                .contains("were away when the cluster went back in time")
        );
        ensure!(
            fs::read_to_string(cluster.log(1))?
                .contains("were away when the cluster went back in time")
        );
        cluster.ctl_line("recovery finish --yes --nodes nodes")
    })
    .await?;
    cluster.ctl_line("pool create later --cidr 10.30.0.0/24")?;

    (0..2).try_for_each(|i| cluster.kill(i))?;
    cluster.restart_all().await?;
    until_true("the third replica to stop", async || Ok(cluster.exit_status(2)?.is_some())).await?;
    cluster.restart(2)?;
    assert_ne!(cluster.voter_id(2).await?, old_id);
    cluster.agreement().await?;
    assert!(cluster.ctl_line("pool list")?.contains("later"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_ledger_is_written_again_from_the_clusters_list_or_from_the_cache() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut node = Node::start(&cluster).await?;
    let record = node.worker.node.files("ledger")?.remove(0);
    let is_back = async || Ok(fs::read_to_string(&record)?.contains(FIRST));
    fs::remove_file(&record)?;
    until_true("the removed record", is_back).await?;
    for length in [0, 20] {
        fs::File::options().write(true).open(&record)?.set_len(length)?;
        until_true("the cut record", is_back).await?;
    }

    node.worker.agent.kill()?;
    fs::remove_dir_all(node.worker.node.state())?;
    lose_all_disks(&mut cluster).await?;
    cluster.ctl_line("cluster init")?;
    let config = json!({"cniVersion": "1.0.0", "name": "blue", "type": "macvlan", "ipam": {"type": "quorate", "pools": ["blue"]}});
    let cached = json!({"kind": "cniCacheV1", "containerId": "web", "ifName": "net1", "networkName": "blue",
        "config": BASE64_STANDARD.encode(config.to_string()), "cniArgs": [["K8S_POD_NAMESPACE", "shop"], ["K8S_POD_NAME", "web"]],
        "result": {"ips": [{"address": format!("{FIRST}/24")}]}});
    let file = node.worker.node.folder().join("results/blue-web-net1");
    fs::write(&file, "torn")?;
    node.restart_agent(&cluster).await?;
    until_contains("waits", async || cluster.ctl_line("recovery status")).await?;
    fs::write(&file, cached.to_string())?;
    until_recorded(&cluster, "web").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_record_that_cannot_be_written_again_is_named_until_it_is_deleted() -> Result<()>
{
    let mut cluster = Cluster::single().await?;
    let node = Node::start(&cluster).await?;
    let damaged = node.worker.node.state().join("ledger/of-an-ended-pod");
    fs::write(&damaged, "torn")?;
    let printed = |cluster: &Cluster, line: &str| {
        let output = cluster.ctl_command().args(line.split(' ')).output()?;
        anyhow::Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    };
    until_contains("reports are incomplete", async || printed(&cluster, "doctor")).await?;

    lose_all_disks(&mut cluster).await?;
    fs::write(cluster.folder().join("nodes"), "local/a")?;
    let recover = "recover --yes --without-backup --nodes nodes --agents-call-within 1s --wait 1s";
    until_contains("ledgers are damaged: local/a", async || printed(&cluster, recover)).await?;
    fs::remove_file(&damaged)?;
    until_contains("assigns new addresses again", async || printed(&cluster, recover)).await?;
    until_recorded(&cluster, "web").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_of_other_endpoints_is_reported_if_they_lead_to_the_same_cluster() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let mut node = Node::start(&cluster).await?;
    node.worker.agent.kill()?;
    let other = node.worker.node.state().join("other-clusters/balancer");
    fs::create_dir_all(&other)?;
    fs::rename(node.worker.node.state().join("ledger"), other.join("ledger"))?;
    lose_all_disks(&mut cluster).await?;
    cluster.ctl_line("cluster init")?;
    node.restart_agent(&cluster).await?;
    until_recorded(&cluster, "web").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_boot_releases_nothing_of_another_one_that_goes_on_reporting() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.create_pool("blue", RANGE).await?;
    let (client, attachment) = (cluster.client(), requests::attachment("n", "blue", "web"));
    let (node, machine_id) = (attachment.node.clone(), "m".to_owned());
    let add = v1::AllocateRequest {
        boot_id: "original".into(),
        machine_id: machine_id.clone(),
        ..requests::allocate(&attachment, "blue")
    };
    let revision = client.allocate(add, CALL).await?.allocation.context("an address")?.revision;
    let report = async |boot: &str, has_pods| {
        let (node, machine_id, boot_id) = (node.clone(), machine_id.clone(), boot.to_owned());
        let first = v1::ReportRequest {
            node,
            machine_id,
            boot_id,
            more: true,
            has_running_pods: Some(has_pods),
            ..Default::default()
        };
        client.report(first, CALL).await
    };
    let v1::Attachment { network, container_id, ifname, .. } = attachment;
    let collect = v1::CollectRequest {
        node: node.clone(),
        machine_id: machine_id.clone(),
        boot_id: "copy".into(),
        stamp: Some(v1::Stamp { epoch: 99, boot_ns: 1 }),
        victims: vec![v1::Victim { network, container_id, ifname, revision }],
        ..Default::default()
    };
    report("copy", false).await?;
    for (has_pods, released) in [(true, 0), (false, 1)] {
        report("original", has_pods).await?;
        assert_eq!(client.collect(collect.clone(), CALL).await?.released.len(), released);
    }
    Ok(())
}
