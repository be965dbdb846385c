//! `quoratectl console` with real replicas and a real browser. Screenshots go to `target/tmp/screenshots`.

mod browser;
mod truth;

use anyhow::Result;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::demo::Demo;
use quorate_testbed::requests;
use quorate_testbed::wait::until_true;

use browser::{Browser, DOWN, ENTER, HOME, RIGHT};

/// The name of a pod and its node, which must stay text.
const MARKUP: &str = "<img/src='x'/id='injected'>\"&";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn every_screen_can_be_reached_by_clicks_and_keys() -> Result<()> {
    let mut demo = Demo::start().await?;
    let console = Console::start(&demo.cluster, &["--no-browser"]).await?;
    let browser = Browser::start().await?;
    browser.open(&console.url("")).await?;
    health(&browser).await?;
    maps(&browser).await?;
    zoom(&browser).await?;
    changes(&browser, &demo.cluster).await?;

    demo.cluster.kill(0)?;
    demo.cluster.kill(1)?;
    browser.keys("body", "o").await?;
    browser.shows("main", "without a leader").await?;
    browser.shows(".replicas", "no answer").await?;
    browser.photograph("no-leader").await?;
    browser.click("a[href$=dmz]").await?;
    browser.shows("#in-use", "8").await?;
    drop(console);
    browser.shows("body", "quoratectl does not answer").await
}

async fn health(browser: &Browser) -> Result<()> {
    for text in ["5,000", "3 of 3", "leader", "Full on", "Not full soon", "Releases are stuck"] {
        browser.shows("main", text).await?;
    }
    browser.photograph("overview").await?;
    browser.click(".finding a[href*=stuck]").await?;
    browser.shows(":target", "QuorateReleasesStuck").await?;
    browser.photograph("manual").await?;
    browser.keys("body", "n").await?;
    browser.shows("main", "3 waiting, for up to 25m").await?;
    browser.shows(".scroll", "network namespace").await?;
    browser.photograph("nodes").await?;
    browser.click(".scroll a").await?;
    browser.shows("main", "has found no running pod").await?;
    browser.keys("body", "n").await?;
    browser.shows("h1", "Nodes").await?;
    browser.click("a[href$=worker-07]").await?;
    browser.shows("aside", "spool waits").await?;
    browser.photograph("node").await
}

async fn maps(browser: &Browser) -> Result<()> {
    browser.click(".brand").await?;
    browser.click("a[href$=telemetry]").await?;
    browser.shows("#in-use", "800").await?;
    assert_eq!(browser.evaluate("document.querySelectorAll('#map .used').length").await?, 800);
    browser.photograph("pool").await?;
    for (colour, legend) in [("node", "worker-"), ("age", "under a week"), ("namespace", "shop")] {
        browser.click(&format!(".choice a[href$={colour}]")).await?;
        browser.shows(".legend", legend).await?;
        browser.photograph(&format!("pool-by-{colour}")).await?;
    }
    browser.keys("#slider", &[HOME, RIGHT].concat()).await?;
    browser.shows("#in-use", "380").await?;
    assert_eq!(browser.evaluate("document.querySelectorAll('#map [class^=c]').length").await?, 380);
    browser.photograph("pool-in-the-past").await?;
    browser.keys("#map a", &[DOWN, RIGHT, ENTER].concat()).await?;
    browser.shows("h1", "172.21.0.33").await?;
    browser.shows(".card", "on worker-").await?;
    browser.click(".copy").await?;
    assert_eq!(
        browser.evaluate("navigator.clipboard.readText()").await?,
        "quoratectl --insecure history --address 172.21.0.33 --limit 0"
    );
    browser.photograph("address").await?;
    browser.click(".timeline a[href^=pod]").await?;
    browser.shows(".timeline", "172.21.0.33").await?;
    browser.photograph("pod").await?;
    browser.click("aside a[href^=pod]").await?;
    browser.shows("h1", "Namespace").await
}

async fn search(browser: &Browser, text: &str) -> Result<()> {
    browser.keys("body", &format!("/{text}{ENTER}")).await
}

async fn zoom(browser: &Browser) -> Result<()> {
    for (pool, zooms, closest) in
        [("dmz", 0, "192.0.2.0/28"), ("backbone", 2, "10.0.0.0/24"), ("fabric", 6, "fd00:20::/120")]
    {
        search(browser, pool).await?;
        browser.shows("h1", pool).await?;
        browser.photograph(pool).await?;
        for _ in 0..zooms {
            browser.click("#map a").await?;
        }
        browser.shows(".zoom b", closest).await?;
    }
    browser.keys("body", "g-").await?;
    browser.shows("#pointed", "fd00:20::/124").await?;
    for (text, found) in [
        ("wroker-07", "worker-07"),
        ("172.16.0.0/12", "172.20.0.0/20"),
        ("checkou", "shop/checkout-"),
        ("192,O.2.3", "192.0.2.3"),
        ("129.0.2.4", "192.0.2.4"),
    ] {
        search(browser, text).await?;
        browser.shows("h1", text).await?;
        browser.shows("tbody tr", found).await?;
    }
    browser.photograph("search").await
}

