//! Services that are wrong, change, or exceed the limit.

use anyhow::{Result, ensure};
use quorate_testbed::kubernetes::api::text;
use quorate_testbed::wait::{until_contains, until_true};
use serde_json::{Value, json};

use super::super::site::Site;
use super::shop::{NETWORK, SELECTOR, SPACE, pod, service};

const DB: &str = "db-0=10.1.0.1";

/// Which of the rights for names the controller has.
fn rights(site: &Site) -> [bool; 4] {
    [
        "list services",
        "watch pods",
        "update endpointslices.discovery.k8s.io",
        "create events.events.k8s.io",
    ]
    .map(|right| {
        site.api.kubectl(&format!("--kubeconfig=controller -n shop auth can-i {right}")).is_ok()
    })
}

async fn set(site: &Site, service: &str, map: &str, key: &str, value: Value) -> Result<()> {
    site.in_shop("PATCH", &format!("services/{service}"), json!({"metadata": {map: {key: value}}}))
        .await
        .map(drop)
}

async fn a_wrong_key_is_named_and_can_be_corrected(site: &Site) -> Result<()> {
    let (refused, long) = ("Warning Refused", "a,".repeat(1_024) + "a");
    let cases = [
        ("annotations", SELECTOR, json!(null), refused, "is missing or empty"),
        ("annotations", SELECTOR, json!(" \n"), refused, "is missing or empty"),
        ("annotations", SELECTOR, json!("app: db"), refused, "label selector: \"app: db\""),
        ("annotations", SELECTOR, json!("app=\u{1b}db"), refused, "is not a label selector"),
        ("annotations", SELECTOR, json!("\0app=db"), refused, "is not a label selector"),
        ("annotations", SELECTOR, json!(long), refused, "more than 2048 bytes"),
        ("annotations", SELECTOR, json!("app=bd"), "Normal NoPods", "the selector \"app=bd\""),
        ("annotations", SPACE, json!("a b"), refused, "has white space"),
        ("annotations", SPACE, json!("lab"), "Warning NoAddresses", "the address space \"lab\""),
        ("labels", NETWORK, json!(""), refused, "is empty"),
        ("labels", NETWORK, json!("bleu"), "Warning OtherNetwork", "\"bleu\", but in \"blue\""),
        // The network may also be right, and have another space.
        ("labels", NETWORK, json!("red"), "Warning OtherNetwork", SPACE),
    ];
    for (number, (map, key, value, kind, part)) in cases.into_iter().enumerate() {
        let name = &format!("wrong-{number}");
        let right =
            site.create_service(service(name, "app=db")).await?["metadata"][map][key].take();
        site.until_names(name, DB).await?;
        set(site, name, map, key, value).await?;
        site.until_notice(name, kind, part).await?;
        site.until_names(name, "").await?;
        set(site, name, map, key, right).await?;
        site.until_notice(name, "Normal Published", "publishes").await?;
        assert_eq!(site.names(name).await?, DB);
    }
    ensure!(!site.events().await?.contains('\u{1b}'));
    Ok(())
}

async fn nothing_is_called_published_before_a_pod_has_an_address(site: &Site) -> Result<()> {
    site.create_service(service("early", "app=early")).await?;
    site.until_notice("early", "Normal NoPods", "in the namespace shop").await?;
    site.create_pod(pod("early-0", "early")).await?;
    site.until_notice("early", "Normal NoRunningPods", "none of the pods runs").await?;
    site.set_pod_ready("early-0", true).await?;
    site.until_notice("early", "Warning NoAddresses", "`quoratectl explain shop/early-0`").await?;
    ensure!(!site.events().await?.contains("early Normal Published"));
    Ok(())
}

async fn ordinary_services_are_refused(site: &Site) -> Result<()> {
    for (name, spec, part) in [
        ("selects", json!({"clusterIP": "None", "selector": {"app": "db"}}), "has spec.selector"),
        ("proxied", json!({"ports": [{"port": 80}]}), "is not headless"),
        ("alias", json!({"type": "ExternalName", "externalName": "db.example"}), "is not headless"),
    ] {
        let metadata = service(name, "app=db")["metadata"].take();
        site.create_service(json!({"metadata": metadata, "spec": spec})).await?;
        site.until_notice(name, "Warning Refused", part).await?;
        assert_eq!(site.names(name).await?, "");
    }
    // What Kubernetes leaves of a selector.
    let labels = json!({"kubernetes.io/service-name": "selects"});
    let endpoints = json!([{"addresses": ["10.244.0.9"]}]);
    let left = json!({"metadata": {"name": "left", "labels": labels}, "addressType": "IPv4", "endpoints": endpoints});
    site.in_shop("POST", "endpointslices", left).await?;
    site.in_shop("PATCH", "services/selects", json!({"spec": {"selector": null}})).await?;
    site.until_notice("selects", "Warning OtherSlice", "EndpointSlice left,").await?;
    site.until_names("selects", &format!("=10.244.0.9 {DB}")).await?;
    set(site, "selects", "labels", NETWORK, Value::Null).await?;
    site.until_names("selects", "=10.244.0.9").await
}

