//! Names while Quorate or Kubernetes is down, after a recovery, and beside a controller that lags behind.

use anyhow::Result;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::Call;
use quorate_testbed::wait::{until, until_true};
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::super::healing::{HEALS, start, until_healed, until_kept, until_problem};
use super::super::site::Site;
use super::shop::{NETWORK, Pod, SELECTOR, WRITES, pod, service};
use crate::replication::recover::{lose, recover};

/// Set while the API server is unreachable.
type Outage = watch::Sender<Option<u32>>;

/// Makes a sandbox with the real plugin. It runs while the result lives.
fn add_on(worker: &Worker, Pod { name, uid }: &Pod, container: &str) -> Result<Namespace> {
    let namespace = Namespace::create()?;
    let args = &format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={name};K8S_POD_UID={uid}");
    let call = Call { args, netns: &namespace.path(), ..Call::new("ADD", container) };
    worker.plugin.run(call)?.succeeded()?;
    Ok(namespace)
}

async fn run_on(site: &Site, worker: &Worker, name: &str) -> Result<Namespace> {
    let namespace = add_on(worker, &site.create_pod(pod(name, "db")).await?, name)?;
    site.set_pod_ready(name, true).await.map(|()| namespace)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn names_stay_while_quorate_is_down_or_heals() -> Result<()> {
    let (mut site, mut a, mut b) = start(1).await?;
    site.open_shop()?;
    site.start_controller(&format!("{HEALS} --names --interval=300ms"))?;
    site.create_service(service("db", "app=db")).await?;
    let _running = [run_on(&site, &a, "db-0").await?, run_on(&site, &a, "db-1").await?];
    site.cluster.kill(0)?;
    let old = site.cluster.copy_disk(0, "old")?;
    site.cluster.restart_all().await?;
    site.cluster.ready().await?;
    // So that the old disk does not catch up by its own first entries.
    for number in 1..9 {
        site.cluster.create_pool(&format!("pool-{number}"), &format!("10.{number}.0.0/24")).await?;
    }
    let _later = run_on(&site, &b, "db-2").await?;
    site.until_names("db", "db-0=10.20.0.1 db-1=10.20.0.2 db-2=10.20.0.3").await?;
    until_kept(&site).await?;

    site.cluster.for_all(Cluster::kill)?;
    until_problem(&site, "Quorate does not answer, so the DNS names keep").await?;
    site.remove_pod("db-1").await?;
    site.set_pod_ready("db-0", false).await?;
    site.until_names("db", "(db-0=10.20.0.1) db-2=10.20.0.3").await?;
    site.set_pod_ready("db-0", true).await?;
    let names = "db-0=10.20.0.1 db-2=10.20.0.3";
    site.until_names("db", names).await?;
    let unchanged = site.slices("db").await?;

    for (healed, is_old) in [(0.0, true), (1.0, false)] {
        [&mut a, &mut b].into_iter().try_for_each(|it| it.agent.kill())?;
        if is_old {
            // As after a power cut. A controller that heals would begin the recovery at once.
            site.controllers.clear();
            site.cluster.restore_disk(0, &old)?;
            site.cluster.restart_all().await?;
            site.start_controller("--names --interval=300ms")?;
            until_problem(&site, "Quorate has older data than before").await?;
            site.start_controller(&format!("{HEALS} --interval=300ms"))?;
        } else {
            lose(&mut site.cluster, &[0]).await?;
        }
        a.restart(&site.cluster, &site.cluster.endpoints()).await?;
        until_problem(&site, "Quorate is recovering, so the DNS names keep").await?;
        site.rounds("names", "failed", 2).await?;
        b.restart(&site.cluster, &site.cluster.endpoints()).await?;
        until_healed(&site, healed).await?;
        site.rounds("names", "ok", 2).await?;
        assert_eq!(site.slices("db").await?, unchanged, "old disk: {is_old}");
        until_kept(&site).await?;
    }
    let _new = run_on(&site, &b, "db-3").await?;
    site.until_names("db", &format!("{names} db-3=10.20.0.4")).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn an_address_that_only_a_backup_has_gets_no_new_name() -> Result<()> {
    let (mut site, _a, mut b) = start(1).await?;
    site.open_shop()?;
    site.start_controller("--names --interval=300ms")?;
    site.create_service(service("db", "app=db")).await?;
    let _running = [run_on(&site, &b, "db-0").await?];
    let moved = site.create_pod(pod("moved", "db")).await?;
    site.set_pod_ready("moved", true).await?;
    let first_sandbox = add_on(&b, &moved, "first")?;
    site.cluster.ctl_line("backup kept.backup")?;
    drop(first_sandbox);
    b.plugin.delete("first")?;
    site.cluster.ctl_line("reservation create 10.20.0.2")?;
    let _second_sandbox = add_on(&b, &moved, "second")?;
    let names = "db-0=10.20.0.1 moved=10.20.0.3";
    site.until_names("db", names).await?;

    b.agent.kill()?;
    lose(&mut site.cluster, &[0]).await?;
    recover(&site.cluster, &["a", "b"], "--backups kept.backup --wait 1s --skip-silent")?;
    site.until_notice("db", "Warning OnlyInBackup", "10.20.0.2 of pod moved is left out").await?;
    assert_eq!(site.names("db").await?, "db-0=10.20.0.1");
    b.restart(&site.cluster, &site.cluster.endpoints()).await?;
    site.until_names("db", names).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn the_advice_for_a_loss_that_no_node_notices_lets_names_change_again() -> Result<()> {
    let (mut site, mut a, mut b) = start(1).await?;
    site.open_shop()?;
    site.create_service(service("db", "app=db")).await?;
    let _running = run_on(&site, &a, "db-0").await?;
    // So that no node hears of the changes that get lost.
    [&mut a, &mut b].into_iter().try_for_each(|it| it.agent.kill())?;
    site.cluster.kill(0)?;
    let old = site.cluster.copy_disk(0, "old")?;
    site.cluster.restart_all().await?;
    for number in 30..60 {
        site.cluster.create_pool(&format!("pool-{number}"), &format!("10.{number}.0.0/24")).await?;
    }
    site.start_controller("--names --interval=300ms")?;
    site.until_names("db", "db-0=10.20.0.1").await?;
    site.cluster.kill(0)?;
    site.cluster.restore_disk(0, &old)?;
    site.cluster.restart_all().await?;
    for worker in [&mut a, &mut b] {
        worker.restart(&site.cluster, &site.cluster.endpoints()).await?;
    }
    let _later = run_on(&site, &b, "db-1").await?;
    let advice = "-n shop delete endpointslices -l kubernetes.io/service-name=db";
    until_problem(&site, &format!("`kubectl {advice}`")).await?;
    site.rounds("names", "failed", 2).await?;
    assert_eq!(site.names("db").await?, "db-0=10.20.0.1");
    site.api.kubectl(advice)?;
    site.until_names("db", "db-0=10.20.0.1 db-1=10.20.0.2").await
}

/// The watch of changes ends in silence, and the next calls go to the same replica first.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_name_goes_before_its_address_is_reused_although_the_leader_hangs() -> Result<()> {
    let mut site =
        Site::with_config(Config { slow_heartbeats: false, ..Config::default() }).await?;
    site.open_shop()?;
    site.cluster.create_pool("full", "10.1.0.0/30").await?;
    site.create_service(service("db", "app=db")).await?;
    site.run_pod(pod("db-0", "db"), &["full"]).await?;
    site.run_pod(pod("web-0", "web"), &["full"]).await?;
    let next = site.create_pod(pod("web-1", "web")).await?;
    site.start_controller("--names --interval=1m")?;
    site.until_names("db", "db-0=10.1.0.1").await?;

    site.cluster.pause(site.cluster.leader().await?)?;
    let release = async || site.cluster.ctl_line("address release 10.1.0.1 --force --yes");
    until("the release", PATIENCE, release).await?;
    until("the address", PATIENCE, async || site.allocate(next.add(&["full"])).await).await?;
    assert_eq!(site.names("db").await?, "");
    Ok(())
}

/// Passes a connection on to the API server, until the client starts a watch. That then shows nothing.
async fn pass_all_but_watches(mut client: TcpStream, server: String) -> Result<()> {
    if pass_until_watch(&mut client, &mut TcpStream::connect(server).await?).await? {
        copy(&mut client, &mut sink()).await?;
    }
    Ok(())
}

/// Passes on requests and their answers. Returns true at the first watch, which it keeps back.
async fn pass_until_watch(client: &mut TcpStream, server: &mut TcpStream) -> Result<bool> {
    let ((mut requests, mut to_client), (mut answers, mut to_server)) =
        (client.split(), server.split());
    let pass_requests = async {
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = requests.read(&mut buffer).await? {
            if String::from_utf8_lossy(&buffer[..length]).contains("watch=true") {
                return Ok(true);
            }
            to_server.write_all(&buffer[..length]).await?;
        }
        anyhow::Ok(false)
    };
    tokio::select! {
        passed = pass_requests => passed,
        passed = copy(&mut answers, &mut to_client) => Ok(passed.map(|_| false)?),
    }
}

/// Starts a controller that reaches the API server through `pass`, which gets a connection and the server's address.
async fn start_controller_behind<F: Future<Output = Result<()>> + Send + 'static>(
    site: &mut Site,
    flags: &str,
    pass: impl Fn(TcpStream, String) -> F + Send + 'static,
) -> Result<()> {
    let (listener, server) = (TcpListener::bind("127.0.0.1:0").await?, site.api.proxy().to_owned());
    let mut config: Value = serde_json::from_slice(&std::fs::read(site.api.kubeconfig("admin"))?)?;
    config["clusters"][0]["cluster"]["server"] =
        json!(format!("http://{}", listener.local_addr()?));
    let file = site.api.kubeconfig("behind");
    std::fs::write(&file, config.to_string())?;
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(pass(client, server.clone()));
        }
    });
    site.start_controller(&format!("--names {flags} --kubeconfig={}", file.display()))
}

