//! Addresses for DRANET's devices, with the real agent, plugin, `quoratectl` and console.

use anyhow::{Context, Result, ensure};
use quorate_cri::v1::PodSandboxMetadata;
use quorate_proto::v1;
use quorate_testbed::agent::{DRA_SOCKET, KUBELET_SOCKET};
use quorate_testbed::allocated;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::cri::Runtime;
use quorate_testbed::dranet::{ClaimedDevice, Dranet, GET, RELEASE, SentCall};
use quorate_testbed::kubelet::Kubelet;
use quorate_testbed::plugin::Call;
use quorate_testbed::process::{Process, children_of, output_of};
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::{Namespace, Worker};
use rustix::process::Pid;
use serde_json::{Value, json};

use super::pools::{command, run, save, values};
use super::topology::has;

const POOLS: &str = "version: 1
pools:
  - {name: rail, cidr: 10.4.0.0/24, perNode: {prefix: 28, gatewayIndex: 1}, routes: [dst: 10.4.0.0/16, {dst: 0.0.0.0/0, table: 100}]}
  - {name: pair, cidr: 10.5.0.0/24, perNode: {prefix: 31, gatewayIndex: 1}, coolDown: 0s, routes: [{dst: 0.0.0.0/0, table: 7}]}
  - {name: far, cidr: 10.8.0.0/24, gateway: 10.8.0.1, routes: [dst: 10.8.0.0/16, {dst: 0.0.0.0/0, table: 101}]}
  - {name: bank, namespaces: [bank], cidr: 10.3.0.0/24}
";
const PROFILES: &str = "dra:
  profiles:
    rail: {pools: [[rail]]}
    pair: {pools: [[pair]]}
    bank: {pools: [[bank]]}
    both: {pools: [[rail], [far]]}
    plain: {range: 10.6.0.0/24}
";

/// A node on which only DRANET's pod runs.
struct Site {
    worker: Worker,
    dranet: Dranet,
    kubelet: Kubelet,
    runtime: Runtime,
    cluster: Cluster,
    _netns: Namespace,
}

impl Site {
    async fn start() -> Result<Site> {
        let cluster = Cluster::single().await?;
        save(&cluster, POOLS)?;
        run(&cluster, "apply -f f.yaml")?;
        Site::on(cluster).await
    }

    async fn on(cluster: Cluster) -> Result<Site> {
        Site::with_pauses(cluster, &["--reconcile-interval=200ms"]).await
    }

    async fn with_pauses(cluster: Cluster, pauses: &[&str]) -> Result<Site> {
        let path = |name: &str| cluster.folder().join(name);
        std::fs::write(path("profiles.yaml"), PROFILES)?;
        let (runtime, netns) = (Runtime::serve(path("cri.sock"))?, Namespace::create()?);
        let pod = PodSandboxMetadata {
            namespace: "system".into(),
            name: "dranet".into(),
            ..Default::default()
        };
        std::os::unix::fs::symlink(netns.path(), path("netns"))?;
        runtime.add_for(Some(pod), "dranet", &path("netns"));
        let times = ["--refresh-interval=200ms", "--listings-apart=50ms", "--min-age=1s"];
        let mut flags = Vec::from_iter(times.iter().chain(pauses).map(ToString::to_string));
        flags.push(format!("--runtime-socket={}", runtime.socket().display()));
        flags.push(format!("--dra-profiles={}", path("profiles.yaml").display()));
        let worker = Worker::start_with(&cluster, "gpu", "10.9.0.0/24", flags).await?;
        let kubelet = Kubelet::serve(
            &worker.node.folder().join(KUBELET_SOCKET),
            &["system/dranet", "ml/train-0"],
        )?;
        Ok(Site {
            dranet: Dranet(worker.node.folder().join(DRA_SOCKET)),
            worker,
            kubelet,
            runtime,
            cluster,
            _netns: netns,
        })
    }

    async fn refuses(&self, device: &ClaimedDevice, code: u16, cause: &str) -> Result<()> {
        let (status, text) = self.dranet.call(GET, &device.request()).await?;
        ensure!(status == code && text.contains(cause), "{status} {text}");
        Ok(())
    }

