//! The metrics of real replicas, and the statuses that agents send them.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::requests::{self, allocate, attachment, release};
use quorate_testbed::wait::until_true;
use quorate_testbed::worker::Worker;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Values by series, without the prefix `quorate_` and without quotes.
async fn scrape(address: &str) -> Result<BTreeMap<String, f64>> {
    let (_, text) = http::get(address, "/metrics").await?;
    ensure!(text.ends_with("# EOF\n") && text.matches("# EOF").count() == 1, "{text}");
    let mut values = BTreeMap::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series, value) = line.rsplit_once(' ').context("no value")?;
        let series = series.trim_start_matches("quorate_").replace('"', "");
        ensure!(values.insert(series, value.parse()?).is_none(), "twice: {line}");
    }
    Ok(values)
}

async fn sum(cluster: &Cluster, series: &str) -> Result<f64> {
    let mut sum = 0.0;
    for i in cluster.running() {
        sum += scrape(cluster.http(i)).await?.get(series).unwrap_or(&0.0);
    }
    Ok(sum)
}

async fn reaches(cluster: &Cluster, series: &str, least: f64) -> Result<()> {
    until_true(series, async || Ok(sum(cluster, series).await? >= least)).await
}

fn of_node(name: &str, node: &str) -> String {
    format!("node_{name}{{cluster={CLUSTER},node={node}}}")
}

fn status_of(node: &str) -> v1::PublishStatusRequest {
    let kept = vec![v1::KeptAttachments { reason: "young".into(), count: 3 }];
    let status = Some(v1::AgentStatus { kept, ..Default::default() });
    v1::PublishStatusRequest { node: Some(requests::node(node)), status, ..Default::default() }
}

