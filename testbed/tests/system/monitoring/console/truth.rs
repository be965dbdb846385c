//! The console shows what is true now. It runs as a viewer does: through a kubeconfig, and without the admin's Secret.

use std::process::Command;

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::worker::Worker;

use super::browser::{Browser, ENTER, HOME};
use crate::kubernetes::site::Site;
use crate::replication::recover::lose;

struct Desk {
    cluster: Cluster,
    console: Console,
    browser: Browser,
}

impl Desk {
    async fn open(&self, screen: &str, selector: &str, text: &str) -> Result<()> {
        self.browser.open(&self.console.url(screen)).await?;
        self.browser.shows(selector, text).await
    }

    async fn lacks(&self, text: &str) -> Result<()> {
        let shown = self.browser.evaluate("document.body.innerText").await?.to_string();
        ensure!(!shown.contains(text), "{text:?} is in {shown}");
        Ok(())
    }

    async fn start_pod(&self, namespace: &str, name: &str) -> Result<()> {
        let mut add = requests::allocate(&requests::attachment("n1", "blue", name), "blue");
        add.pod = Some(requests::pod(namespace, name));
        Ok(self.cluster.client().allocate(add, PATIENCE).await.map(drop)?)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn every_screen_shows_what_is_true_now() -> Result<()> {
    let site = Site::new().await?;
    let cluster = site.deploy(true).await?;
    site.api.lock().faults.forbidden = vec!["kube-system", "secrets"];
    let mut command = Command::new(cluster.binaries().ctl());
    command.env("KUBECONFIG", site.kubeconfig()).env("TZ", "<+0530>-5:30");
    command
        .args(cluster.files("quorate://viewer/anna")?.arguments())
        .args(["console", "--no-browser"]);
    let console = Console::of_command(command, &cluster.folder().join("console.log")).await?;
    let desk = &mut Desk { cluster, console, browser: Browser::start().await? };
    pools(desk).await?;
    search(desk).await?;
    a_duplicate(desk).await?;
    a_retired_node(desk).await?;
    an_outage(desk).await?;
    a_recovery(desk).await
}

async fn pools(desk: &Desk) -> Result<()> {
    desk.cluster.ctl_line("pool create blue --cidr 10.1.0.0/24 --cool-down 0s")?;
    desk.open("pool?name=blue", "footer", "UTC+05:30").await?;
    for (namespace, name) in
        [("shop", "web"), ("shop", "redis-0"), ("shop", "redis-1"), ("redis", "cache")]
    {
        desk.start_pod(namespace, name).await?;
    }
    desk.browser.shows(".forecast", "0 → 4").await?;
    let moved = "(slider.value = slider.max, slider.dispatchEvent(new Event('input', {bubbles: true})), moment.value.slice(0, 15))";
    let typed = desk
        .browser
        .evaluate(&format!("[{moved}, document.querySelector('footer').innerText]"))
        .await?;
    ensure!(typed[1].to_string().contains(typed[0].as_str().unwrap_or("none")), "{typed}");
    desk.browser.evaluate("getSelection().selectAllChildren(document.querySelector('h1'))").await?;
    desk.browser.shows("#pause", "Paused").await?;

    desk.cluster.ctl_line("pool create kept --cidr 10.2.0.0/29")?;
    desk.cluster.ctl_line("reservation create 10.2.0.0/29")?;
    desk.open("pool?name=kept", "aside", "100% taken").await?;
    desk.open("address?address=10.1.0.1", "main", "shop/web").await?;
    desk.browser.keys("#moment", &format!("2h{ENTER}")).await?;
    desk.browser.shows("main", "No pod had it").await
}

async fn search(desk: &Desk) -> Result<()> {
    for found in ["namespace", "shop/redis-0", "shop/redis-1"] {
        desk.open("search?q=redis", "tbody", found).await?;
    }
    desk.open("search?q=shop/redis-0", "h1", "Pod").await?;
    for number in 0..45 {
        desk.start_pod("lab", &format!("many-{number}")).await?;
    }
    desk.open("search?q=many", "main", "1 to 40 of 45").await?;
    desk.browser.click("#more").await?;
    desk.browser.shows("main", "41 to 45 of 45").await
}

async fn a_duplicate(desk: &Desk) -> Result<()> {
    let (name, attachment) = ("long".repeat(40), requests::attachment("n2", "blue", "other"));
    let found =
        requests::foreign(attachment.clone(), Some(requests::pod("lab", &name)), "10.1.0.2/24");
    desk.cluster.client().confirm_imports(requests::confirm(found, Vec::new()), PATIENCE).await?;
    desk.browser.resize(1_024, 900).await?;
    desk.open("", ".duplicates", "delete this pod").await?;
    let is_in_view =
        "(part => part.scrollWidth <= part.clientWidth)(document.querySelector('.duplicates'))";
    ensure!(desk.browser.evaluate(is_in_view).await? == true);
    desk.open(&format!("pod?namespace=lab&name={name}"), "main .banner", "pods have 10.1.0.2")
        .await?;
    Ok(desk.cluster.client().release(requests::release(&attachment), PATIENCE).await.map(drop)?)
}

async fn a_retired_node(desk: &Desk) -> Result<()> {
    let mut worker = Worker::start(&desk.cluster, "back", "10.3.0.0/24").await?;
    worker.plugin.add("web")?;
    desk.cluster.ctl_line("node retire local/back --yes --force")?;
    worker.restart(&desk.cluster, &desk.cluster.endpoints()).await?;
    desk.open("", "#wrong", "retired machines report again").await?;
    desk.open("node?cluster=local&name=back", "aside", "retired").await?;
    let advice = desk
        .browser
        .evaluate("document.querySelector('.command:last-child code').textContent")
        .await?;
    let accept = advice.as_str().and_then(|it| it.get(it.find("node accept")?..)).unwrap_or("none");
    desk.cluster.ctl_line(&format!("{accept} --yes"))?;
    until("an address", PATIENCE, async || worker.plugin.add("next")).await?;

    desk.open("node?cluster=local&name=none", "aside", "unknown").await?;
    desk.lacks("node retire").await
}

async fn an_outage(desk: &mut Desk) -> Result<()> {
    (0..2).try_for_each(|i| desk.cluster.kill(i))?;
    desk.open("node?cluster=local&name=n1", "aside", "unknown").await?;
    desk.lacks("node retire").await?;
    for screen in [
        "pod?namespace=shop",
        "search?q=redis",
        "pool?name=blue&at=0s",
        "pool?name=none",
        "pod?namespace=shop&name=web",
    ] {
        desk.open(screen, "footer", "As of").await?;
        ensure!(desk.browser.evaluate("'refresh' in main.dataset").await? == true, "{screen}");
    }
    desk.browser.shows("main", "without a leader").await?;
    desk.cluster.kill(2)?;
    let title = async |browser: &Browser| Ok(browser.evaluate("document.title").await?.to_string());
    until_contains("does not answer", async || title(&desk.browser).await).await?;
    (0..3).try_for_each(|i| desk.cluster.restart(i))?;
    desk.cluster.ready().await?;
    desk.cluster
        .client()
        .release(requests::release(&requests::attachment("n1", "blue", "web")), PATIENCE)
        .await?;
    desk.browser.shows("main", "It has none now").await?;
    until_contains("Pod shop/web", async || title(&desk.browser).await).await?;
    desk.lacks("without a leader").await
}

async fn a_recovery(desk: &mut Desk) -> Result<()> {
    lose(&mut desk.cluster, &[0, 1, 2]).await?;
    let worker = Worker::spawn(&desk.cluster, "only", "10.3.0.0/24", Vec::new())?;
    desk.cluster.ctl_line("cluster init")?;
    desk.open(
        "",
        "#wrong",
        "1 of 1 node reported. That counts only the nodes that the cluster knows",
    )
    .await?;
    ensure!(desk.browser.evaluate("document.querySelector('progress')").await?.is_null());
    let finish =
        v1::FinishRecoveryRequest { nodes: vec![requests::node("only")], ..Default::default() };
    desk.cluster.client().finish_recovery(finish, PATIENCE).await?;
    drop(worker);
    desk.cluster.create_pool("blue", "10.1.0.0/24").await?;
    desk.open("pool?name=blue&at=1h", "main .banner", "This is the first map after that").await?;
    desk.browser.keys("#slider", HOME).await?;
    desk.browser.shows("main", "0 in use at").await?;
    desk.lacks("LOG_TRIMMED").await
}