async fn changes(browser: &Browser, cluster: &Cluster) -> Result<()> {
    browser.keys("body", "l").await?;
    browser.shows("h1", "Live").await?;
    browser.photograph("live").await?;
    let attachment = requests::attachment(MARKUP, "dmz", "c1");
    let pod = Some(v1::Pod { namespace: "lab".into(), name: MARKUP.into(), ..Default::default() });
    cluster
        .client()
        .allocate(v1::AllocateRequest { pod, ..requests::allocate(&attachment, "dmz") }, PATIENCE)
        .await?;
    // The mouse must not rest on a link, which would hold the list still.
    browser.click("h1").await?;
    for next in
        ["tbody a[href^=pod]", "tbody a[href^='node?']", "tbody a[href^=address]", "a[href^=pool]"]
    {
        browser.shows("main", MARKUP).await?;
        assert_eq!(browser.evaluate("document.querySelectorAll('#injected').length").await?, 0);
        browser.click(next).await?;
    }
    browser.keys("#map a[title*=injected]", "x").await?;
    browser.shows("#pointed", MARKUP).await
}

#[tokio::test(flavor = "multi_thread")]
async fn other_sites_names_and_users_are_refused() -> Result<()> {
    let mut cluster = Cluster::single().await?;
    let console = Console::start(&cluster, &["--no-browser"]).await?;
    let Console { address, root, .. } = &console;
    for (request, expected) in [
        ("GET ROOT\r\nHost: HERE", 200),
        ("GET ROOT\r\nHost: localhost:1\r\nOrigin: http://localhost:1", 200),
        ("GET ROOT\r\nHost: localhost.example.org", 403),
        ("GET ROOT\r\nAccept: */*", 403),
        ("GET ROOT\r\nHost: HERE\r\nOrigin: http://127.0.0.1:1", 403),
        ("GET ROOT\r\nHost: HERE\r\nSec-Fetch-Site: same-site", 403),
        ("GET ROOT\r\nHost: HERE\r\nSec-Fetch-Site: cross-site", 403),
        ("GET /\r\nHost: HERE", 403),
        ("POST ROOT\r\nHost: HERE", 405),
        ("GET ROOTmanual?page=../../Cargo.toml\r\nHost: HERE", 404),
        ("GET ROOTpicture?file=../Cargo.toml\r\nHost: HERE", 404),
        ("GET ROOTpicture?file=pictures/parts.svg\r\nHost: HERE", 200),
        ("GET ROOTmanual?page=concepts/parts.md\r\nHost: HERE", 200),
        ("GET ROOTaddress?address=::1&at=1403\r\nHost: HERE", 400),
        ("GET ROOTaddress?address=::1&at=2999-01-01\r\nHost: HERE", 400),
        ("GET ROOTpool?name=none\r\nHost: HERE", 404),
        ("GET ROOTaddress?address=%ff%00\r\nHost: HERE", 400),
    ] {
        let sent =
            request.replace("ROOT", root).replace("HERE", address).replacen('\r', " HTTP/1.1\r", 1)
                + "\r\nConnection: close\r\n\r\n";
        // No client library would send some of these.
        let mut stream = std::net::TcpStream::connect(address)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        std::io::Write::write_all(&mut stream, sent.as_bytes())?;
        let head = std::io::read_to_string(stream)?;
        assert!(head.starts_with(&format!("HTTP/1.1 {expected} ")), "{request}: {head}");
        assert!(head.contains("content-security-policy: default-src 'none'"), "{head}");
    }
    cluster.kill(0)?;
    let (_, page) = console.get("").await?;
    assert!(page.contains("no answer") && !page.contains("All is well"), "{page}");
    Ok(())
}

/// Counts and owners of a map.
async fn map(
    cluster: &Cluster,
    space: &str,
    at_wall_ms: u64,
) -> Result<Vec<(u64, Option<v1::Attachment>)>> {
    let request = v1::MapPoolRequest {
        space: space.into(),
        name: "p".into(),
        at_wall_ms,
        samples: true,
        ..Default::default()
    };
    let blocks = cluster.client().map_pool(request, PATIENCE).await?.blocks.into_iter();
    Ok(blocks
        .map(|block| {
            (
                block.usage.unwrap_or_default().allocated,
                block.sample.and_then(|sample| sample.attachment),
            )
        })
        .collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_map_of_a_past_time_is_the_map_that_was_shown_then() -> Result<()> {
    let config = Config { replicas: 1, ..Config::with_arguments("--history-limit=100") };
    let mut cluster = Cluster::start(config).await?;
    let spaces = [("default", "10.0.0.0/28"), ("twin", "10.0.0.0/28"), ("six", "fd00::/124")];
    for (space, cidr) in spaces {
        cluster.ctl_line(&format!("pool create p --space {space} --cidr {cidr} --cool-down 0s"))?;
    }
    let now_ms = || anyhow::Ok(u64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?);
    let (mut running, mut shown) = (std::collections::BTreeSet::new(), Vec::new());
    for step in 0..120 {
        let (space, number) = (spaces[step % 3].0, step * step % 13);
        let attachment = requests::attachment("n1", space, &format!("c{number}"));
        if running.remove(&(space, number)) {
            cluster.client().release(requests::release(&attachment), PATIENCE).await?;
        } else {
            running.insert((space, number));
            cluster
                .client()
                .allocate(
                    v1::AllocateRequest {
                        space: space.into(),
                        ..requests::allocate(&attachment, "p")
                    },
                    PATIENCE,
                )
                .await?;
        }
        let at_ms = now_ms()?;
        shown.push((space, at_ms, map(&cluster, space, 0).await?));
        until_true("the next millisecond", async || Ok(now_ms()? > at_ms)).await?;
    }
    cluster.terminate(0).await?;
    cluster.restart(0)?;
    for (space, at_ms, then) in &shown[30..] {
        assert_eq!(&map(&cluster, space, *at_ms).await?, then);
    }
    assert!(
        map(&cluster, "default", shown[0].1)
            .await
            .is_err_and(|error| error.to_string().contains("LOG_TRIMMED"))
    );
    Ok(())
}