/// Replica 0 leads, and a busy machine causes no election.
async fn steady(config: Config) -> Result<Cluster> {
    let arguments = ["--election-min-ms=1500", "--election-max-ms=2000"].map(String::from).into();
    let cluster = Cluster::start(Config { arguments, ..config }).await?;
    cluster.make_leader(0).await?;
    cluster.ready().await?;
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_failure_is_counted_once_for_the_pool_that_is_full() -> Result<()> {
    let cluster = steady(Config::default()).await?;
    cluster.ctl(&["pool", "create", "blue", "--cidr", "10.1.0.0/30"])?;
    cluster.ctl(&["pool", "create", "red", "--cidr", "10.2.0.0/24"])?;
    let add = |container, pool| allocate(&attachment("n", "net", container), pool);
    for container in ["a", "b"] {
        cluster.client().allocate(add(container, "blue"), PATIENCE).await?;
    }
    cluster.agreement().await?;
    let full = "{space=default,pool=blue,reason=POOL_EXHAUSTED}";
    let failures = format!("allocation_failures_total{full}");
    assert_eq!(scrape(cluster.http(1)).await?[&failures], 0.0);

    let mut both = add("c", "red");
    both.slots.extend(add("c", "blue").slots);
    for request in [both, add("d", "invented")] {
        ensure!(cluster.client_of(1)?.allocate(request, PATIENCE).await.is_err());
    }
    for (series, expected) in [
        (failures.as_str(), 1.0),
        ("allocation_failures_total{space=default,pool=red,reason=POOL_EXHAUSTED}", 0.0),
        ("allocation_failures_total{space=,pool=,reason=POOL_NOT_FOUND}", 1.0),
        ("requests_total{method=Ipam/Allocate,code=ResourceExhausted,code_number=8}", 1.0),
        ("requests_total{method=Ipam/Allocate,code=OK,code_number=0}", 2.0),
        ("request_duration_seconds_count{method=Ipam/Allocate}", 4.0),
        ("calls_total{method=Ipam/Allocate,code=8}", 2.0),
        ("raft_member_answers{member=quorate-2}", 1.0),
        ("raft_voters", 9.0),
    ] {
        assert_eq!(sum(&cluster, series).await?, expected, "{series}");
    }
    let last = sum(&cluster, &format!("allocation_last_failure_timestamp_seconds{full}")).await?;
    ensure!((UNIX_EPOCH.elapsed()?.as_secs_f64() - last).abs() < 60.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gauges_of_a_pool_add_up_after_it_has_shrunk() -> Result<()> {
    let cluster = Cluster::single().await?;
    cluster.ctl(&["pool", "create", "blue", "--cidr", "10.1.0.0/28"])?;
    for container in ["1", "2", "3", "4"] {
        cluster.allocate("n", "blue", container).await?;
    }
    cluster.client().release(release(&attachment("n", "blue", "4")), PATIENCE).await?;
    let (first, last) = ("10.1.0.8".into(), "10.1.0.10".into());
    let reservation = Some(v1::Reservation { first, last, ..Default::default() });
    let request = v1::CreateReservationRequest { reservation };
    cluster.client().create_reservation(request, PATIENCE).await?;
    cluster.ctl(&["pool", "update", "blue", "--first", "10.1.0.3", "--exclude", "10.1.0.9"])?;
    let page = scrape(cluster.http(0)).await?;
    let gauges = ["capacity", "used", "reserved", "free", "allocated"]
        .map(|name| page[&format!("pool_{name}{{space=default,pool=blue}}")]);
    assert_eq!(gauges, [11.0, 1.0, 2.0, 8.0, 3.0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_and_agents_have_the_conventional_metrics() -> Result<()> {
    let before = UNIX_EPOCH.elapsed()?.as_secs_f64() - 2.0;
    let cluster = Cluster::single().await?;
    let worker = Worker::start(&cluster, "w", "10.2.0.0/24").await?;
    for (address, prefix) in [(cluster.http(0), ""), (&worker.http, "agent_")] {
        let page = scrape(address).await?;
        assert_eq!(page[&format!("{prefix}build_info{{version={VERSION}}}")], 1.0);
        let now = UNIX_EPOCH.elapsed()?.as_secs_f64();
        ensure!((before..now).contains(&page["process_start_time_seconds"]));
        ensure!(page["process_resident_memory_bytes"] > 1e6);
        ensure!(page["process_cpu_seconds_total"] > 0.0);
        ensure!((3.0..page["process_max_fds"]).contains(&page["process_open_fds"]));
    }
    let page = scrape(cluster.http(0)).await?;
    assert_eq!(page["log_sync_duration_seconds_sum"], page["log_sync_microseconds_total"] / 1e6);
    assert_eq!(page["log_sync_duration_seconds_bucket{le=+Inf}"], page["log_syncs_total"]);
    assert_eq!(page["raft_leader_changes_total"], 0.0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_leader_shows_a_node_until_it_is_retired() -> Result<()> {
    let cluster = steady(Config { tls: true, ..Config::default() }).await?;
    let mut worker = Worker::start(&cluster, "w", "10.2.0.0/24").await?;
    worker.plugin.add("web")?;
    let versions = format!("w,version={VERSION},plugin_version={VERSION}");
    reaches(&cluster, &of_node("agent_info", &versions), 1.0).await?;
    let page = scrape(cluster.http(0)).await?;
    for name in
        ["ready", "replicas_known", "spool_entries", "certificate_expires_timestamp_seconds"]
    {
        assert_eq!(page[&of_node(name, "w")], worker.metric(name).await?, "{name}");
    }
    worker.agent.kill()?;
    reaches(&cluster, &of_node("report_age_seconds", "w"), 1.0).await?;

    let shows_nodes = async |i| {
        anyhow::Ok(scrape(cluster.http(i)).await?.keys().any(|series| series.starts_with("node_")))
    };
    for (former, leader) in [(0, 1), (1, 0)] {
        cluster.make_leader(leader).await?;
        cluster.ready().await?;
        ensure!(!shows_nodes(former).await?);
        reaches(&cluster, &of_node("report_age_seconds", "w"), 1.0).await?;
        let page = scrape(cluster.http(leader)).await?;
        assert_eq!(["reported", "has_addresses"].map(|name| page[&of_node(name, "w")]), [0.0, 1.0]);
    }
    let changes = "raft_leader_changes_total";
    assert_eq!(scrape(cluster.http(0)).await?[changes], page[changes] + 2.0);

    cluster.client().publish_status(status_of("w"), PATIENCE).await?;
    assert_eq!(sum(&cluster, &of_node("kept", "w,reason=young")).await?, 3.0);
    let retire = v1::RetireNodeRequest {
        node: status_of("w").node,
        machine_id: String::new(),
        force: false,
    };
    cluster.client().retire_node(retire, PATIENCE).await?;
    ensure!(!shows_nodes(0).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_list_nodes_with_and_without_a_status() -> Result<()> {
    let cluster = steady(Config::default()).await?;
    cluster.ctl(&["pool", "create", "blue", "--cidr", "10.1.0.0/24"])?;
    for node in ["a", "c", "d"] {
        cluster.allocate(node, "blue", "web").await?;
    }
    let mut states = Vec::new();
    for _round in 0..2 {
        for node in ["b", "c", "e", "f", "g"] {
            cluster.client_of(1)?.publish_status(status_of(node), PATIENCE).await?;
        }
        states.push(cluster.agreement().await?);
    }
    assert_eq!(states[0], states[1], "only an agent's first status is written to the log");
    let (mut pages, mut page_token) = (Vec::new(), String::new());
    while pages.is_empty() || !page_token.is_empty() {
        let request = v1::ListAgentsRequest { page_size: 2, page_token, ..Default::default() };
        let page = cluster.client_of(2)?.list_agents(request, PATIENCE).await?;
        let names = page
            .agents
            .into_iter()
            .map(|agent| agent.node.unwrap_or_default().name + agent.status.map_or("-", |_| "+"));
        pages.push(names.collect::<String>());
        page_token = page.next_page_token;
    }
    assert_eq!(pages, ["a-b+", "c+d-", "e+f+", "g+"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn names_in_labels_are_escaped_once() -> Result<()> {
    let cluster = Cluster::single().await?;
    let name = r#"a"b\c"#;
    cluster.ctl(&["pool", "create", "10.1.0.0/24", "--space", name])?;
    cluster.client().publish_status(status_of(name), PATIENCE).await?;
    let (_, page) = http::get(cluster.http(0), "/metrics").await?;
    for label in ["space", "node"] {
        ensure!(page.contains(&format!(r#"{label}="a\"b\\c""#)), "{label}: {page}");
    }
    Ok(())
}
