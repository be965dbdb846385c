//! `explain`, `doctor`, `leaks`, `address release` and `support-bundle`.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::plugin::{CLUSTER, Call, Outcome, Plugin};
use quorate_testbed::process::Process;
use quorate_testbed::requests::{self, allocate, attachment};
use quorate_testbed::wait::until;
use serde_json::{Value, json};

/// Runs `quoratectl` in the cluster's folder. Returns its exit code, and its JSON or else its error.
fn run(cluster: &Cluster, line: &str) -> (i32, Value) {
    let mut command = Command::new(Binaries::find().unwrap().ctl());
    command.current_dir(cluster.folder()).args(["-o", "json"]);
    command.args(
        cluster
            .files("quorate://admin/secret-maria")
            .map_or(vec!["--insecure".to_owned()], |files| files.arguments()),
    );
    command.args(cluster.endpoints().iter().map(|endpoint| format!("--endpoints={endpoint}")));
    let output = command.args(line.split(' ')).output().unwrap();
    let printed = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| String::from_utf8_lossy(&output.stderr).into());
    (output.status.code().unwrap(), printed)
}

fn ok(cluster: &Cluster, line: &str) -> Value {
    let (code, printed) = run(cluster, &format!("--timeout 30s {line}"));
    assert_eq!(code, 0, "{line}: {printed:#}");
    printed
}

/// The plugin of `secret-node`, with its configuration in `secret-node/secret-net.json`.
fn plugin(cluster: &Cluster, ipam: Value) -> Result<Plugin> {
    cluster.node("secret-node")?.plugin_with(cluster.binaries().plugin(), "secret-net", ipam)
}

fn add(plugin: &Plugin, pod: &str) -> Result<Outcome> {
    let args = &format!("K8S_POD_NAMESPACE=secret-shop;K8S_POD_NAME={pod};K8S_POD_UID=uid-{pod}");
    plugin.run(Call { args, ..Call::new("ADD", pod) })
}