    async fn send(&self, device: &ClaimedDevice) -> Result<SentCall> {
        self.dranet.send(GET, &device.request().to_string()).await
    }

    async fn wait_for_plugins(&self, count: usize) -> Result<Vec<Pid>> {
        let running = || Some(children_of(self.worker.agent.id())).filter(|all| all.len() == count);
        until("the plugins", PATIENCE, async || running().context("not all run yet")).await
    }

    async fn holders(&self) -> Result<Vec<String>> {
        Ok(allocated::owners(self.cluster.client())
            .await?
            .into_iter()
            .map(|(_, owner)| owner.container_id)
            .collect())
    }

    async fn wait_for_holders(&self, expected: &[&str]) -> Result<()> {
        until("the holders", PATIENCE, async || {
            let holders = self.holders().await?;
            ensure!(holders == expected, "{holders:?}");
            anyhow::Ok(())
        })
        .await
    }

    async fn restore(&mut self, backup: &str) -> Result<()> {
        self.cluster.restore_backup(backup)?;
        self.cluster.ready().await?;
        self.finish_recovery("local/gpu").await
    }

    async fn finish_recovery(&self, node: &str) -> Result<()> {
        std::fs::write(self.cluster.folder().join("nodes"), format!("{node}\n"))?;
        until("the report", PATIENCE, async || {
            self.cluster.ctl_line("recovery finish --yes --nodes nodes")
        })
        .await?;
        Ok(())
    }

    /// Restarts the agent with this name, and waits for its first report. The leader knows nothing from earlier reports.
    async fn report_as(&mut self, name: &str) -> Result<()> {
        self.worker.agent.kill()?;
        self.cluster.kill(0)?;
        self.cluster.restart_and_wait(0).await?;
        self.cluster.ready().await?;
        self.worker.rename(name);
        self.worker.restart(&self.cluster, &self.cluster.endpoints()).await?;
        let has_reported = |it: &v1::NodeInfo| {
            it.node.as_ref().is_some_and(|node| node.name == name) && !it.last_machine_id.is_empty()
        };
        until_true("the first report", async || {
            let listed = self.cluster.client().list_nodes(Default::default(), PATIENCE).await?;
            Ok(listed.nodes.iter().any(has_reported))
        })
        .await
    }

    /// What the agent of a build would do with the first attachment.
    fn dry_run(&self, build: &Binaries) -> Result<Value> {
        let mut reconcile = build.agent(self.worker.node.folder())?;
        reconcile.args([
            "reconcile",
            "--dry-run",
            "-o",
            "json",
            "--min-age=50ms",
            "--listings-apart=50ms",
        ]);
        let printed = output_of(reconcile.arg("--runtime-socket").arg(self.runtime.socket()))?;
        Ok(serde_json::from_str::<Value>(&printed)?["attachments"][0].take())
    }

    async fn wait_for_reason(&self, reason: &str) -> Result<()> {
        until_contains(reason, async || Ok(run(&self.cluster, "leaks")?.0)).await.map(drop)
    }
}

