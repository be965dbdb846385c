//! Filters, orders and maps of addresses.

use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::requests;

const CALL: Duration = Duration::from_secs(30);

/// What a command prints, with single blanks between its words.
fn words(cluster: &Cluster, line: &str) -> Result<String> {
    let printed = cluster.ctl_line(line)?;
    Ok(printed.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn listed(cluster: &Cluster, flags: &str) -> Result<String> {
    words(cluster, &format!("address list -o name {flags}"))
}

/// Gives a pod an address of the pool `p` of a space, and returns it.
async fn add(cluster: &Cluster, space: &str, node: &str, pod: &str) -> Result<String> {
    let (namespace, name) = pod.split_once('/').unwrap();
    let request = v1::AllocateRequest {
        space: space.into(),
        pod: Some(requests::pod(namespace, name)),
        ..requests::allocate(&requests::attachment(node, "net", name), "p")
    };
    let allocation = cluster.client().allocate(request, CALL).await?.allocation.unwrap();
    Ok(allocation.addresses[0].cidr.split('/').next().unwrap().to_owned())
}

/// Five pods in two spaces. `shop/db-0` has released 10.0.0.4.
async fn small(config: Config) -> Result<Cluster> {
    let cluster = Cluster::start(config).await?;
    words(
        &cluster,
        "pool create p --cidr 10.0.0.0/28 --gateway 10.0.0.1 --last 10.0.0.12 --exclude 10.0.0.8/31",
    )?;
    words(&cluster, "pool create p --cidr fd00::/64 --space lab")?;
    words(&cluster, "reservation create 10.0.0.10-10.0.0.11")?;
    for (space, node, pod) in [
        ("", "n2", "shop/web"),
        ("", "n1", "shop-2/web"),
        ("", "n1", "shop/db-0"),
        ("", "n3", "bank/api"),
        ("lab", "n1", "shop/cart"),
    ] {
        add(&cluster, space, node, pod).await?;
    }
    cluster
        .client()
        .release(requests::release(&requests::attachment("n1", "net", "db-0")), CALL)
        .await?;
    Ok(cluster)
}

fn one_replica() -> Config {
    Config { replicas: 1, ..Config::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_orders_and_limits_hold_across_spaces() -> Result<()> {
    let cluster = small(one_replica()).await?;
    words(
        &cluster,
        "pool create overlapping --cidr 10.0.0.0/28 --first 10.0.0.12 --last 10.0.0.13",
    )?;
    for (flags, expected) in [
        ("", "10.0.0.2 10.0.0.3 10.0.0.5 fd00::1"),
        ("--limit 2", "10.0.0.2 10.0.0.3"),
        ("--pod shop/web", "10.0.0.2"),
        ("--namespace shop", "10.0.0.2 fd00::1"),
        ("--node n1", "10.0.0.3 fd00::1"),
        ("--node elsewhere/n1", ""),
        ("--node n1 --namespace shop", "fd00::1"),
        ("--cidr 10.0.0.4/30", "10.0.0.5"),
        ("--cidr ::/0", "fd00::1"),
        ("--sort pod", "10.0.0.5 fd00::1 10.0.0.2 10.0.0.3"),
        ("--sort pod --limit 2", "10.0.0.5 fd00::1"),
        ("--sort node --limit 3", "10.0.0.3 fd00::1 10.0.0.2"),
        ("--cooling --pod shop/db-0 --node n1 --sort newest --limit 1", "10.0.0.4"),
        ("--cooling --namespace bank", ""),
        ("--free --limit 5", "10.0.0.6 10.0.0.7 10.0.0.12 10.0.0.13 fd00::2"),
        ("--free --pool p --cidr 10.0.0.0/7", "10.0.0.6 10.0.0.7 10.0.0.12"),
        ("--free --cidr fd00::/126", "fd00::2 fd00::3"),
    ] {
        assert_eq!(listed(&cluster, flags)?, expected, "{flags}");
    }
    assert!(listed(&cluster, "--free").unwrap_err().to_string().contains("--limit"));
    words(&cluster, "pool update p --first 10.0.0.3")?;
    assert_eq!(listed(&cluster, "--pool p --outside")?, "10.0.0.2");
    words(&cluster, "pool disable p")?;
    assert_eq!(listed(&cluster, "--free --space default")?, "10.0.0.12 10.0.0.13");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn states_and_maps_are_shown_also_without_a_leader() -> Result<()> {
    let mut cluster = small(Config::default()).await?;
    words(&cluster, "pool update p --first 10.0.0.3")?;
    words(&cluster, "pool create all --space all --cidr ::/0 --whole-prefix")?;
    cluster.agreement().await?;
    cluster.kill(1)?;
    cluster.kill(2)?;
    for (command, expected) in [
        ("address show 10.0.0.0", "State network address"),
        ("address show 10.0.0.2", "State allocated (outside the pool's range)"),
        ("address show 10.0.0.6", "State free"),
        ("address show 10.0.0.8", "State excluded"),
        ("address show 10.0.0.8 -o yaml", "state: free withheld: excluded"),
        ("address show 10.0.0.13", "State outside the pool's range"),
        ("address show 10.0.0.15", "State broadcast address"),
        ("address show 10.0.0.16", "State in no pool"),
        ("address show 10.0.0.5 --at now", "Pod bank/api"),
        ("address show 10.0.0.4 --at now", "Owner none"),
        ("address list --pod bank/api", "10.0.0.5"),
        ("pool map p", "10.0.0.0 xx!#~#.. xxRR.xxx"),
        ("pool map p --blocks 7", "a /30 10.0.0.0 !2R. "),
        ("pool map p --space lab", "a /72 fd00:: 1....... "),
        ("pool map p --space lab --cidr fd00::/126", "fd00:: x#.. "),
        ("pool map all --space all --blocks 1", ":: . "),
        ("pool map all --space all --blocks 4096", "fe00:: ........ "),
        ("pool trend p", "No forecast"),
    ] {
        let printed = words(&cluster, &format!("--stale {command}"))?;
        assert!(printed.contains(expected), "{command}: {printed}");
    }
    let error = words(&cluster, "--stale pool map p --cidr 10.0.0.0/24").unwrap_err();
    assert!(error.to_string().contains("network, 10.0.0.0/28"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_go_on_over_pages_and_steps() -> Result<()> {
    let cluster = &Cluster::start(one_replica()).await?;
    words(cluster, "pool create p --cidr 10.0.0.0/20")?;
    let pods = stream::iter((0..2_500).rev())
        .map(async |n| add(cluster, "", "n1", &format!("shop/p{n:04}")).await);
    let mut all: Vec<String> = pods.buffered(64).try_collect().await?;
    all.reverse();
    for limit in [3, 1_000, 1_001, 2_500] {
        assert_eq!(
            listed(cluster, &format!("--sort pod --limit {limit}"))?,
            all[..limit].join(" ")
        );
    }
    for order in ["oldest", "newest"] {
        let by_replica = listed(cluster, &format!("--sort {order} --limit 900"))?;
        assert!(listed(cluster, &format!("--sort {order}"))?.starts_with(&by_replica), "{order}");
    }
    all.sort_by_key(|address| address.parse::<std::net::IpAddr>().unwrap());
    assert_eq!(listed(cluster, "--namespace shop")?, all.join(" "));
    assert_eq!(listed(cluster, "--free")?.split(' ').count(), 4_094 - 2_500);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn reservations_come_in_pages() -> Result<()> {
    let cluster = Cluster::start(one_replica()).await?;
    let all = [("a", "10.0.0.7"), ("a", "10.0.0.8"), ("a", "::1"), ("b", "10.0.0.1")];
    for (space, first) in all {
        words(&cluster, &format!("reservation create {first} --space {space}"))?;
    }
    let mut request = v1::ListReservationsRequest {
        space: "b".into(),
        every_space: true,
        page_size: 1,
        ..Default::default()
    };
    for (_, first) in all {
        let page = cluster.client().list_reservations(request.clone(), CALL).await?;
        assert_eq!(page.reservations.iter().map(|one| &one.first).collect::<Vec<_>>(), [first]);
        request.page_token = page.next_page_token;
    }
    assert_eq!(request.page_token, "");
    Ok(())
}