async fn what_kubernetes_refuses_blocks_no_other(site: &Site) -> Result<()> {
    site.cluster.create_pool("local", "169.254.7.0/24").await?;
    site.create_service(service("cache", "app=cache")).await?;
    site.run_pod(pod("cache-0", "cache"), &["local", "v4"]).await?;
    site.until_notice("cache", "Warning LocalAddress", "link-local").await?;
    site.until_names("cache", "cache-0=10.1.0.2").await?;

    let none = json!({"count/endpointslices.discovery.k8s.io": "0"});
    site.in_shop(
        "POST",
        "resourcequotas",
        json!({"metadata": {"name": "none"}, "spec": {"hard": none}}),
    )
    .await?;
    site.in_shop(
        "PATCH",
        "resourcequotas/none/status",
        json!({"status": {"hard": none, "used": none}}),
    )
    .await?;
    let slice = json!({"metadata": {"name": "try"}, "addressType": "IPv4"});
    let dry_run = async || {
        Ok(format!("{:?}", site.in_shop("POST", "endpointslices?dryRun=All", slice.clone()).await))
    };
    until_contains("exceeded quota", dry_run).await?;
    site.create_service(service("above-quota", "app=db")).await?;
    site.until_notice("above-quota", "Warning SliceRefused", "exceeded quota").await?;
    site.remove_pod("cache-0").await?;
    site.until_names("cache", "").await?;
    site.in_shop("DELETE", "resourcequotas/none", Value::Null).await.map(drop)
}

/// No garbage collector runs here.
async fn a_service_does_not_inherit_the_slices_of_its_name(site: &Site) -> Result<()> {
    site.in_shop("DELETE", "services/wrong-0", Value::Null).await?;
    let uid = site.create_service(service("wrong-0", "app=db")).await?["metadata"]["uid"].take();
    until_true("one slice of the new Service", async || {
        let slices = site.slices("wrong-0").await?;
        Ok(Vec::from_iter(slices.iter().map(|it| &it["metadata"]["ownerReferences"][0]["uid"]))
            == [&uid])
    })
    .await
}

async fn the_oldest_200_are_served(site: &Site) -> Result<()> {
    let mut newest = Value::Null;
    let served = site.metric("services{refused=\"false\"}").await?;
    for number in (0..200).filter(|number| f64::from(*number) >= served) {
        newest = site.create_service(service(&format!("many-{number}"), "app=db")).await?;
    }
    site.until_names("many-199", DB).await?;
    // Kubernetes has only the second in which a Service was created, and then the name counts.
    let created = text(&newest["metadata"]["creationTimestamp"]);
    until_true("the next second", async || {
        let tried =
            site.in_shop("POST", "services?dryRun=All", service("a-late-one", "app=db")).await?;
        Ok(tried["metadata"]["creationTimestamp"] != created)
    })
    .await?;
    site.create_service(service("a-late-one", "app=db")).await?;
    site.until_notice("a-late-one", "Warning Refused", "200 older Services").await?;
    assert_eq!([site.names("a-late-one").await?, site.names("many-199").await?], ["", DB]);
    site.in_shop("DELETE", "services/many-100", Value::Null).await?;
    site.until_names("a-late-one", DB).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes"]
async fn a_wrong_service_gets_an_event_and_blocks_no_other() -> Result<()> {
    let mut site = Site::start().await?;
    assert_eq!(rights(&site), [false; 4]);
    site.open_shop()?;
    until_true("the rights", async || Ok(rights(&site) == [true; 4])).await?;
    site.cluster.create_pool("v4", "10.1.0.0/16").await?;
    site.run_pod(pod("db-0", "db"), &["v4"]).await?;
    site.start_controller("--names --interval=1m")?;
    ordinary_services_are_refused(&site).await?;
    a_wrong_key_is_named_and_can_be_corrected(&site).await?;
    nothing_is_called_published_before_a_pod_has_an_address(&site).await?;
    what_kubernetes_refuses_blocks_no_other(&site).await?;
    a_service_does_not_inherit_the_slices_of_its_name(&site).await?;

    // The label goes while no controller runs.
    site.controllers.clear();
    set(&site, "wrong-1", "labels", NETWORK, Value::Null).await?;
    site.start_controller("--names --interval=300ms")?;
    site.until_names("wrong-1", "").await?;
    site.until_names("above-quota", DB).await?;
    site.assert_rest().await?;
    assert_eq!(site.metric("services{refused=\"true\"}").await?, 2.0);
    the_oldest_200_are_served(&site).await
}