fn train(uid: &str, profile: &str) -> ClaimedDevice {
    ClaimedDevice::of("ml/train-0", uid, profile)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_call_gets_the_same_answer_in_either_form() -> Result<()> {
    let site = Site::start().await?;
    let expected = json!({
        "interface": {"addresses": ["10.4.0.2/28"]},
        "routes": [
            {"destination": "10.4.0.0/28", "scope": 253, "table": 100},
            {"destination": "0.0.0.0/0", "gateway": "10.4.0.1", "table": 100},
            {"destination": "10.4.0.0/16", "gateway": "10.4.0.1"},
        ],
        "rules": [{"priority": 32000, "source": "10.4.0.2/32", "table": 100}],
    });
    let device = train("a", "rail");
    for form in [device.clone().without_pod(), device.clone(), device.clone()] {
        assert_eq!(site.dranet.prepare(&form).await?, expected);
    }
    // An address waits for the name of the pod together with that of the device.
    site.dranet.release(&device).await?;
    site.dranet.release(&device).await?;
    let explain =
        "explain ml/train-0 --config profiles.yaml --node local/gpu --ifname pci-0000-8a-00-0";
    has(&run(&site.cluster, explain)?.0, &["would get 10.4.0.2"])?;
    let elsewhere = ClaimedDevice { name: "eth7".into(), ..train("b", "rail") };
    assert_eq!(site.dranet.address(&elsewhere).await?, "10.4.0.3/28");
    assert_eq!(site.dranet.address(&train("b", "rail")).await?, "10.4.0.2/28");
    let without_profile = json!({"device": {"name": "eth7"}, "claim_uid": "claim-b"});
    assert_eq!(site.dranet.call(RELEASE, &without_profile).await?.0, 200);
    assert_eq!(site.holders().await?, ["claim-b"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_pool_of_a_device_keeps_its_gateway_and_its_table() -> Result<()> {
    let expected = json!({
        "interface": {"addresses": ["10.4.0.2/28", "10.8.0.2/24"]},
        "routes": [
            {"destination": "10.4.0.0/28", "scope": 253, "table": 100},
            {"destination": "10.8.0.0/24", "scope": 253, "table": 101},
            {"destination": "0.0.0.0/0", "gateway": "10.4.0.1", "table": 100},
            {"destination": "10.4.0.0/16", "gateway": "10.4.0.1"},
            {"destination": "0.0.0.0/0", "gateway": "10.8.0.1", "table": 101},
            {"destination": "10.8.0.0/16", "gateway": "10.8.0.1"},
        ],
        "rules": [
            {"priority": 32000, "source": "10.4.0.2/32", "table": 100},
            {"priority": 32000, "source": "10.8.0.2/32", "table": 101},
        ],
    });
    let site = Site::start().await?;
    assert_eq!(site.dranet.prepare(&train("a", "both")).await?, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_and_console_show_an_invalid_profile() -> Result<()> {
    let site = Site::start().await?;
    std::fs::write(
        site.cluster.folder().join("profiles.yaml"),
        "dra: {profiles: {rail: {range: x}}}",
    )?;
    until_contains(r#"local/gpu: profile "rail" in dra.profiles is invalid"#, async || {
        Ok(String::from_utf8(
            command(&site.cluster, site.cluster.binaries(), "doctor").output()?.stdout,
        )?)
    })
    .await?;
    has(&Console::start(&site.cluster, &[]).await?.get("nodes").await?.1, &["DRA problem"])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_request_keeps_nothing_and_takes_nothing_away() -> Result<()> {
    let site = Site::start().await?;
    let asking = |uid: &str, address: &str| {
        let mut device = ClaimedDevice::of(&format!("ml/{uid}"), uid, "plain");
        site.kubelet.state().pods.insert(format!("ml/{uid}"));
        device.config["interface"]["addresses"] = json!([address]);
        device
    };
    site.refuses(&asking("a", "10.6.0.9/16"), 400, "write 10.6.0.9/24").await?;
    site.refuses(&asking("a", "10.7.0.9/24"), 400, "ADDRESS_OUTSIDE_POOLS").await?;
    site.refuses(&train("a", "bank"), 503, "NO_POOL_FITS").await?;
    let tenant = ClaimedDevice::of("bank/db", "t", "bank");
    site.refuses(&tenant.clone().without_pod(), 503, "does not name the pod").await?;
    assert_eq!((site.holders().await?.len(), site.worker.node.files("ledger")?.len()), (0, 0));
    site.dranet.prepare(&tenant).await?;
    site.dranet.release(&tenant).await?;

    assert_eq!(site.dranet.address(&asking("a", "10.6.0.9/24")).await?, "10.6.0.9/24");
    site.refuses(&asking("b", "10.6.0.9/24"), 409, "ADDRESS_TAKEN").await?;
    site.refuses(&asking("a", "10.6.0.10/24"), 400, "already has another address").await?;
    assert_eq!(
        (site.holders().await?, site.worker.node.files("ledger")?.len()),
        (vec!["claim-a".to_owned()], 1)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_gives_an_error_in_time_and_loses_no_release() -> Result<()> {
    let site = Site::start().await?;
    // Without pods, nothing but the spool can release them.
    let (held, late) = (train("a", "rail").without_pod(), train("b", "rail").without_pod());
    site.dranet.prepare(&held).await?;
    site.cluster.pause(0)?;
    site.refuses(&late, 503, "pool rail").await?;
    site.dranet.release(&held).await?;
    site.cluster.resume(0)?;
    site.worker.empty_spool().await?;
    site.wait_for_holders(&[]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_shows_as_such_and_stays_until_its_pod_is_gone() -> Result<()> {
    let site = Site::start().await?;
    site.dranet.prepare(&train("a", "rail")).await?;
    site.dranet.prepare(&train("old", "rail").without_pod()).await?;
    site.wait_for_reason("no-sandbox").await?;
    site.wait_for_reason("pod-listed").await?;
    let printed = |line: &str| Ok::<_, anyhow::Error>(run(&site.cluster, line)?.0);
    for list in ["address list", "leaks"] {
        has(&printed(list)?, &["claim:ml/train-0", "claim:claim-old"])?;
        has(
            &printed(&format!("{list} -o csv"))?,
            &[",claim", ",ml/train-0,", ",train-0-nic", ",claim-old"],
        )?;
    }
    let claims =
        json!([{"name": "train-0-nic", "uid": "claim-a"}, {"name": null, "uid": "claim-old"}]);
    assert_eq!(
        values(&site.cluster, "address list", "addresses/0/claim addresses/1/claim")?,
        claims
    );
    assert_eq!(values(&site.cluster, "leaks", "leaks/0/claim leaks/1/claim")?, claims);
    has(
        &printed("explain claim:ml/train-0")?,
        &["device 0000-8a-00-0 of claim", "train-0-nic, profile rail"],
    )?;
    has(&printed("explain --config profiles.yaml --node local/gpu")?, &["would get 10.4.0.4"])?;
    has(&printed("address show 10.4.0.2")?, &["Claim", "train-0-nic"])?;
    let console = Console::start(&site.cluster, &[]).await?;
    has(
        &console.get("address?space=default&address=10.4.0.2").await?.1,
        &["<dt>Claim</dt><dd>train-0-nic", "with profile rail"],
    )?;
    assert_eq!(
        console.get("search?q=claim:ml/train-0").await?.0,
        console.get("search?q=ml/train-0").await?.0
    );
    let (_, node) = console.get("node?cluster=local&name=gpu").await?;
    assert_eq!(
        node.matches(r#"title="train-0-nic">claim<"#).count(),
        2,
        "in use, and kept: {node}"
    );

    site.kubelet.state().has_forgotten = true;
    site.wait_for_reason("pods-unknown").await?;
    has(
        &run(&site.cluster, "address release 10.4.0.2 --owner claim:ml/train-0")
            .err()
            .context("released")?
            .to_string(),
        &["--force"],
    )?;
    site.kubelet.state().pods.remove("ml/train-0");
    site.kubelet.state().has_forgotten = false;
    site.wait_for_holders(&["claim-old"]).await?;
    site.worker.wait_for_files("ledger", 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_finds_a_claim_by_its_name_or_uid() -> Result<()> {
    let site = Site::start().await?;
    site.dranet.prepare(&train("a", "both")).await?;
    site.dranet.prepare(&train("old", "both").without_pod()).await?;
    let console = Console::start(&site.cluster, &[]).await?;
    for (text, own, other) in [
        ("ml/train-0-nic", 2, 3),
        ("train-0-nic", 2, 3),
        ("claim-a", 2, 3),
        ("ml/claim-a", 2, 3),
        ("claim:claim-old", 3, 2),
    ] {
        let (_, page) = console.get(&format!("search?q={text}")).await?;
        has(&page, &[&format!("address=10.4.0.{own}"), &format!("address=10.8.0.{own}")])?;
        assert!(!page.contains(&format!("10.4.0.{other}")), "{text}: {page}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_that_leaves_keeps_only_what_it_had_before() -> Result<()> {
    let mut site = Site::start().await?;
    let empty = site.cluster.backup()?;
    let [held, unrecorded, new] = ["a", "b", "c"].map(|uid| train(uid, "rail").without_pod());
    site.dranet.prepare(&held).await?;
    site.dranet.prepare(&unrecorded).await?;
    let record = site.worker.node.folder().join("state/ledger/claim-b:0000-8a-00-0:rail");
    std::fs::remove_file(&record)?;
    site.cluster.pause(0)?;
    let calls = [site.send(&held).await?, site.send(&unrecorded).await?, site.send(&new).await?];
    site.wait_for_plugins(3).await?;
    drop(calls);
    site.cluster.resume(0)?;
    let ended = r#"dra_calls_total{call="get",code="200"}"#;
    until_true("the ADDs", async || Ok(site.worker.metric(ended).await? >= 5.0)).await?;
    site.wait_for_holders(&["claim-a", "claim-b"]).await?;
    site.restore(&empty).await?;
    assert_eq!(site.holders().await?, ["claim-a", "claim-b"]);
    site.worker.wait_for_files("ledger", 2).await
}

/// It could otherwise write its record after those of the next agent.
#[tokio::test(flavor = "multi_thread")]
async fn an_add_ends_with_its_agent() -> Result<()> {
    let mut site = Site::start().await?;
    site.dranet.prepare(&train("a", "rail")).await?;
    site.cluster.pause(0)?;
    let _call = site.send(&train("b", "rail")).await?;
    let plugin = site.wait_for_plugins(1).await?[0];
    let begun = site.worker.node.folder().join("state/ledger/claim-b:0000-8a-00-0:rail");
    until_true("the record's file", async || Ok(begun.exists())).await?;
    site.worker.agent.kill()?;
    site.cluster.resume(0)?;
    until_true("its end", async || Ok(!std::fs::exists(format!("/proc/{plugin}/cwd"))?)).await?;
    assert_eq!(std::fs::read(begun)?, b"");
    Ok(())
}

/// The kubelet lists the name all the time, and the successor gets no sandbox without this address.
#[tokio::test(flavor = "multi_thread")]
async fn a_successor_gets_the_only_address_after_a_lost_release() -> Result<()> {
    let site = Site::start().await?;
    let only = site.dranet.address(&train("first", "pair")).await?;
    site.wait_for_reason("pod-listed").await?;
    // The first request usually finds the pool full, but a pass can be faster than its ADD.
    let next = until("the address", PATIENCE, async || {
        site.dranet.address(&train("second", "pair")).await
    })
    .await?;
    assert_eq!((next, site.holders().await?), (only, vec!["claim-second".to_owned()]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_gets_claims_back_from_the_ledger() -> Result<()> {
    let mut site = Site::start().await?;
    let (ended, pending) = (train("ended", "pair"), train("pending", "pair"));
    site.dranet.prepare(&ended).await?;
    let backup = site.cluster.backup()?;
    site.dranet.release(&ended).await?;
    let answer = site.dranet.prepare(&pending).await?;
    assert_eq!(answer["rules"][0]["table"], 7);
    site.restore(&backup).await?;
    // The backup has the address for the other claim. The agent releases that, since a newer pod asks for the name.
    assert!(site.holders().await?.contains(&"claim-pending".to_owned()));
    assert_eq!(
        until("the new pin", PATIENCE, async || site.dranet.prepare(&pending).await).await?,
        answer
    );
    assert_eq!(site.holders().await?, ["claim-pending"]);
    site.kubelet.state().pods.remove("ml/train-0");
    site.wait_for_holders(&[]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sandbox_keeps_the_routes_of_its_pool_across_a_restore_too() -> Result<()> {
    let mut site = Site::start().await?;
    let plugin = site.worker.node.plugin_with(
        site.cluster.binaries().plugin(),
        "net",
        json!({"pools": ["far"]}),
    )?;
    let netns = Namespace::create()?;
    let path = netns.path();
    let add = || {
        let outcome = plugin.run(Call { netns: &path, ..Call::new("ADD", "dranet") })?;
        outcome.succeeded().map(|()| outcome.stdout)
    };
    let backup = site.cluster.backup()?;
    let first = add()?;
    has(&first, &["10.8.0.0/16"])?;
    site.restore(&backup).await?;
    assert_eq!(until("the new pin", PATIENCE, async || add()).await?, first);
    assert_eq!(add()?, first);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_profile_is_only_for_new_claims() -> Result<()> {
    let site = Site::start().await?;
    let answer = site.dranet.prepare(&train("a", "plain")).await?;
    let changed = "dra: {profiles: {new: {pools: [far]}, plain: {pools: [far], routes: [{dst: 10.99.0.0/16, gw: 10.8.0.9}]}}}";
    std::fs::write(site.cluster.folder().join("profiles.yaml"), changed)?;
    until("the change", PATIENCE, async || site.dranet.prepare(&train("a", "new")).await).await?;
    assert_eq!(site.dranet.prepare(&train("a", "plain")).await?, answer);
    site.dranet.release(&train("a", "plain")).await?;
    assert_eq!(
        site.dranet.prepare(&train("a", "plain")).await?["routes"][0]["gateway"],
        "10.8.0.9"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_claim_has_routes_for_its_next_pod() -> Result<()> {
    let mut site = Site::start().await?;
    let (device, empty) = (train("a", "both").without_pod(), site.cluster.backup()?);
    let answer = site.dranet.prepare(&device).await?;
    site.restore(&empty).await?;
    // As after a release that has not reached the cluster.
    std::fs::remove_file(site.worker.node.folder().join("state/ledger/claim-a:0000-8a-00-0:both"))?;
    assert_eq!(
        until("the new pin", PATIENCE, async || site.dranet.prepare(&device).await).await?,
        answer
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_by_hand_says_what_is_left_on_the_node() -> Result<()> {
    let site = Site::start().await?;
    site.dranet.prepare(&train("a", "rail").without_pod()).await?;
    let (_, notes) = run(&site.cluster, "address release 10.4.0.2 --force --yes")?;
    has(&notes, &["local/gpu still reports", "--gone claim-a"])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_address_from_old_volumes_starts_the_recovery_at_once() -> Result<()> {
    let pauses = ["--reconcile-interval=10m", "--deliver-interval=10m"];
    let mut site = Site::with_pauses(Cluster::single().await?, &pauses).await?;
    let mut device = train("a", "plain");
    site.dranet.prepare(&device).await?;
    site.cluster.kill(0)?;
    let copy = site.cluster.copy_disk(0, "old")?;
    site.cluster.restart(0)?;
    site.cluster.ready().await?;
    site.dranet.release(&device).await?;
    device.config["interface"]["addresses"] = json!(["10.6.0.9/24"]);
    site.dranet.prepare(&device).await?;
    // With this file, the cluster would notice before it looks at the address.
    std::fs::remove_file(site.worker.node.state().join("seen"))?;
    site.cluster.restore_disk(0, &copy)?;
    site.cluster.restart(0)?;
    site.cluster.ready().await?;
    site.refuses(&device, 503, "has lost data").await?;
    until_true("the recovery", async || {
        Ok(site.cluster.client().list_nodes(Default::default(), PATIENCE).await?.recovering)
    })
    .await
}

/// Replicas of the last release serve claims, and its agent keeps their addresses after a rollback.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn claims_work_beside_released_programs() -> Result<()> {
    let old = Binaries::released()?;
    let config = Config { replicas: 1, binaries: Some(old.clone()), ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    cluster.use_binaries(&Binaries::find()?);
    let mut site = Site::on(cluster).await?;
    site.dranet.prepare(&train("a", "plain")).await?;
    until_contains("pod-listed", async || Ok(site.dry_run(site.cluster.binaries())?.to_string()))
        .await?;
    site.worker.agent.kill()?;
    assert_eq!(site.dry_run(&old)?["verdict"], "keep");
    site.kubelet.state().pods.remove("ml/train-0");
    site.worker.restart(&site.cluster, &site.cluster.endpoints()).await?;
    site.wait_for_holders(&[]).await
}

impl Site {
    /// Prepares a claim, and starts the sandbox of its pod.
    async fn run_pod(&self) -> Result<ClaimedDevice> {
        let device = train("a", "pair");
        self.dranet.prepare(&device).await?;
        let uid = device.request()["claim"]["status"]["reservedFor"][0]["uid"].take();
        let pod = PodSandboxMetadata {
            uid: uid.as_str().context("no uid")?.into(),
            ..Default::default()
        };
        self.runtime.add_for(Some(pod), "sandbox", &self.cluster.folder().join("netns"));
        Ok(device)
    }

    fn lose_record(&self) -> std::io::Result<()> {
        std::fs::remove_file(
            self.worker.node.folder().join("state/ledger/claim-a:0000-8a-00-0:pair"),
        )
    }

    async fn refuses_next_pod(&self) -> Result<()> {
        self.refuses(&train("b", "pair").with_claim("claim-a"), 409, "may still run").await
    }

    async fn keeps_claim_until_pod_stops(&self) -> Result<()> {
        self.refuses_next_pod().await?;
        self.worker.empty_spool().await?;
        assert_eq!(self.holders().await?, ["claim-a"]);
        // A reconciliation would keep the address, since the sandbox is still listed.
        self.runtime.stop("sandbox");
        self.wait_for_holders(&[]).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_waits_while_the_pod_runs() -> Result<()> {
    let site = Site::start().await?;
    site.dranet.release(&site.run_pod().await?).await?;
    site.keeps_claim_until_pod_stops().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_names_the_running_pod_of_a_lost_record() -> Result<()> {
    let site = Site::start().await?;
    let device = site.run_pod().await?;
    site.lose_record()?;
    site.dranet.release(&device).await?;
    site.keeps_claim_until_pod_stops().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_without_a_record_waits_for_the_cluster() -> Result<()> {
    let site = Site::start().await?;
    let device = site.run_pod().await?;
    site.lose_record()?;
    site.cluster.pause(0)?;
    site.dranet.release(&device).await?;
    site.refuses_next_pod().await?;
    site.cluster.resume(0)?;
    site.keeps_claim_until_pod_stops().await
}

#[tokio::test(flavor = "multi_thread")]
async fn two_claims_of_a_pod_on_one_device_never_share_an_address() -> Result<()> {
    let site = Site::start().await?;
    site.dranet.prepare(&train("a", "rail").with_claim("first")).await?;
    site.refuses(&train("a", "rail").with_claim("second"), 409, "its own profile").await?;
    site.dranet.prepare(&train("a", "plain").with_claim("second")).await?;
    site.wait_for_holders(&["first", "second"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_device_of_a_pod_has_its_own_table() -> Result<()> {
    let site = Site::start().await?;
    let named = |name: &str, device| ClaimedDevice { name: name.into(), ..device };
    let devices = [
        (named("vf0", train("a", "rail")), 100),
        (named("vf1", train("a", "rail")), 10_100),
        (named("vf2", train("a", "rail").with_claim("other")), 20_100),
        (named("vf3", ClaimedDevice::of("ml/next", "b", "rail")), 100),
    ];
    for (device, table) in devices.iter().chain(devices.iter().rev()) {
        let answer = site.dranet.prepare(device).await?;
        assert_eq!([&answer["rules"][0]["table"], &answer["routes"][1]["table"]], [table; 2]);
    }
    let inherited = named("vf3", train("a", "rail").with_claim("claim-b"));
    assert_eq!(site.dranet.prepare(&inherited).await?["rules"][0]["table"], 30_100);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_static_addressing_gets_an_address() -> Result<()> {
    let site = Site::start().await?;
    let mut device = train("a", "rail");
    for mode in ["DHCP", "Unnumbered"] {
        device.config["interface"] = json!({"addressing": mode});
        site.refuses(&device, 400, mode).await?;
    }
    ensure!(site.holders().await?.is_empty());
    device.config["interface"] = json!({"addressing": "Static"});
    site.dranet.address(&device).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_living_node_with_only_a_claim_is_not_retired_under_either_name() -> Result<()> {
    let mut site = Site::start().await?;
    let device = train("a", "plain").without_pod();
    site.dranet.address(&device).await?;
    // The claim is protected even with a wrong machine id.
    site.cluster.ctl_line("node accept local/gpu --machine-id other --yes --force")?;
    let node = Some(v1::Node { cluster: "local".into(), name: "gpu".into() });
    let request = v1::RetireNodeRequest { node, ..Default::default() };
    for (name, cause) in [
        ("gpu", "of node local/gpu is alive"),
        (
            "new",
            "alive under the name local/new, and only its old name has the addresses of claim claim-a",
        ),
    ] {
        site.report_as(name).await?;
        let answer = site.cluster.client().retire_node(request.clone(), PATIENCE).await;
        let refusal = answer.expect_err("the claim is in use").to_string();
        assert!(refusal.contains(cause), "{refusal}");
        assert_eq!(site.holders().await?, ["claim-a"]);
    }

    // As the error advises.
    site.dranet.release(&device).await?;
    site.wait_for_holders(&[]).await?;
    site.cluster.client().retire_node(request, PATIENCE).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_name_is_retired_by_force_once_the_pods_of_its_claims_are_gone() -> Result<()> {
    let mut site = Site::start().await?;
    site.dranet.address(&train("a", "plain").without_pod()).await?;
    site.report_as("new").await?;
    let staying = train("b", "rail").without_pod();
    let address = site.dranet.address(&staying).await?;
    // This is what the DEL of an enrolled node leaves: no record, and the allocation of the old name.
    site.worker.agent.kill()?;
    std::fs::remove_file(
        site.worker.node.folder().join("state/ledger/claim-a:0000-8a-00-0:plain"),
    )?;
    site.report_as("new").await?;
    let node = Some(v1::Node { cluster: "local".into(), name: "gpu".into() });
    let request = v1::RetireNodeRequest { node, ..Default::default() };
    let answer = site.cluster.client().retire_node(request, PATIENCE).await;
    has(&answer.expect_err("the claim may be in use").to_string(), &["node show", "add --force"])?;

    // As the error advises.
    let shown = |name: &str| site.cluster.ctl_line(&format!("node show local/{name} -o json"));
    assert!(shown("gpu")?.contains("claim-a") && !shown("new")?.contains("claim-a"));
    site.cluster.ctl_line("node retire local/gpu --yes --force")?;
    site.report_as("new").await?;
    assert_eq!(site.holders().await?, ["claim-b"]);
    assert_eq!(site.dranet.address(&staying).await?, address);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_claim_of_an_old_name_survives_a_retirement_after_an_election_or_a_restore()
-> Result<()> {
    let mut site = Site::start().await?;
    let address = site.dranet.address(&train("a", "plain").without_pod()).await?;
    until_true("the agent's first check", async || {
        let listed = site.cluster.client().list_agents(Default::default(), PATIENCE).await?;
        Ok(listed.agents.iter().any(|it| it.handovers_checked.is_some()))
    })
    .await?;
    let backup = site.cluster.backup()?;
    site.report_as("new").await?;

    // This leader has heard neither name, so it would not refuse.
    site.worker.agent.kill()?;
    site.cluster.kill(0)?;
    site.cluster.restart_and_wait(0).await?;
    site.cluster.ready().await?;
    let mut command = site.cluster.ctl_command();
    command.args(["node", "retire", "local/gpu", "--yes"]);
    let mut retire = Process::start(command, &site.cluster.folder().join("retire.log"))?;
    until_contains("the leader is new", async || Ok(retire.tail(5))).await?;
    assert_eq!(site.holders().await?, ["claim-a"]);
    retire.kill()?;

    // A recovery does not refuse either. It waits for the new name, whose report has the claim.
    site.cluster.restore_backup(&backup)?;
    site.cluster.ready().await?;
    site.cluster.ctl_line("node retire local/gpu --yes")?;
    site.wait_for_holders(&[]).await?;
    site.worker.restart(&site.cluster, &site.cluster.endpoints()).await?;
    site.finish_recovery("local/new").await?;
    assert_eq!(site.holders().await?, ["claim-a"]);
    let next = train("b", "plain").without_pod();
    assert_ne!(
        until("the new pin", PATIENCE, async || site.dranet.address(&next).await).await?,
        address
    );
    Ok(())
}
