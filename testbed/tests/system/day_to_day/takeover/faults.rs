//! Takeovers that meet duplicates, lost handovers and limits.

use anyhow::Context as _;
use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::api::{Api, Kind};
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use serde_json::{Value, json};

use super::{TAKEOVER, blue, by_hand, handovers, start_until};
use crate::day_to_day::site::{RANGE, Site, definition, pod, pool};

#[tokio::test(flavor = "multi_thread")]
async fn a_move_is_not_done_while_two_pods_have_one_address() {
    let site = Site::with(&[blue("quorate"), pool(&[]), pod("old", "10.5.0.1")]).await;
    assert_eq!(site.start("new"), Some(1));
    let both = "10.5.0.1 (shop/new on n and shop/old on n)";
    site.expect(TAKEOVER, 1, both);
    site.expect(TAKEOVER, 1, "does not know that shop/old has 10.5.0.1");
    site.expect("import shop/blue --yes", 0, "");
    site.expect(TAKEOVER, 1, both);
    // At the end of its own steps, and when it finds them done.
    for flags in ["--back --patch", "--back", "--patch", ""] {
        site.expect(&format!("{TAKEOVER} {flags}"), 1, both);
    }
    assert_eq!(site.ipam("blue")["type"], "quorate");
    site.remove("old");
    site.expect(TAKEOVER, 0, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_pods_that_run_count_as_owners() {
    let launchers = ["virt-launcher-vm-x7k2p", "virt-launcher-vm-b2b2b"];
    let mut ending = pod("ending", "10.5.0.2");
    ending["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    let [source, target] = launchers.map(|name| pod(name, "10.5.0.1"));
    // It shows the address of a sandbox that it has lost.
    let mut restarting = pod("restarting", "10.5.0.2");
    restarting["status"]["phase"] = "Pending".into();
    let web = pod("web", "10.5.0.2");
    let site = Site::with(&[blue("whereabouts"), source, target, ending, restarting, web]).await;
    site.expect(&format!("{TAKEOVER} --patch"), 0, "Step 6");

    // Its pod is deleted by force, and only the agent knows whether the container runs.
    assert_eq!(site.start("forced"), Some(3));
    site.remove("forced");
    site.put(pod("heir", "10.5.0.3"));
    site.expect(TAKEOVER, 1, "does not know that shop/heir has 10.5.0.3");
    site.expect("import shop/blue --yes", 0, "");
    site.expect(TAKEOVER, 0, "");
    site.agent.pause().await;
    let node = Some(requests::node("n"));
    let revision = handovers(&site).await.header.unwrap().revision;
    let publish = async |revision, stopped| {
        let findings = Some(v1::Findings { revision, stopped, ..Default::default() });
        let status = Some(v1::AgentStatus { findings, ..Default::default() });
        let request = v1::PublishStatusRequest { node: node.clone(), status, ..Default::default() };
        site.cluster.client().publish_status(request, PATIENCE).await.unwrap();
    };
    let (network, container_id, ifname) = ("blue".into(), "forced".into(), "net1".into());
    publish(revision, vec![v1::Attachment { node: node.clone(), network, container_id, ifname }])
        .await;
    site.expect(TAKEOVER, 0, "");
    publish(revision, Vec::new()).await;
    let both = "address: 10.5.0.3 (shop/forced on n and shop/heir on n).";
    site.expect(TAKEOVER, 1, both);

    // On a quiet node, no revision shows that the check came after the other owner. The next check does.
    publish(None, Vec::new()).await;
    let mut takeover = start_until(&site, TAKEOVER, "whether several pods run with 10.5.0.3");
    until("the command to end", PATIENCE, async || {
        publish(None, Vec::new()).await;
        takeover.try_wait()?.context("it runs")
    })
    .await
    .unwrap();
    let output = takeover.wait_with_output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains(both), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_for_another_pod_is_not_an_export() {
    let site = Site::with(&[blue("quorate"), pool(&[(1, "gone")])]).await;
    assert_eq!(site.start("web"), Some(1));
    site.put(blue("whereabouts"));
    site.expect(&format!("{TAKEOVER} --back"), 1, "does not know that shop/web has 10.5.0.1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exclusions_come_back_after_the_handover_was_lost() {
    let all = |plugin: &str| {
        [
            definition("blue", json!({"type": plugin, "range": RANGE, "strict": true})),
            definition(
                "low",
                json!({"type": plugin, "range": RANGE, "exclude": ["10.5.0.128/25"]}),
            ),
            pool(&[]),
        ]
    };
    let mut site = Site::with(&[]).await;
    let backup = site.while_stopped(|cluster| cluster.copy_disk(0, "backup").unwrap()).await;
    let (there, back) = (["whereabouts", "quorate"], ["quorate", "whereabouts"]);
    for ([from, to], flags, steps, [next, end]) in [
        (there, "", &["Step 1"][..], ["", "quorate"]),
        (there, "", &["Step 1", "Step 4"], ["", "quorate"]),
        (there, "", &["Step 1"], ["--back", "whereabouts"]),
        (back, "--back", &["Step 4"], ["--back", "whereabouts"]),
        (back, "--back", &["Step 4", "Step 6"], ["--back", "whereabouts"]),
        (back, "--back", &["Step 4"], ["", "quorate"]),
    ] {
        site.save(&all(from));
        for step in steps {
            by_hand(&site, &format!("{flags} --part 10.5.0.128/25"), step);
        }
        site.while_stopped(|cluster| cluster.restore_disk(0, &backup).unwrap()).await;
        assert_eq!(handovers(&site).await.handovers, []);
        if steps.len() == 1 {
            let plan = site.expect(&format!("{TAKEOVER} {next} --dry-run -o json"), 0, "");
            assert_eq!(plan["ranges"][0]["part"], json!(["10.5.0.128/25"]));
        }
        site.expect(&format!("{TAKEOVER} {next} --patch"), 0, "");
        for expected in all(end) {
            let name = expected["metadata"]["name"].as_str().unwrap();
            assert_eq!(site.spec(name), expected["spec"], "to {to}, lost after {steps:?}");
        }
        site.while_stopped(|cluster| cluster.restore_disk(0, &backup).unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_that_was_excluded_without_a_note_is_removed_too() {
    let site = Site::with(&[blue("whereabouts")]).await;
    site.expect(TAKEOVER, 1, "quorateExcluded");
    site.put(definition("blue", json!({"range": RANGE, "exclude": ["10.5.0.128/25"]})));
    by_hand(&site, "", "Step 4");
    assert_eq!(site.spec("blue"), blue("quorate")["spec"]);
}

/// Definitions with a range each.
fn many(count: usize, plugin: &str) -> Vec<Value> {
    let range = |at: usize| format!("10.{}.{}.0/24", 100 + at / 256, at % 256);
    let one = |at| definition(&format!("n{at}"), json!({"type": plugin, "range": range(at)}));
    (0..count).map(one).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_check_of_the_agents_opens_all_ranges() {
    let site = Site::with(&many(3, "quorate")).await;
    site.agent.pause().await;
    let import = start_until(&site, "import shop/n0 shop/n1 shop/n2 --yes", "containers: n");
    let closed = handovers(&site).await;
    assert_eq!(closed.handovers.len(), 3);
    site.agent.check().await.unwrap();
    let rest = import.wait_with_output().unwrap();
    assert!(rest.status.success(), "{rest:?}");
    assert_eq!(handovers(&site).await.handovers, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_ranges_are_refused_before_one_is_closed() {
    let site = Site::with(&many(5_000, "whereabouts")).await;
    let plan = site.expect("import --dry-run -o json", 0, "would make 5000 handovers");
    assert_eq!(plan["networks"].as_array().unwrap().len(), 5_000);
    site.save(&many(257, "whereabouts"));
    site.expect("import --yes", 1, "would make 257 handovers");
    assert_eq!(handovers(&site).await.handovers, []);

    site.save(&many(256, "whereabouts"));
    site.expect("import --yes", 0, "");
    site.put(definition(
        "dual",
        json!({"ipRanges": [{"range": "10.100.0.0/24"}, {"range": RANGE}]}),
    ));
    let before = handovers(&site).await.handovers.remove(0).revision;
    site.expect("takeover shop/dual --yes --patch", 1, "would make 257 handovers");
    assert_eq!(handovers(&site).await.handovers[0].revision, before);
}

/// A way back before its last export, in which whereabouts has an old entry for the address of pod `a`. `change` runs
/// between each reading and writing of that entry.
async fn before_a_contested_export(change: fn(&mut Api)) -> Site {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    assert_eq!(site.start("a"), Some(1));
    by_hand(&site, "--back", "Step 4");
    site.put(pool(&[(1, "stale")]));
    site.api.lock().faults.before_json_patch = Some(change);
    site
}

/// whereabouts assigns the address at an offset to a pod.
fn assign(api: &mut Api, offset: &str, pod: &str) {
    let entry = json!({"id": pod, "podref": format!("shop/{pod}")});
    api.patch(Kind::Pool, "shop/10.5.0.0-24", &json!({"spec": {"allocations": {offset: entry}}}))
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_gets_into_a_pool_that_changes_all_the_time() {
    let site = before_a_contested_export(|api| assign(api, "9", "x")).await;
    by_hand(&site, "--back", "Step 6");
    let entries = &site.spec("10.5.0.0-24")["allocations"];
    assert_eq!([&entries["1"]["podref"], &entries["9"]["podref"]], ["shop/a", "shop/x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_leaves_an_entry_that_whereabouts_has_just_given() {
    let site = before_a_contested_export(|api| {
        assign(api, "1", "new");
        api.delete(Kind::Pod, "shop/a");
    })
    .await;
    by_hand(&site, "--back", "Trying again");
    assert_eq!(site.spec("10.5.0.0-24")["allocations"]["1"]["podref"], "shop/new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_way_back_is_not_taken_for_a_takeover() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    by_hand(&site, "--back", "Step 4");
    site.expect("doctor | grep -e --back", 0, "");
    site.expect(&format!("{TAKEOVER} --dry-run"), 0, "a move to whereabouts is not finished");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_that_is_found_done_ends_the_warning_of_doctor() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    assert_eq!(site.start("a"), Some(1));
    let old =
        v1::Attachment { ifname: "net1".into(), ..requests::attachment("other", "blue", "old") };
    let request = requests::confirm(requests::foreign(old, None, "10.5.0.9/24"), Vec::new());
    site.cluster.client().confirm_imports(request, PATIENCE).await.unwrap();
    let warning = "doctor | grep last.found";
    site.expect(warning, 0, "");
    site.expect(TAKEOVER, 0, "");
    site.expect(warning, 1, "");
    assert_eq!((handovers(&site).await.handovers, site.start("b")), (vec![], Some(2)));
}