/// While the API server is unreachable, it counts the requests for Services.
async fn pass_unless_in_outage(
    mut client: TcpStream,
    server: String,
    outage: Outage,
) -> Result<()> {
    if outage.borrow().is_some() {
        let mut request = vec![0; 1 << 16];
        let length = client.read(&mut request).await?;
        let is_list = request[..length].starts_with(b"GET /api/v1/services?");
        outage.send_modify(|lists| *lists = lists.map(|it| it + u32::from(is_list)));
        return Ok(());
    }
    let (mut server, mut outage) = (TcpStream::connect(server).await?, outage.subscribe());
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => {}
        _ = outage.wait_for(Option::is_some) => {}
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn watches_keep_trying_while_the_api_server_is_unreachable() -> Result<()> {
    let mut site = Site::shop().await?;
    site.create_service(service("db", "app=db")).await?;
    site.run_pod(pod("db-0", "db"), &["v4"]).await?;
    let outage = Outage::new(None);
    let of_proxy = outage.clone();
    let pass = move |client, server| pass_unless_in_outage(client, server, of_proxy.clone());
    start_controller_behind(&mut site, "--interval=1m", pass).await?;
    site.until_names("db", "db-0=10.1.0.1").await?;
    outage.send_replace(Some(0));
    // With pauses that double, these would take minutes.
    until_true("eight lists", async || Ok(*outage.borrow() >= Some(8))).await?;
    site.remove_pod("db-0").await?;
    outage.send_replace(None);
    site.until_names("db", "").await
}

/// Refuses each watch, and asks the client to repeat it much later.
async fn throttle_watches(mut client: TcpStream, server: String) -> Result<()> {
    const BUSY: &str = r#"{"kind":"Status","status":"Failure","code":429,"message":"busy"}"#;
    if pass_until_watch(&mut client, &mut TcpStream::connect(server).await?).await? {
        let head = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 600\r\nConnection: close";
        client.write_all(format!("{head}\r\n\r\n{BUSY}").as_bytes()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_throttled_watch_does_not_look_healthy() -> Result<()> {
    let mut site = Site::shop().await?;
    start_controller_behind(&mut site, "", throttle_watches).await?;
    until_problem(&site, ": busy").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_controller_that_lags_behind_undoes_nothing() -> Result<()> {
    let mut site = Site::shop().await?;
    // Pods are listed for the small Services, and read one by one for the large one.
    for (name, app) in
        [("large", "large"), ("small", "small"), ("changed", "small"), ("dropped", "small")]
    {
        site.create_service(service(name, &format!("app={app}"))).await?;
    }
    for (app, count) in [("small", 2), ("large", 40)] {
        for number in 0..count {
            site.run_pod(pod(&format!("{app}-{number}"), app), &["v4"]).await?;
        }
    }
    // Its mirrors keep what they have listed first.
    start_controller_behind(&mut site, "--interval=100ms", pass_all_but_watches).await?;
    site.until_names("small", "small-0=10.1.0.1 small-1=10.1.0.2").await?;
    until_true("40 names", async || Ok(site.names("large").await?.split(' ').count() == 40))
        .await?;

    site.start_controller("--names --interval=1m")?;
    for app in ["small", "large"] {
        site.remove_pod(&format!("{app}-0")).await?;
        site.set_pod_ready(&format!("{app}-1"), false).await?;
        site.run_pod(pod(&format!("{app}-new"), app), &["v4"]).await?;
    }
    let other_pods = json!({"metadata": {"annotations": {SELECTOR: "app=large"}}});
    site.in_shop("PATCH", "services/changed", other_pods).await?;
    site.in_shop("PATCH", "services/dropped", json!({"metadata": {"labels": {NETWORK: null}}}))
        .await?;
    site.create_service(service("added", "app=small")).await?;
    let small = "(small-1=10.1.0.2) small-new=10.1.0.43";
    for (service, names) in [("small", small), ("added", small), ("dropped", "")] {
        site.until_names(service, names).await?;
    }
    until_true("the changes of the large Service", async || {
        let large = site.names("large").await?;
        let has_them = large.contains("(large-1=")
            && !large.contains("large-0=")
            && large.ends_with("large-new=10.1.0.44");
        Ok(has_them && site.names("changed").await? == large)
    })
    .await?;

    site.controllers.pop();
    let all = async || {
        anyhow::Ok(site.in_shop("GET", "endpointslices", Value::Null).await?["items"].take())
    };
    let before = (all().await?, site.metric(WRITES).await?);
    site.rounds("names", "ok", 4).await?;
    assert_eq!((all().await?, site.metric(WRITES).await?), before);
    assert_eq!([site.names("small").await?, site.names("added").await?], [small, small]);
    Ok(())
}
