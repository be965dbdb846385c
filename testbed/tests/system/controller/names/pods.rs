//! Which pods and addresses a Service gets.

use anyhow::{Result, ensure};
use quorate_proto::{resource_claim, v1};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::api::items;
use quorate_testbed::requests;
use quorate_testbed::wait::until_true;
use serde_json::{Value, json};

use super::super::site::Site;
use super::shop::{NETWORK, SPACE, pod, service};

async fn slices_have_the_form_that_dns_reads(site: &Site) -> Result<()> {
    let mut db = service("db", "app=db");
    db["spec"]["ports"] = json!([
        {"name": "sql", "port": 5432, "targetPort": 15432, "appProtocol": "sql"},
        {"name": "gossip", "port": 7946, "targetPort": "gossip", "protocol": "UDP"},
    ]);
    let db = site.create_service(db).await?;
    let first = site.run_pod(pod("db-0", "db"), &["v4", "v6"]).await?;
    site.until_names("db", "db-0=10.1.0.1 db-0=fd00::1").await?;
    let slices = site.slices("db").await?;
    assert_eq!([&slices[0]["addressType"], &slices[1]["addressType"]], ["IPv4", "IPv6"]);
    for slice in &slices {
        let target = json!({"kind": "Pod", "namespace": "shop", "name": "db-0", "uid": first.uid});
        assert_eq!(slice["endpoints"][0]["targetRef"], target);
        assert_eq!(slice["metadata"]["ownerReferences"][0]["uid"], db["metadata"]["uid"]);
        let ports = json!([
            {"name": "sql", "port": 15432, "protocol": "TCP", "appProtocol": "sql"},
            {"name": "gossip", "port": 7946, "protocol": "UDP"},
        ]);
        assert_eq!(slice["ports"], ports);
    }
    site.in_shop("PATCH", "services/db", json!({"spec": {"ports": [{"port": 80}]}})).await?;
    let ports = json!([{"name": "", "port": 80, "protocol": "TCP"}]);
    until_true("the new port", async || {
        Ok(site.slices("db").await?.iter().all(|it| it["ports"] == ports))
    })
    .await
}

async fn names_follow_the_life_of_a_pod(site: &Site) -> Result<()> {
    let mut peers = service("peers", "app in (web), !canary\n");
    peers["spec"]["publishNotReadyAddresses"] = json!(true);
    site.create_service(peers).await?;
    site.create_service(service("web", "app=web")).await?;
    let both = async |web, peers| {
        site.until_names("web", web).await?;
        site.until_names("peers", peers).await
    };
    site.allocate(site.create_pod(pod("web-0", "web")).await?.add(&["v4"])).await?;
    both("(web-0=10.1.0.2)", "web-0=10.1.0.2").await?;
    site.set_pod_ready("web-0", true).await?;
    both("web-0=10.1.0.2", "web-0=10.1.0.2").await?;
    site.in_shop("PATCH", "pods/web-0", json!({"metadata": {"labels": {"canary": ""}}})).await?;
    both("web-0=10.1.0.2", "").await?;
    site.in_shop("PATCH", "pods/web-0", json!({"metadata": {"labels": {"canary": null}}})).await?;
    site.in_shop("DELETE", "pods/web-0", Value::Null).await?;
    both("(web-0=10.1.0.2)", "web-0=10.1.0.2").await?;
    site.in_shop("PATCH", "pods/web-0/status", json!({"status": {"phase": "Failed"}})).await?;
    both("", "").await?;
    assert_eq!(site.slices("web").await?, [] as [Value; 0]);

    // The old pod's DEL is lost, and its successor shows that address in the annotation of Multus.
    site.remove_pod("web-0").await?;
    let mut forger = pod("web-0", "web");
    let status = json!([{"name": "shop/blue", "ips": ["10.1.0.2"]}]).to_string();
    forger["metadata"]["annotations"] = json!({"k8s.v1.cni.cncf.io/network-status": status});
    site.create_pod(forger).await?;
    site.set_pod_ready("web-0", true).await?;
    let mut named = pod("web-1", "web");
    named["spec"]["hostname"] = json!("shop");
    site.run_pod(named, &["v4"]).await?;
    site.run_pod(pod("web.2", "web"), &["v4"]).await?;
    site.run_pod(pod(&"w".repeat(64), "web"), &["v4"]).await?;
    site.until_names("web", "=10.1.0.4 =10.1.0.5 shop=10.1.0.3").await
}

