//! Pools and reservations as objects.

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::process::Signal;
use quorate_testbed::wait::{until_contains, until_true};
use quorate_testbed::{http, manual, requests};
use serde_json::json;

use super::site::Site;
use crate::security::support::refused;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn two_controllers_make_quorate_match_the_objects() -> Result<()> {
    let mut site = Site::start().await?;
    for _ in 0..2 {
        site.start_controller("--interval=500ms")?;
    }
    kubernetes_refuses_what_it_can(&site).await?;
    a_key_in_the_wrong_place_is_refused(&site).await?;
    a_mistake_blocks_no_other_object(&site).await?;
    changes_by_hand_are_undone(&site).await?;
    nothing_is_written_at_rest(&site).await?;
    the_manual_has_all_metrics(&site).await?;
    a_reservation_without_a_pool_says_so(&site).await?;
    one_of_two_objects_counts(&site).await?;
    a_controller_that_lags_undoes_nothing(&site).await?;
    a_deletion_waits_for_the_pods(&site).await?;
    parent_and_subnets_wait_for_each_other(&site).await?;
    some_deletions_keep_the_pool(&site).await
}

async fn kubernetes_refuses_what_it_can(site: &Site) -> Result<()> {
    for (object, spec, words) in [
        ("pools/a", json!({}), "spec.cidr: Required"),
        ("pools/a", json!({"cidr": "10.0.0.0"}), "write a network"),
        ("pools/a", json!({"cidr": "10.0.0.0/24", "coolDown": "30"}), "with a unit"),
        ("pools/a", json!({"cidr": "10.0.0.0/24", "coolDown": 30}), "with a unit"),
        ("pools/a", json!({"cidr": "10.0.0.0/24", "order": "random"}), "sequential"),
        ("pools/a", json!({"cidr": "10.0.0.0/24", "perNode": {"prefix": 200}}), "128"),
        ("pools/a", json!({"cidr": "10.54.0.0/33"}), "spec.cidr: Invalid value"),
        ("pools/a", json!({"cidr": "10.0.0.0/24", "gateway": "10.0.1.1"}), "is outside spec.cidr"),
        ("reservations/a", json!({"note": "n"}), "either first or address"),
    ] {
        refused(site.create(object, spec).await, words)?;
    }
    site.create("pools/blue", json!({"cidr": "10.1.0.0/24", "gateway": "10.1.0.1"})).await?;
    site.create("reservations/printers", json!({"address": "10.1.0.2-10.1.0.9"})).await?;
    site.until_ready(&["pools/blue", "reservations/printers"]).await?;
    site.until_ctl("audit -o json", "reservations=1 reserved=10.1.0.2").await?;
    refused(site.patch("pools/blue", json!({"spec": {"name": "red"}})).await, "cannot be changed")?;
    let moved = json!({"spec": {"space": "lab"}});
    refused(site.patch("reservations/printers", moved).await, "cannot be changed")?;
    let explained = site.api.kubectl("explain pool.spec.perNode.prefix")?;
    ensure!(explained.contains("prefix length of each subnet"), "{explained}");
    Ok(())
}