fn forecast(cluster: &Cluster, pod: &str) -> Value {
    let line = format!(
        "explain --config secret-node/secret-net.json --node secret-node --ifname eth0 --pod secret-shop/{pod}"
    );
    ok(cluster, &line)["networks"][0]["now"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_predicts_what_the_plugin_gets() -> Result<()> {
    let cluster = Cluster::single().await?;
    let ipam = json!({"range": "10.1.0.0/28", "gateway": "10.1.0.1", "exclude": ["10.1.0.8/29"], "liveMigration": true});
    let plugin = plugin(&cluster, ipam)?;
    let agree = |pod| -> Result<()> {
        assert_eq!(
            forecast(&cluster, pod)["addresses"],
            json!(add(&plugin, pod)?.addresses()?),
            "{pod}"
        );
        Ok(())
    };
    agree("db-0")?;
    ok(&cluster, "reservation create 10.1.0.7 --identity secret-shop/vip");
    plugin.delete("db-0")?;
    ["vip", "web", "db-0", "virt-launcher-vm-aaaaa", "virt-launcher-vm-bbbbb", "x", "y"]
        .into_iter()
        .try_for_each(agree)?;
    let now = forecast(&cluster, "late");
    assert!(now["reason"] == "POOL_EXHAUSTED" && !add(&plugin, "late")?.success, "{now:#}");
    assert_eq!(now["pools"][0]["why"], "is full: 6 of 6 in use, 0 cooling, 0 reserved, 0 free");
    assert_eq!(now["pools"][0]["topNamespaces"], json!([{"name": "secret-shop", "addresses": 6}]));
    ok(&cluster, &format!("node retire {CLUSTER}/secret-node --yes"));
    assert_eq!(forecast(&cluster, "late")["retiredMachines"], json!(["machine-of-secret-node"]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_follows_a_pod_from_its_refusal_to_its_address() -> Result<()> {
    let cluster = Cluster::single().await?;
    ok(&cluster, "pool create a --space blue --cidr 10.1.0.0/24");
    ok(&cluster, "pool disable a --space blue");
    ok(&cluster, "pool create b --space blue --cidr 10.2.0.0/24");
    ok(&cluster, "pool delete b --space blue");
    let plugin = plugin(&cluster, json!({"space": "blue", "pools": [["a", "b"]]}))?;
    assert!(!add(&plugin, "db-0")?.success && !add(&plugin, "db-0")?.success);
    let explain = || ok(&cluster, "explain secret-shop/db-0");
    let network = &explain()["networks"][0];
    assert!(
        network["refused"]["reason"] == "POOL_EXHAUSTED" && network["refused"]["times"] == 2,
        "{network:#}"
    );
    assert_eq!([0, 1].map(|i| &network["now"]["pools"][i]["state"]), ["disabled", "unusable"]);
    let (code, report) = run(&cluster, "doctor");
    assert!(code == 1 && report.to_string().contains("explain secret-shop/db-0"), "{report:#}");

    ok(&cluster, "pool create b --space blue --cidr 10.2.0.0/24");
    assert_eq!(
        explain()["networks"][0]["now"]["addresses"],
        json!(add(&plugin, "db-0")?.addresses()?)
    );
    let after = explain();
    assert!(
        after["networks"] == json!([]) && after["holds"][0]["addresses"][0]["pool"] == "b",
        "{after:#}"
    );
    assert_eq!(
        ok(&cluster, "address release 10.2.0.1 --owner secret-shop/db-0")["released"],
        json!(["10.2.0.1"])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_real_agent_keeps_is_listed_until_it_is_released() -> Result<()> {
    let cluster = Cluster::single().await?;
    ok(&cluster, "pool create a --cidr 10.1.0.0/24");
    for node in ["w1", "w2"] {
        cluster.allocate(node, "a", "stuck").await?;
    }
    let mut agent = cluster.binaries().agent(cluster.folder())?;
    agent.args(["run", "--insecure", "--cluster", CLUSTER, "--node-name=w1"]);
    agent.args(["--http-listen=127.0.0.1:0", "--status-interval=100ms"]);
    agent.arg(format!("--endpoint={}", cluster.endpoint(0)));
    agent.arg("--plugin").arg(cluster.binaries().plugin());
    std::fs::write(cluster.folder().join("machine-id-file"), "9f8c2d1e5b7a4c3f8e6d0a1b2c3d4e5f")?;
    agent.arg("--machine-id-file").arg(cluster.folder().join("machine-id-file"));
    let agent = Process::start(agent, &cluster.folder().join("agent.log"))?;
    let list = until("the findings", PATIENCE, async || {
        let list = ok(&cluster, "leaks");
        ensure!(list["leaks"][0]["reason"] == "other-machine", "{list} {}", agent.tail(10));
        anyhow::Ok(list)
    })
    .await?;
    assert_eq!(list["leaks"][0]["address"], "10.1.0.1");
    assert_eq!(list["uncheckedNodes"], json!(["local/w1", "local/w2"]), "no runtime, no agent");
    assert_eq!(ok(&cluster, "leaks --node w2")["leaks"], json!([]));
    assert_eq!(ok(&cluster, "leaks --cluster other")["leaks"], json!([]));
    assert_eq!(ok(&cluster, "leaks --cluster local")["leaks"][0]["address"], "10.1.0.1");
    assert_eq!(run(&cluster, "leaks --node other/w1").0, 1);

    // The agent cannot see the containers of another machine.
    assert_eq!(run(&cluster, "address release 10.1.0.1 --owner stuck").0, 1);
    ok(&cluster, "address release 10.1.0.1 --owner stuck --force");
    assert_eq!(ok(&cluster, "leaks")["leaks"], json!([]));
    assert_eq!(run(&cluster, "address release 10.1.0.1 --owner stuck").0, 1);
    Ok(())
}

/// What the agent of a node sends about a container that has an address from whereabouts.
async fn found_by_agent(cluster: &Cluster, node: &str, pod: &str, cidr: &str) -> Result<()> {
    let attachment = attachment(node, "secret-net", &format!("id-{node}"));
    let foreign = requests::foreign(attachment, Some(requests::pod("secret-lab", pod)), cidr);
    let request = requests::confirm(foreign, Vec::new());
    ensure!(cluster.client().confirm_imports(request, PATIENCE).await?.allocations.len() == 1);
    Ok(())
}

/// The status of that check, once the agent of the plugin's node has found nothing.
async fn check_of_duplicates(cluster: &Cluster) -> Result<Value> {
    let (node, status) = (Some(requests::node("secret-node")), Some(Default::default()));
    let request = v1::PublishStatusRequest { node, status, ..Default::default() };
    cluster.client().publish_status(request, PATIENCE).await?;
    Ok(run(cluster, "doctor").1["checks"][9]["status"].take())
}

/// `quoratectl` with tables as its output.
fn for_people(cluster: &Cluster, line: &str) -> Command {
    let mut command = cluster.ctl_command();
    command.arg("--timeout=30s").args(line.split(' '));
    command
}

/// Standard output and then standard error, as one line.
fn text(cluster: &Cluster, line: &str) -> Result<String> {
    let output = for_people(cluster, line).output()?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok(Vec::from_iter(printed.split_whitespace()).join(" "))
}

#[tokio::test(flavor = "multi_thread")]
async fn two_pods_on_one_address_are_named_everywhere() -> Result<()> {
    let cluster = Cluster::single().await?;
    add(&plugin(&cluster, json!({"range": "10.1.0.0/24"}))?, "secret-a")?.succeeded()?;
    found_by_agent(&cluster, "secret-other", "<b>`secret`", "10.1.0.1/24").await?;
    let (code, report) = run(&cluster, "doctor");
    let finding = &report["checks"][9]["findings"][0];
    assert!(code == 1 && finding["severity"] == "critical", "{report:#}");
    for pod in ["secret-shop/secret-a on local/secret-node", "secret-lab/<b>`secret` on"] {
        assert!(finding["subjects"][0].as_str().unwrap().contains(pod), "{finding:#}");
    }

    let console = Console::start(&cluster, &["--no-browser"]).await?;
    for (screen, end) in [("", "</div>"), ("address?address=10.1.0.1", "</p>")] {
        let (_, page) = console.get(screen).await?;
        let banner = page.split("Several running pods").nth(1).unwrap_or_default();
        let banner = banner.split(end).next().unwrap_or_default();
        assert!(banner.contains("/secret-a") && banner.contains("/&lt;b&gt;`secret`"), "{page}");
    }
    let (_, overview) = console.get("").await?;
    let table =
        overview.split("id=\"wrong\"").nth(1).and_then(|rest| rest.split("</table>").next());
    for part in ["href=\"address?", "href=\"pod?", "href=\"node?", "delete this pod"] {
        assert!(table.is_some_and(|table| table.contains(part)), "{part}: {overview}");
    }
    assert!(!console.get("address?address=10.1.0.2").await?.1.contains("running pods"));

    ok(&cluster, "support-bundle hidden --anonymize");
    let hidden = unpacked(&cluster, "hidden")?;
    assert!(hidden.contains(r#""imported": true"#) && !hidden.contains("secret"), "{hidden}");

    let printed = text(&cluster, "address release 10.1.0.1 --owner id-secret-other")?;
    assert!(printed.ends_with("10.1.0.1 is still held by secret-shop/secret-a"), "{printed}");
    assert_eq!(check_of_duplicates(&cluster).await?, "ok");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn addresses_of_whereabouts_in_a_pool_call_for_a_takeover() -> Result<()> {
    let cluster = Cluster::single().await?;
    let pools = || run(&cluster, "doctor").1["checks"][7].take();
    ok(&cluster, "pool create a --cidr 10.1.0.0/24");
    ok(&cluster, "reservation create 10.1.0.128-10.1.0.254");
    found_by_agent(&cluster, "w1", "reserved", "10.1.0.200/24").await?;
    assert_eq!(pools()["status"], "ok");

    found_by_agent(&cluster, "w2", "stray", "10.1.0.7/24").await?;
    let finding = pools()["findings"][0].take();
    assert!(finding["severity"] == "warning" && finding.to_string().contains("default:a"));
    let console = Console::start(&cluster, &["--no-browser"]).await?;
    assert!(console.get("").await?.1.contains("#another-plugin-assigns-addresses-of-a-pool"));

    let handover =
        v1::Handover { cidr: "10.1.0.0/24".into(), returned: true, ..Default::default() };
    let request = v1::SetHandoverRequest { handover: Some(handover), ..Default::default() };
    cluster.client().set_handover(request, PATIENCE).await?;
    assert_eq!(pools()["findings"], json!([]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_a_launcher_pod_only_keeps_is_shown_as_such() -> Result<()> {
    const KEPT: &str = "for the VM's guest, not on the pod's interface";
    let cluster = Cluster::single().await?;
    let plugin = plugin(&cluster, json!({"range": "10.1.0.0/24"}))?;
    add(&plugin, "virt-launcher-vm-aaaaa")?.succeeded()?;
    assert!(!ok(&cluster, "address show 10.1.0.1").to_string().contains("kept"));
    add(&plugin, "virt-launcher-vm-bbbbb")?.succeeded()?;
    assert_eq!(text(&cluster, "address show 10.1.0.1")?.matches(KEPT).count(), 1);
    assert_eq!(run(&cluster, "doctor").1["checks"][9]["findings"], json!([]));

    let printed = text(&cluster, "address release 10.1.0.1 --owner virt-launcher-vm-aaaaa")?;
    assert!(printed.contains("vm-bbbbb, another launcher pod of the virtual machine"), "{printed}");
    assert_eq!(
        ok(&cluster, "address show 10.1.0.1")["allocation"]["kept"],
        json!([{"cidr": "10.1.0.1/24", "space": "default", "spare": false}])
    );
    let console = Console::start(&cluster, &["--no-browser"]).await?;
    for (address, is_kept) in [("10.1.0.1", true), ("10.1.0.2", false)] {
        let (_, page) = console.get(&format!("address?address={address}")).await?;
        let shown = text(&cluster, &format!("address show {address}"))?;
        assert_eq!([page.contains(KEPT), shown.contains(KEPT)], [is_kept; 2], "{shown}");
    }
    let printed = text(&cluster, "address release 10.1.0.1 --owner virt-launcher-vm-bbbbb")?;
    assert!(printed.starts_with("released 10.1.0.2, 10.1.0.1 (kept) of"), "{printed}");
    assert!(printed.contains(KEPT) && !printed.contains("still held"), "{printed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_is_newer_than_the_agents_checks_is_not_released() -> Result<()> {
    let cluster = Cluster::single().await?;
    ok(&cluster, "pool create a --cidr 10.1.0.0/24");
    let attachment = attachment("w1", "net", "young");
    cluster.client().allocate(allocate(&attachment, "a"), PATIENCE).await?;
    // An agent leaves young attachments out of its findings.
    let status = v1::AgentStatus { findings: Some(v1::Findings::default()), ..Default::default() };
    let request = v1::PublishStatusRequest {
        node: attachment.node,
        status: Some(status),
        ..Default::default()
    };
    cluster.client().publish_status(request.clone(), PATIENCE).await?;
    let mut release = for_people(&cluster, "address release 10.1.0.1 --owner young");
    let mut release = release.stderr(Stdio::piped()).spawn()?;
    until("the end of the command", PATIENCE, async || {
        cluster.client().publish_status(request.clone(), PATIENCE).await?;
        ensure!(release.try_wait()?.is_some_and(|ended| ended.code() == Some(1)));
        anyhow::Ok(())
    })
    .await?;
    let printed = String::from_utf8(release.wait_with_output()?.stderr)?;
    assert!(
        ["Waiting", "checked its node", "add --force"].iter().all(|text| printed.contains(text)),
        "{printed}"
    );
    ok(&cluster, "address release 10.1.0.1 --owner young --force");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn many_findings_are_cut_and_come_in_pages() -> Result<()> {
    let cluster = Cluster::single().await?;
    ok(&cluster, "pool create a --cidr 10.1.0.0/24");
    for (node, count) in [("w1", 300), ("w2", 501), ("w3", 300)] {
        let attachment = attachment(node, "net", "c");
        cluster.client().allocate(allocate(&attachment, "a"), PATIENCE).await?;
        let attachments =
            vec![v1::Finding { attachment: Some(attachment.clone()), ..Default::default() }; count];
        let status = Some(v1::AgentStatus {
            findings: Some(v1::Findings { attachments, ..Default::default() }),
            ..Default::default()
        });
        cluster
            .client()
            .publish_status(
                v1::PublishStatusRequest { node: attachment.node, status, ..Default::default() },
                PATIENCE,
            )
            .await?;
    }
    let first = cluster
        .client()
        .list_agents(v1::ListAgentsRequest { findings: true, ..Default::default() }, PATIENCE)
        .await?;
    let list = ok(&cluster, "leaks");
    assert_eq!((first.agents.len(), list["leaks"].as_array().unwrap().len()), (1, 1_100));
    assert_eq!(list["truncatedNodes"], json!([format!("{CLUSTER}/w2")]));
    Ok(())
}

fn unpacked(cluster: &Cluster, file: &str) -> Result<String> {
    let output = Command::new("tar").arg("-xzOf").arg(cluster.folder().join(file)).output()?;
    ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_and_bundle_work_while_the_replicas_die() -> Result<()> {
    let mut cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    ok(&cluster, "pool create secret-pool --space secret-space --cidr 10.1.0.0/30");
    let report = until("health", PATIENCE, async || {
        let (code, report) = run(&cluster, "doctor");
        ensure!(code == 0, "{report:#}");
        anyhow::Ok(report)
    })
    .await?;
    let not_ok =
        report["checks"].as_array().unwrap().iter().filter(|check| check["status"] != "ok");
    let not_ok: Vec<_> = not_ok.map(|check| json!([check["check"], check["status"]])).collect();
    let no_agent_has_reported =
        ["agents", "spools", "ledgers"].map(|check| json!([check, "unknown"]));
    assert_eq!(not_ok, no_agent_has_reported, "{report:#}");
    let status = cluster.status(0).await?;
    assert!(status.certificate_expires_s.min(status.authority_expires_s) > status.wall_ms / 1_000);

    ok(
        &cluster,
        "reservation create 10.1.0.2 --space secret-space --note secret-note --identity secret-a/secret-b",
    );
    // It is refused, so its note is only in the arguments of the call.
    let overlapping =
        "reservation create 10.1.0.1-10.1.0.2 --space secret-space --note secret-typo";
    assert_eq!(run(&cluster, overlapping).0, 1);
    let plugin = plugin(&cluster, json!({"space": "secret-space", "pools": ["secret-pool"]}))?;
    assert!(add(&plugin, "secret-0")?.success && !add(&plugin, "secret-1")?.success);
    ok(&cluster, "support-bundle plain");
    let plain = unpacked(&cluster, "plain")?;
    assert!(
        ["secret-maria", "secret-note", "secret-typo", "secret-1"]
            .iter()
            .all(|name| plain.contains(name))
    );
    assert!(!plain.contains("BEGIN"));
    assert_eq!(run(&cluster, "support-bundle plain").0, 1);

    for (dead, code, pools) in
        [(&[][..], 1, "warning"), (&[0, 1], 1, "warning"), (&[2], 3, "unknown")]
    {
        if dead.len() > 1 {
            cluster.agreement().await?;
        }
        dead.iter().try_for_each(|i| cluster.kill(*i))?;
        until("the diagnosis", PATIENCE, async || {
            let (ended, report) = run(&cluster, "doctor");
            let is_leaderless = report["checks"][0]["status"] == "critical";
            ensure!(
                ended == code
                    && is_leaderless != dead.is_empty()
                    && report["checks"][7]["status"] == pools,
                "{report:#}"
            );
            anyhow::Ok(())
        })
        .await?;
        assert_eq!(run(&cluster, "support-bundle hidden --anonymize --force").0, 0);
        let hidden = unpacked(&cluster, "hidden")?;
        assert!(
            !hidden.contains("secret") && !hidden.contains(&cluster.endpoint(0).name),
            "{hidden}"
        );
        assert_eq!(hidden.contains("POOL_EXHAUSTED") && hidden.contains("10.1.0.1/30"), code == 1);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_range_of_an_empty_pool_is_reported_until_it_is_widened() {
    let mut site = super::site::Site::with(&[]).await;
    let node = site.cluster.node("w").unwrap();
    let binary = site.cluster.binaries().plugin();
    let add = |range, pod| {
        let plugin = node.plugin(binary.clone(), "blue", range).unwrap();
        plugin.run(Call::new("ADD", pod)).unwrap().succeeded().unwrap();
    };
    ["a", "b"].into_iter().for_each(|pod| add("10.53.0.10-10.53.0.11/24", pod));
    site.while_stopped(|_| ()).await;
    site.expect("doctor -o json | grep '10.53.0.10-10.53.0.11 of network blue: 100%'", 0, "");
    site.expect("pool list | grep '100% blue'", 0, "");
    site.expect("pool list -o csv | grep 'of network blue,100'", 0, "");
    let ipam = r#"{"type": "quorate", "range": "10.53.0.10-10.53.0.11/24"}"#;
    let config = format!(r#"{{"cniVersion": "1.0.0", "name": "blue", "ipam": {ipam}}}"#);
    std::fs::write(site.cluster.folder().join("blue.json"), config).unwrap();
    site.expect(
        "explain --config blue.json | grep 'is full in range 10.53.0.10-10.53.0.11'",
        0,
        "",
    );
    site.expect("pool trend 10.53.0.0/24 | grep 'range .* is full'", 0, "");
    site.expect("pool list -o yaml >saved.yaml", 0, "");
    site.expect("apply -f saved.yaml", 0, "");
    add("10.53.0.10-10.53.0.19/24", "c");
    let ranges = site.expect("pool show 10.53.0.0/24 -o json", 0, "")["ranges"].take();
    assert_eq!(
        (ranges.as_array().unwrap().len(), ranges[0]["usedPercent"].as_u64()),
        (1, Some(30))
    );
    site.expect("reservation create 10.53.0.13-10.53.0.19", 0, "");
    site.expect("pool list | grep '100% blue'", 0, "");
}