/// Nothing changes in Kubernetes here.
async fn names_follow_the_addresses(site: &Site) -> Result<()> {
    let mut rail = service("rail", "app=ml");
    rail["metadata"]["labels"][NETWORK] = json!("rail0");
    rail["metadata"]["annotations"][SPACE] = json!("fabric");
    site.create_service(rail).await?;
    site.create_service(service("ml", "app=ml")).await?;
    site.cluster.ctl_line("pool create rails --cidr 10.2.0.0/24 --space fabric")?;
    let train = site.run_pod(pod("train", "ml"), &["v4"]).await?;
    site.until_names("ml", "train=10.1.0.6").await?;
    let device = |cluster: &str, profile: &str, device: &str| {
        let node = Some(v1::Node { cluster: cluster.into(), name: "gpu".into() });
        let (network, container_id, ifname) = (profile.into(), "claim-uid".into(), device.into());
        let attachment = Some(v1::Attachment { node, network, container_id, ifname });
        let netns = Some(v1::Netns { path: resource_claim::mark("rails"), ..Default::default() });
        site.allocate(v1::AllocateRequest {
            attachment,
            netns,
            space: "fabric".into(),
            ..train.add(&["rails"])
        })
    };
    device("west", "rail0", "0000-81-00-0").await?;
    device("local", "rail1", "0000-82-00-0").await?;
    device("local", "rail0", "0000-83-00-0").await?;
    device("local", "rail0", "0000-84-00-0").await?;
    site.until_names("rail", "train=10.2.0.3 train=10.2.0.4").await?;
    site.cluster.ctl_line("address release 10.2.0.3 --space fabric --force --yes")?;
    site.until_names("rail", "train=10.2.0.4").await?;
    site.cluster.ctl_line("node retire local/gpu --force --yes")?;
    site.until_names("rail", "").await?;
    site.until_names("ml", "train=10.1.0.6").await
}

async fn a_guest_has_one_endpoint_through_its_migrations(
    site: &Site,
    vm: &str,
    live_migration: bool,
) -> Result<()> {
    site.create_service(service(vm, &format!("app={vm}"))).await?;
    let (mut source, mut guest) = (None::<(String, v1::Attachment)>, String::new());
    for end in ["ddddd", "aaaaa", "ccccc", "bbbbb"] {
        let mut launcher = pod(&format!("virt-launcher-{vm}-{end}"), vm);
        launcher["spec"]["hostname"] = json!(vm);
        let target = site.create_pod(launcher).await?;
        let add = v1::AllocateRequest { live_migration, ..target.add(&["v4", "v6"]) };
        let attachment = add.attachment.clone().unwrap_or_default();
        let given =
            site.cluster.client().allocate(add, PATIENCE).await?.allocation.unwrap_or_default();
        if let Some((source, attachment)) = source {
            // The target is not ready yet, so the source decides.
            for is_ready in [false, true] {
                site.set_pod_ready(&source, is_ready).await?;
                let waiting =
                    Vec::from_iter(guest.split(' ').map(|it| format!("({it})"))).join(" ");
                site.until_names(vm, if is_ready { &guest } else { &waiting }).await?;
            }
            site.set_pod_ready(&source, false).await?;
            site.cluster.client().release(requests::release(&attachment), PATIENCE).await?;
        } else {
            let names = given.addresses.iter().flat_map(|it| it.cidr.split('/').next());
            guest = Vec::from_iter(names.map(|it| format!("{vm}={it}"))).join(" ");
        }
        site.set_pod_ready(&target.name, true).await?;
        until_true("the target", async || {
            let slices = site.slices(vm).await?;
            let mut endpoints = slices.iter().flat_map(|it| items(&it["endpoints"]));
            Ok(site.names(vm).await? == guest
                && endpoints.all(|it| it["targetRef"]["name"] == *target.name))
        })
        .await?;
        source = Some((target.name, attachment));
    }
    Ok(())
}

async fn an_address_with_two_owners_keeps_its_name_and_gets_no_other(site: &Site) -> Result<()> {
    site.create_service(service("twin", "app=twin")).await?;
    let twin = site.create_pod(pod("twin", "twin")).await?;
    let add = twin.add(&[]);
    let found = requests::foreign(add.attachment.unwrap_or_default(), add.pod, "10.1.0.6/16");
    site.cluster.client().confirm_imports(requests::confirm(found, Vec::new()), PATIENCE).await?;
    site.until_notice("twin", "Warning SharedAddress", "10.1.0.6 of pod twin is left out").await?;
    assert_eq!(site.names("twin").await?, "");
    site.set_pod_ready("train", false).await?;
    site.until_names("ml", "(train=10.1.0.6)").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn each_name_has_the_addresses_that_quorate_has_for_its_pod() -> Result<()> {
    let mut site = Site::shop().await?;
    site.start_controller("--names --interval=1m")?;
    slices_have_the_form_that_dns_reads(&site).await?;
    names_follow_the_life_of_a_pod(&site).await?;
    names_follow_the_addresses(&site).await?;
    a_guest_has_one_endpoint_through_its_migrations(&site, "erp", false).await?;
    a_guest_has_one_endpoint_through_its_migrations(&site, "crm", true).await?;
    an_address_with_two_owners_keeps_its_name_and_gets_no_other(&site).await?;

    site.start_controller("--names --interval=200ms")?;
    site.assert_rest().await?;
    site.controllers.remove(0);
    ensure!(site.metric(super::shop::WRITES).await? == 0.0, "a new controller has written");
    site.api.kubectl("-n shop delete endpointslices --all --wait=false")?;
    site.until_names("db", "db-0=10.1.0.1 db-0=fd00::1").await
}
