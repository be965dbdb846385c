//! Import, takeover and export, one step at a time. [`crate::takeover`] rehearses them under load.

mod agents;
mod faults;
mod real;
mod releases;
mod returned;

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::api::Kind;
use serde_json::{Value, json};

use crate::day_to_day::site::{RANGE, Site, definition, pod, pool};

const TAKEOVER: &str = "takeover shop/blue --yes --wait 0s";

fn blue(ipam_type: &str) -> Value {
    definition("blue", json!({"type": ipam_type, "range": RANGE}))
}

async fn handovers(site: &Site) -> v1::ListHandoversResponse {
    site.cluster.client().list_handovers(Default::default(), PATIENCE).await.unwrap()
}

/// Goes on to the next change of definitions, and runs the printed commands.
#[track_caller]
fn by_hand(site: &Site, flags: &str, step: &str) {
    site.expect(&format!("{TAKEOVER} {flags} | sh -e"), 0, step);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_finds_every_owner_and_can_be_repeated() {
    let mut ending = pod("ending", "10.5.0.3");
    ending["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    let mut job = pod("job", "10.5.0.5");
    job["status"]["phase"] = "Succeeded".into();
    let entries = pool(&[(1, "web"), (2, "starting"), (4, "gone"), (5, "job"), (6, "web")]);
    let (web, twin) = (pod("web", "10.5.0.1"), pod("twin", "10.5.0.1"));
    let site =
        Site::with(&[blue("whereabouts"), entries, web, twin, pod("starting", ""), ending, job])
            .await;
    site.expect("import", 2, "add --yes");
    site.write_objects();
    let plan = site.expect("import --dry-run -f objects.json -o json", 0, "");
    let left: Value =
        plan["leftOut"].as_array().unwrap().iter().map(|one| one["reason"].clone()).collect();
    assert_eq!(
        left,
        json!(["the pod is gone", "the pod does not run", "the pod has other addresses"])
    );
    assert_eq!(
        (&plan["imported"], &plan["conflicts"][0]["address"]),
        (&json!(2), &json!("10.5.0.1"))
    );
    assert_eq!(site.expect("import --yes -o json", 0, "Quorate assigns none")["imported"], 2);
    let totals = |summary: &Value| {
        (summary["found"].clone(), summary["conflicts"].as_array().unwrap().len())
    };
    assert_eq!(
        [&plan, &site.expect("import --dry-run -o json", 0, "")].map(totals),
        [(json!(4), 2), (json!(4), 2)]
    );
    assert_eq!(site.start("early"), None);
    site.expect("doctor | grep default:10.5.0.0/24:.unchanged", 0, "");
    site.put(blue("quorate"));
    assert_eq!(site.expect("import shop/blue --yes -o json", 0, "")["imported"], 0);
    assert_eq!(site.start("new"), Some(4));
    let mut successor = pod("ending", "10.5.0.3");
    successor["metadata"]["uid"] = "another".into();
    site.put(successor);
    assert_eq!(site.expect("import shop/blue --yes -o json", 0, "")["reused"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn whereabouts_can_be_removed_when_its_last_definition_and_pod_are_gone() {
    const REMAINING: &str = "takeover --remaining -o json";
    let site = Site::with(&[
        blue("whereabouts"),
        pool(&[(1, "web"), (9, "gone")]),
        pod("web", "10.5.0.1"),
    ])
    .await;
    let left = site.expect(REMAINING, 1, "still be needed");
    assert_eq!(
        (&left["definitions"], &left["pods"]),
        (&json!(["shop/blue"]), &json!(["shop/web"]))
    );
    site.expect(&format!("{TAKEOVER} --patch"), 0, "takeover --remaining");
    // It was deleted by force, and its entry has stayed.
    site.remove("web");
    let left = site.expect(REMAINING, 1, "still be needed");
    assert_eq!((&left["definitions"], &left["pods"]), (&json!([]), &json!(["shop/web"])));
    site.expect("address release 10.5.0.1 --force --yes", 0, "");
    site.start("web").unwrap();
    assert_eq!(site.expect(REMAINING, 0, "")["canBeRemoved"], true);
    let mut on_the_nodes = blue("quorate");
    on_the_nodes["spec"]["config"] = "".into();
    site.put(on_the_nodes);
    assert_eq!(site.expect(REMAINING, 1, "")["unknownDefinitions"], json!(["shop/blue"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_has_the_pods_of_a_definition_that_was_deleted() {
    let mut orphan = pod("orphan", "10.5.0.7");
    let status = json!([{"name": "shop/deleted", "interface": "net1", "ips": ["10.5.0.7"]}]);
    orphan["metadata"]["annotations"]["k8s.v1.cni.cncf.io/network-status"] =
        status.to_string().into();
    let site = Site::with(&[blue("whereabouts"), pool(&[]), orphan]).await;
    assert_eq!(site.expect("import shop/blue --yes -o json", 0, "")["imported"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_range_moves_there_and_back_by_the_printed_commands() {
    let site = Site::with(&[
        blue("whereabouts"),
        pool(&[(1, "web"), (128, "gone")]),
        pod("web", "10.5.0.1"),
    ])
    .await;
    by_hand(&site, "", "Step 1");
    assert_eq!(site.ipam("blue")["exclude"], json!(["10.5.0.128/25"]));
    assert_eq!(site.start("early"), None);
    by_hand(&site, "", "Step 4");
    assert_eq!(site.spec("blue"), blue("quorate")["spec"]);
    assert_eq!(site.start("a"), Some(129), "a pod named gone would get 128 from whereabouts");
    site.put(pod("late", "10.5.0.2"));
    site.expect(TAKEOVER, 0, "Step 6");
    assert_eq!(site.start("b"), Some(3));
    assert_eq!(site.expect(&format!("{TAKEOVER} -o json"), 0, "")["done"], true);

    site.put(pool(&[(1, "web"), (3, "stale"), (128, "gone")]));
    let owners = |spec: &Value| -> Value {
        let entries = spec["allocations"].as_object().unwrap();
        entries
            .iter()
            .map(|(offset, entry)| (offset, &entry["podref"].as_str().unwrap()[5..]))
            .collect()
    };
    let exported = &site.expect("export-whereabouts", 0, "")["items"][0];
    assert_eq!(
        owners(&exported["spec"]),
        json!({"1": "web", "2": "late", "3": "b", "128": "gone", "129": "a"})
    );
    let stored = site.api.lock().get(Kind::Pool, "shop/10.5.0.0-24")["metadata"].clone();
    assert_eq!(exported["metadata"]["resourceVersion"], stored["resourceVersion"]);
    by_hand(&site, "--back", "Step 4");
    assert_eq!(
        owners(&site.spec("10.5.0.0-24")),
        json!({"1": "web", "2": "late", "3": "b", "128": "gone"})
    );
    assert_eq!(site.ipam("blue")["exclude"], json!(["10.5.0.128/25"]));
    assert_eq!(site.start("slow"), Some(130));
    by_hand(&site, "--back", "Step 6");
    assert_eq!(site.start("too-slow"), None);
    site.expect(&format!("{TAKEOVER} --back"), 0, "Step 6");
    assert_eq!(owners(&site.spec("10.5.0.0-24"))["130"], "slow");
    assert_eq!(site.spec("10.5.0.129")["podref"], "shop/a");
    assert_eq!(site.spec("blue"), blue("whereabouts")["spec"]);
    site.expect("export-whereabouts shop/blue", 0, "nothing to apply");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_that_share_a_range_move_and_get_their_own_exclusions_back() {
    let all = [
        definition("blue", json!({"range": RANGE, "Exclude": ["10.5.0.9/32"]})),
        definition("low", json!({"range": RANGE, "exclude": ["10.5.0.128/25"]})),
        definition("dual", json!({"ipRanges": [{"range": "10.5.0.0/25"}, {"range": "fd00::/64"}]})),
        definition("six", json!({"range": "fd00::/64"})),
        definition("apart", json!({"range": RANGE, "network_name": "red"})),
    ];
    let site = Site::with(&all).await;
    let plan = site.expect("takeover shop/blue --dry-run -o json", 0, "");
    assert_eq!(plan["networks"], json!(["shop/blue", "shop/dual", "shop/low", "shop/six"]));
    assert_eq!(plan["ranges"][0]["part"], json!(["10.5.0.64/26", "10.5.0.192/26"]));
    by_hand(&site, "--part 10.5.0.128/25", "Step 1");
    assert_eq!(site.ipam("dual")["ipRanges"][1]["exclude"], json!(["fd00::8000:0/97"]));
    assert_eq!(site.ipam("blue")["Exclude"], json!(["10.5.0.9/32", "10.5.0.128/25"]));
    site.expect(&format!("{TAKEOVER} --part 10.5.0.0/25"), 1, "another part");
    by_hand(&site, "", "Step 4");
    assert_eq!(site.start("a"), Some(128));
    site.expect(&format!("{TAKEOVER} --back --patch"), 1, "--whereabouts-namespace");
    site.expect(&format!("{TAKEOVER} --back --patch --whereabouts-namespace shop"), 0, "Step 6");
    assert_eq!(site.spec("10.5.0.0-24")["allocations"]["128"]["podref"], "shop/a");
    for before in all {
        assert_eq!(site.spec(before["metadata"]["name"].as_str().unwrap()), before["spec"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_definition_that_is_added_or_changed_back_repeats_the_steps() {
    let site = Site::with(&[blue("whereabouts")]).await;
    by_hand(&site, "", "Step 1");
    by_hand(&site, "", "Step 4");
    interrupt(&site, "takeover shop/blue --yes --wait 1h", "Step 5");
    site.put(definition("copy", json!({"range": RANGE, "exclude": ["10.5.0.128/25"]})));
    site.expect(TAKEOVER, 1, "the wait starts again");
    assert_eq!(site.start("a"), Some(128));
    site.put(blue("whereabouts"));
    site.expect(TAKEOVER, 1, "Quorate's part through shop/blue");
    assert_eq!(site.start("b"), None);
    site.expect(&format!("{TAKEOVER} --patch"), 0, "Step 6");
    assert_eq!(site.ipam("copy"), json!({"type": "quorate", "range": RANGE}));
}

/// Starts a command, and returns when it has printed a text.
fn start_until(site: &Site, line: &str, text: &str) -> Child {
    let mut child =
        site.command(line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.as_mut().unwrap()).lines();
    assert!(notes.any(|line| line.unwrap().contains(text)), "it ended without {text:?}");
    child
}

/// Kills a command when it has printed a text.
fn interrupt(site: &Site, line: &str, text: &str) {
    let mut child = start_until(site, line, text);
    child.kill().unwrap();
    child.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_opens_until_the_agents_have_checked() {
    let site = Site::with(&[blue("whereabouts")]).await;
    site.agent.pause().await;
    interrupt(&site, &format!("{TAKEOVER} --patch"), "check their containers: n");
    assert_eq!(site.start("a"), None);
    site.expect(&format!("{TAKEOVER} --skip-node n"), 1, "Step 4");
    site.expect(&format!("takeover --abandon {RANGE} --yes"), 0, "");
    assert_eq!(site.start("b"), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_move_is_refused_before_any_change() {
    let site = Site::with(&[definition("twin", json!({"range": RANGE}))]).await;
    site.expect(TAKEOVER, 1, "no definition shop/blue");
    site.write_objects();
    site.expect("import --yes -f objects.json", 1, "no pod was read");
    for (ipam, flags, why) in [
        (json!({"range": RANGE, "node_slice_size": "/28"}), "", "node_slice_size"),
        (json!({"range": RANGE, "enable_overlapping_ranges": false}), "", "shares the IPPool"),
        (json!({"range": RANGE, "range_start": "10.9.0.1"}), "", "lenient"),
        (json!({"range": "10.5.0.7-10.5.0.7/24"}), "", "no free address"),
        (json!({"range": RANGE, "ipRanges": [{"range": "x"}]}), "", "cannot move"),
        (json!({}), "", "no range"),
        (json!({"range": RANGE}), "--part 10.6.0.0/25", "not inside"),
        (json!({"range": RANGE}), "--cluster typo", "Known names"),
    ] {
        site.put(definition("blue", ipam));
        site.expect(&format!("{TAKEOVER} --patch {flags}"), 1, why);
    }
    site.expect(&format!("takeover --abandon {RANGE} --yes"), 1, "no handover");
    site.start("of-blue").unwrap();
    site.put(definition("blue", json!({"type": "quorate", "pools": [RANGE]})));
    site.put(definition("twin", json!({"type": "quorate", "range": RANGE})));
    site.expect(
        "takeover shop/twin --back --yes --whereabouts-namespace shop",
        1,
        "another cluster or network",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_the_type_alone_is_not_a_move() {
    let odd = pod("old", "10.5.0.1").to_string().replace("net1", &"x".repeat(400));
    let site = Site::with(&[blue("quorate"), odd.parse().unwrap()]).await;
    site.expect(TAKEOVER, 1, "quoratectl import shop/blue");
    site.write_objects();
    site.expect("import shop/blue --yes -f objects.json", 1, "no IPPool");
    site.agent.pause().await;
    interrupt(&site, "import shop/blue --yes", "check their containers: n");
    assert_eq!(site.start("early"), None);
    site.put(definition("blue", json!({"type": "quorate", "range": "10.5.0.0/23"})));
    site.expect(TAKEOVER, 1, "--abandon 10.5.0.0/24");
    site.put(blue("quorate"));
    site.expect("import shop/blue --yes --skip-node n", 0, "");
    assert_eq!(site.start("new"), Some(2));
    site.put(blue("whereabouts"));
    site.expect(&format!("{TAKEOVER} --back"), 1, "quoratectl export-whereabouts shop/blue");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_leaves_no_user_of_the_range_out() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    let back = &format!("{TAKEOVER} --back --patch");
    site.start("starting").unwrap();
    site.put(pod("starting", ""));
    site.expect(&format!("{back} --whereabouts-namespace typo"), 1, "other namespaces");
    for (mut ipam, why) in [
        (json!({"subnet": RANGE}), "Write `range`"),
        (json!({"pools": [RANGE]}), "Write `range`"),
        (json!({"range": RANGE, "space": "default"}), "Write `network_name`"),
        (json!({"range": RANGE, "gateway": "10.5.0.9"}), "Add 10.5.0.9/32"),
    ] {
        ipam["type"] = "quorate".into();
        site.put(definition("other", ipam));
        site.expect(back, 1, why);
    }
    let plugin = json!({"ipam": {"type": "whereabouts", "range": RANGE}});
    let mut twice = definition("other", json!({}));
    twice["spec"]["config"] = json!({"plugins": [plugin, plugin]}).to_string().into();
    site.put(twice);
    site.expect(back, 1, "several ipam sections");
    site.put(definition("other", json!({"range": RANGE})));
    site.expect(back, 0, "Step 6");
    assert_eq!(site.spec("10.5.0.0-24")["allocations"]["1"]["podref"], "shop/starting");
    assert_eq!(site.spec("10.5.0.1")["podref"], "shop/starting");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_moves_during_a_recovery() {
    let cluster = Cluster::start(Config { replicas: 1, initialize: false, ..Config::default() });
    let cluster = cluster.await.unwrap();
    cluster.ctl(&["cluster", "init"]).unwrap();
    let site = Site::on(cluster, &[blue("whereabouts")]).await;
    for line in ["takeover shop/blue --dry-run", "import --dry-run", "export-whereabouts"] {
        site.expect(line, 1, "is recovering");
    }
}