/// As Helm and Argo CD send objects: without the strict check that `kubectl` asks for.
async fn a_key_in_the_wrong_place_is_refused(site: &Site) -> Result<()> {
    let pool = json!({"cidr": "10.2.0.0/24", "routes": [{"dst": "0.0.0.0/0"}], "dns": {},
        "perNode": {"prefix": 28}, "nodeSelector": {"matchLabels": {"rack": "a"}}, "namespaceSelector": {}});
    let in_pool = [
        "",
        "/spec",
        "/spec/routes/0",
        "/spec/dns",
        "/spec/perNode",
        "/spec/nodeSelector",
        "/spec/namespaceSelector",
    ];
    for (kind, spec, places) in
        [("Pool", pool, &in_pool[..]), ("Reservation", json!({"first": "10.2.0.2"}), &in_pool[..2])]
    {
        let path = format!("/apis/ipam.quorate.io/v1/{}s?dryRun=All", kind.to_lowercase());
        let plain = json!({"apiVersion": "ipam.quorate.io/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec});
        site.api.send("POST", &path, &plain).await?;
        for (place, key) in places
            .iter()
            .flat_map(|place| ["excludes", "ranges", "reserved"].map(|key| (place, key)))
        {
            let mut object = plain.clone();
            object.pointer_mut(place).unwrap()[key] = json!(["10.2.0.7"]);
            refused(site.api.send("POST", &path, &object).await, "unknown key")?;
        }
    }
    Ok(())
}

async fn a_mistake_blocks_no_other_object(site: &Site) -> Result<()> {
    for (mut spec, words) in [
        (json!({"gatway": "10.2.0.1"}), "unknown key"),
        (json!({"routes": [{"dst": "0.0.0.0/0", "via": "10.2.0.1"}]}), "unknown key"),
        (json!({"nodeLabels": {"rack": null}}), "has no value"),
    ] {
        spec["cidr"] = json!("10.2.0.0/24");
        refused(site.create("pools/a-typo", spec).await, words)?;
    }
    // A second `kubectl apply` turns null into the removal of the label.
    for rack in ["a", "null"] {
        site.api.apply(&format!(
            "apiVersion: ipam.quorate.io/v1\nkind: Pool\nmetadata: {{name: a-typo}}\n\
             spec: {{cidr: 10.2.0.0/24, exclude: [10.9.9.9], nodeLabels: {{rack: {rack}}}}}"
        ))?;
    }
    site.create("pools/b-refused", json!({"cidr": "10.3.0.0/24", "exclude": ["10.9.9.9"]})).await?;
    site.create("reservations/overlap", json!({"first": "10.1.0.5"})).await?;
    site.patch("pools/blue", json!({"spec": {"last": "10.1.0.99"}})).await?;
    site.until("pools/a-typo", "False Invalid: spec.nodeLabels: \"rack\" has no value").await?;
    until_contains("pools/a-typo is not ready", async || {
        Ok(String::from_utf8(site.cluster.ctl_command().arg("doctor").output()?.stdout)?)
    })
    .await?;
    site.until("pools/b-refused", "False Refused: pool default:b-refused: exclude 10.9.9.9")
        .await?;
    site.until("reservations/overlap", "overlaps reservation 10.1.0.2-10.1.0.9").await?;
    let route = json!({"cidr": "10.33.0.0/24", "routes": [{"dst": "nowhere"}]});
    site.create("pools/c-route", route).await?;
    site.until("pools/c-route", "False Refused: spec.routes[0].dst").await?;
    let far = json!({"spec": {"routes": [{"dst": "0.0.0.0/0", "gw": "10.99.0.1"}]}});
    site.patch("pools/c-route", far).await?;
    site.until("pools/c-route", "True Applied: the route to 0.0.0.0/0 has the next hop").await?;
    site.remove("pools/c-route").await?;
    site.create("reservations/unnamed", json!({"first": "10.1.0.77", "identity": "db"})).await?;
    site.until("reservations/unnamed", "False Refused: spec.identity").await?;
    site.remove("reservations/unnamed").await?;
    site.until_event("b-refused Warning Refused: pool default:b-refused").await?;
    site.until_ready(&["pools/blue"]).await?;
    site.until_listed("pool blue", "blue 10.1.0.0/24 up to 10.1.0.99 0 90 Ready").await?;
    site.until_listed("pool b-refused", "b-refused Refused").await?;

    // The pool stays as it was while its object is broken.
    site.patch("pools/blue", json!({"spec": {"cidr": "10.1.0.0/25"}})).await?;
    site.until("pools/blue", "False Refused").await?;
    ensure!(site.cluster.ctl_line("pool list -o name")?.trim() == "blue");
    site.patch("pools/blue", json!({"spec": {"cidr": "10.1.0.0/24"}})).await?;
    site.patch("pools/b-refused", json!({"spec": {"exclude": null, "name": "Green"}})).await?;
    site.until_ready(&["pools/blue", "pools/b-refused"]).await?;
    site.remove("pools/b-refused").await?;
    refused(site.cluster.ctl_line("pool show Green"), "POOL_NOT_FOUND")
}

async fn changes_by_hand_are_undone(site: &Site) -> Result<()> {
    site.cluster.ctl_line("pool disable blue")?;
    site.cluster.ctl_line("pool update blue --gateway 10.1.0.254")?;
    site.until_event(
        "blue Warning Reverted: reverted a change by admin/admin to pool default:blue",
    )
    .await?;
    let pool = site.cluster.ctl_line("pool show blue -o yaml")?;
    ensure!(pool.contains("gateway: \"10.1.0.1\"") && pool.contains("disabled: true"), "{pool}");
    until_true("the status", async || {
        Ok(site.get("pools/blue").await?["status"]["disabled"] == true)
    })
    .await?;
    site.cluster.ctl_line("pool delete blue")?;
    site.until_ctl("pool show blue -o yaml", "disabled: true").await?;
    site.patch("pools/blue", json!({"spec": {"disabled": false}})).await?;
    site.until_ctl("pool show blue -o yaml", "disabled: false").await?;
    site.cluster.ctl_line("reservation delete 10.1.0.2-10.1.0.9")?;
    // Another object wants one of its addresses, so either may win.
    site.remove("reservations/overlap").await?;
    site.until_ctl("reservation list", "10.1.0.2-10.1.0.9").await
}

async fn nothing_is_written_at_rest(site: &Site) -> Result<()> {
    site.cluster.allocate("first", "blue", "web").await?;
    until_true("the count", async || {
        Ok(site.get("pools/blue").await?["status"]["usage"]["used"] == 1)
    })
    .await?;
    site.until_ready(&["reservations/printers"]).await?;
    // So that no heartbeat falls due meanwhile.
    for object in ["pools/blue", "pools/a-typo", "reservations/printers"] {
        site.patch(
            &format!("{object}/status"),
            json!({"status": {"checkedAt": "2999-01-01T00:00:00Z"}}),
        )
        .await?;
    }
    site.rounds("objects", "ok", 4).await?;
    let traces = async || {
        let revision = site.cluster.client().list_pools(Default::default(), PATIENCE).await?.header;
        let objects = [
            site.get("pools").await?["items"].take(),
            site.get("reservations").await?["items"].take(),
        ];
        anyhow::Ok((revision, objects, site.events().await?, site.metric("changes_total").await?))
    };
    let before = traces().await?;
    site.rounds("objects", "ok", 6).await?;
    assert_eq!(traces().await?, before);
    assert_eq!(before.2.matches("a-typo Warning Invalid").count(), 1, "{}", before.2);
    assert_eq!(site.metric("objects{kind=\"pools\",ready=\"false\"}").await?, 2.0);
    Ok(())
}

async fn the_manual_has_all_metrics(site: &Site) -> Result<()> {
    let (_, page) = http::get(&site.controllers[0].1, "/metrics").await?;
    let table = manual::metrics_table(&page, |name| name.starts_with("quorate_"), &[])?;
    manual::keep_generated("operate/metrics.md", "controller", &table)
}

async fn a_reservation_without_a_pool_says_so(site: &Site) -> Result<()> {
    site.create("reservations/early", json!({"first": "10.77.0.7"})).await?;
    site.until("reservations/early", "True Applied: no pool of its space has these").await?;
    site.create("pools/later", json!({"cidr": "10.77.0.0/24"})).await?;
    until_true("the remark to end", async || {
        Ok(site.get("reservations/early").await?["status"]["conditions"][0]["message"] == "")
    })
    .await?;
    site.remove("pools/later").await?;
    site.remove("reservations/early").await
}

async fn one_of_two_objects_counts(site: &Site) -> Result<()> {
    site.create("pools/old", json!({"cidr": "10.4.0.0/24", "coolDown": 0})).await?;
    site.until_ready(&["pools/old"]).await?;
    site.create("pools/new", json!({"name": "old", "cidr": "10.4.0.0/23"})).await?;
    site.until("pools/new", "False Duplicate: the object old declares the same pool").await?;
    site.remove("pools/old").await?;
    site.until_ready(&["pools/new"]).await?;
    site.until_event("new Normal Changed: changed pool default:old").await?;
    ensure!(!site.events().await?.contains("old Normal Deleted"));
    Ok(())
}

/// The second controller is stopped while the first one changes a pool and deletes another.
async fn a_controller_that_lags_undoes_nothing(site: &Site) -> Result<()> {
    site.create("pools/brief", json!({"cidr": "10.8.0.0/24"})).await?;
    site.until_ready(&["pools/brief"]).await?;
    site.controllers[1].0.signal(Signal::STOP)?;
    site.patch("pools/new", json!({"spec": {"coolDown": "7s"}})).await?;
    site.remove("pools/brief").await?;
    site.until_ready(&["pools/new"]).await?;
    let audit = site.cluster.ctl_line("audit -o json")?;
    site.controllers[1].0.signal(Signal::CONT)?;
    site.rounds("objects", "ok", 6).await?;
    assert_eq!(
        site.cluster.ctl_line("audit -o json")?.matches("ApplyPools").count(),
        audit.matches("ApplyPools").count()
    );
    refused(site.cluster.ctl_line("pool show brief"), "POOL_NOT_FOUND")
}

async fn a_deletion_waits_for_the_pods(site: &Site) -> Result<()> {
    let (client, db) = (site.cluster.client(), requests::attachment("first", "blue", "db"));
    let pod = Some(requests::pod("shop", "db-0"));
    client
        .allocate(v1::AllocateRequest { pod, ..requests::allocate(&db, "blue") }, PATIENCE)
        .await?;
    site.delete("pools/blue").await?;
    let holders = "container web on first (10.1.0.10), shop/db-0 on first (10.1.0.11)";
    site.until(
        "pools/blue",
        &format!("False Deleting: waits for the pods that have its addresses: {holders}"),
    )
    .await?;
    for attachment in [db, requests::attachment("first", "blue", "web")] {
        client.release(requests::release(&attachment), PATIENCE).await?;
    }
    site.until("pools/blue", "pods that may return: local/shop/db-0 (10.1.0.11)").await?;
    ensure!(!site.cluster.ctl_line("audit -o json")?.contains("POOL_IN_USE"));
    site.cluster.ctl_line("pool delete blue")?;
    site.until_gone("pools/blue").await?;
    site.remove("reservations/printers").await?;
    site.until_ctl("reservation list", "no reservations").await
}

async fn parent_and_subnets_wait_for_each_other(site: &Site) -> Result<()> {
    // As after lost volumes, a pod has the address at the parent's `gatewayIndex`.
    let (client, web) = (site.cluster.client(), requests::attachment("first", "rail", "web"));
    let mut add = requests::allocate(&web, "");
    let range = v1::InlineRange { cidr: "10.5.0.16/28".into(), ..Default::default() };
    add.slots[0].choices[0].choice = Some(v1::pool_choice::Choice::Range(range));
    client.allocate(add, PATIENCE).await?;
    let subnet = json!({"cidr": "10.5.0.16/28", "group": "rail", "nodes": ["local/first"], "gateway": "10.5.0.30"});
    site.create("pools/rail-first", subnet).await?;
    site.until("pools/rail-first", "Waiting: this subnet waits for its parent default:rail")
        .await?;
    let plain =
        json!({"name": "10.55.0.0/28", "cidr": "10.55.0.0/28", "group": "g", "nodes": ["first"]});
    site.create("pools/plain", plain).await?;
    site.until_ready(&["pools/plain"]).await?;
    site.remove("pools/plain").await?;
    let parent = json!({"cidr": "10.5.0.0/24", "perNode": {"prefix": 28, "gatewayIndex": 1, "exclude": [2, "4-5"]}});
    site.create("pools/rail", parent).await?;
    site.until_ctl("pool subnets", "10.5.0.30").await?;
    client.release(requests::release(&web), PATIENCE).await?;
    site.until_ready(&["pools/rail", "pools/rail-first"]).await?;
    site.delete("pools/rail").await?;
    site.until("pools/rail", "the objects of its subnets are deleted: rail-first").await?;
    site.remove("pools/rail-first").await?;
    site.until_gone("pools/rail").await?;
    refused(site.cluster.ctl_line("pool show rail"), "POOL_NOT_FOUND")
}

async fn some_deletions_keep_the_pool(site: &Site) -> Result<()> {
    site.cluster.create_pool("foreign", "10.6.0.0/24").await?;
    site.create("pools/foreign", json!({"cidr": "10.66.0.0/24"})).await?;
    site.create("pools/kept", json!({"cidr": "10.9.0.0/24"})).await?;
    site.until("pools/foreign", "False Refused").await?;
    site.until_ready(&["pools/kept"]).await?;
    site.patch(
        "pools/kept",
        json!({"metadata": {"annotations": {"ipam.quorate.io/keep": "true"}}}),
    )
    .await?;
    site.remove("pools/foreign").await?;
    site.remove("pools/kept").await?;
    site.api.kubectl("delete crd pools.ipam.quorate.io --timeout=60s")?;
    assert_eq!(site.cluster.ctl_line("pool list -o name")?, "foreign\nkept\nold\n");
    let problems = async || Ok(http::get(&site.controllers[0].1, "/readyz").await?.1);
    until_contains("cannot watch pools: their CRD is missing", problems).await.map(drop)
}

const EVERY_KEY: &str = r#"
version: 1
pools:
  - name: Prod_1
    cidr: 10.20.0.0/16
    first: 10.20.0.5
    last: 10.20.9.0
    exclude: [10.20.1.0/28, 10.20.2.2]
    gateway: 10.20.0.1
    allocateGateway: true
    wholePrefix: true
    routes: [{dst: 0.0.0.0/0}, {dst: 10.0.0.0/8, gw: 10.20.0.2, mtu: 9000, advmss: 1, priority: 0, table: 7, scope: 0}]
    dns: {domain: example, nameservers: [10.20.0.3], search: [a.example], options: ["ndots:2"]}
    order: sequential
    coolDown: 1500ms
    disabled: true
  - {name: prod-1, cidr: "fd00::/64", coolDown: 0s, namespaces: [bank, east/billing]}
  - {space: lab, cidr: 10.20.0.0/24}
  - {name: r12, group: racks, cidr: 10.12.0.0/24, nodeLabels: {rack: "12", gpu: ""}}
  - {name: own, group: racks, cidr: 10.13.0.0/24, nodes: [first]}
  - {name: rail, cidr: 172.16.0.0/16, perNode: {prefix: 28, gatewayIndex: 1, exclude: [2, 4-5]}, routes: [dst: 172.16.0.0/12]}
  - {cidr: 172.16.0.32/28, group: rail, nodes: [local/first]}
reservations:
  - {first: 10.20.0.32, last: 10.20.0.39, note: "no: \"printers\"\u00a0# 1"}
  - {space: lab, first: 10.20.0.48, identity: shop/db-0}
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn adopted_objects_change_nothing_and_bring_the_pools_back() -> Result<()> {
    let mut site = Site::start().await?;
    std::fs::write(site.cluster.folder().join("pools.yaml"), EVERY_KEY)?;
    site.cluster.ctl_line("apply -f pools.yaml")?;
    site.cluster.allocate("second", "rail", "web").await?;
    let lists = |site: &Site| {
        ["pool list --subnets", "reservation list"]
            .map(|list| site.cluster.ctl_line(&format!("{list} -o yaml")).unwrap())
    };
    let (before, objects) = (lists(&site), site.cluster.ctl_line("kubernetes objects")?);
    ensure!(objects.starts_with("---\n"), "{objects}");
    assert_eq!(objects.matches("coolDown").count(), 2, "a subnet has none: {objects}");
    assert_eq!(site.api.apply(&objects)?.matches(" created\n").count(), 9);
    site.start_controller("--interval=500ms")?;
    site.api.kubectl("wait --for condition=Ready --timeout=60s pools,reservations --all")?;
    assert_eq!(lists(&site), before);
    let events = site.events().await?;
    let is_no_change = |event: &str| {
        ["CheckSettings", "Disabled", "quorate Warning"].iter().any(|it| event.contains(it))
    };
    ensure!(events.lines().all(is_no_change), "{events}");

    site.create("pools/moved", json!({"cidr": "10.31.0.0/24"})).await?;
    site.until_ready(&["pools/moved"]).await?;
    site.cluster.wipe(0)?;
    site.api.kubectl("annotate pool moved ipam.quorate.io/keep=true")?;
    site.remove("pools/moved").await?;
    site.create("pools/late", json!({"cidr": "10.30.0.0/24"})).await?;
    site.until("pools/late", "Unknown Waiting").await?;
    site.remove("pools/late").await?;
    site.cluster.restart_and_wait(0).await?;
    // An empty cluster has no pool, so no object is ready.
    site.until("pools/r12", "Unknown Waiting").await?;
    site.cluster.ctl_line("cluster init")?;
    site.until_ctl("kubernetes objects", &objects).await?;
    site.until_event("r12 Warning Restored").await?;

    // Pods that have not been reported yet may use it.
    site.delete("pools/r12").await?;
    site.until("pools/r12", "False Deleting: waits until Quorate's recovery is finished").await
}
