//! Older releases of whereabouts, and names that the definitions do not show.

use serde_json::{Value, json};

use super::{TAKEOVER, blue};
use crate::day_to_day::site::{RANGE, Site, definition, pod, pool};

fn named(plugin: &str) -> Value {
    definition("blue", json!({"type": plugin, "range": RANGE, "network_name": "red"}))
}

fn named_pool(entries: &[(u32, &str)]) -> Value {
    let mut pool = pool(entries);
    pool["metadata"]["name"] = "red-10.5.0.0-24".into();
    pool
}

/// A pool as whereabouts wrote it before 0.8.0.
fn old_pool(entries: &[(u32, &str)]) -> Value {
    pool(entries).to_string().replace(r#","ifname":"net1""#, "").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_is_only_on_the_nodes_must_be_copied_first() {
    let site = Site::with(&[]).await;
    let advice = r#"Add "network_name": "red""#;
    let (web, twin) = (
        pod("web", "10.5.0.1"),
        definition("twin", json!({"range": RANGE, "network_name": "red"})),
    );
    for objects in [
        vec![named_pool(&[])],
        vec![named_pool(&[(1, "web")]), web.clone(), pool(&[])],
        vec![named_pool(&[(1, "web")]), web, twin],
    ] {
        site.save(&objects);
        site.put(blue("whereabouts"));
        for line in ["import --yes", TAKEOVER, "export-whereabouts shop/blue"] {
            site.expect(line, 1, advice);
        }
    }
    site.expect("takeover shop/twin --yes", 1, advice);
    site.put(named("whereabouts"));
    site.expect(&format!("{TAKEOVER} --patch"), 0, "Step 6");
    site.expect("address list --space red | grep shop/web", 0, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn addresses_in_another_space_are_not_left_out_of_an_export() {
    let site = Site::with(&[named("quorate"), named_pool(&[])]).await;
    assert_eq!(site.start("web"), Some(1));
    for line in ["export-whereabouts", &format!("{TAKEOVER} --back --patch")] {
        site.expect(line, 1, "shop/web has 10.5.0.1 in address space default");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_whereabouts_ignores_hides_no_entry() {
    let entries = old_pool(&[(1, "web"), (2, "starting")]);
    let site =
        Site::with(&[named("whereabouts"), entries, pod("web", "10.5.0.1"), pod("starting", "")])
            .await;
    site.api.lock().faults.old_crds = true;
    site.expect(&format!("{TAKEOVER} --patch"), 0, "Step 6");
    site.expect("address list --space red | grep shop/starting", 0, "");
    let back = &format!("{TAKEOVER} --back --patch");
    site.write_objects();
    for line in [back, "export-whereabouts", "export-whereabouts -f objects.json"] {
        site.expect(line, 1, "before 0.6.2 ignores its network_name");
    }
    site.put(named_pool(&[]));
    site.expect(back, 0, "Step 6");
    assert_eq!(site.spec("red-10.5.0.0-24")["allocations"]["1"]["podref"], "shop/web");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_writes_what_the_crds_take() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    site.api.lock().faults.old_crds = true;
    assert_eq!(site.start("web"), Some(1));
    let reservation = json!({"podref": "shop/web", "containerid": "web"});
    assert_eq!(site.expect("export-whereabouts", 0, "")["items"][1]["spec"], reservation);
    site.expect(&format!("{TAKEOVER} --back --patch"), 0, "Step 6");
    assert_eq!(
        site.spec("10.5.0.0-24")["allocations"],
        json!({"1": {"id": "web", "podref": "shop/web"}})
    );
    assert_eq!(site.spec("10.5.0.1"), reservation);
    assert_eq!(site.spec("quorate-dry-run"), Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_does_not_begin_if_the_export_would_be_refused() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    site.api.lock().faults.read_only = true;
    site.expect(&format!("{TAKEOVER} --back --patch"), 1, "refused a dry run");
    assert_eq!(site.start("web"), Some(1), "Quorate is not limited to a part");
    site.expect("export-whereabouts", 0, "");
}
