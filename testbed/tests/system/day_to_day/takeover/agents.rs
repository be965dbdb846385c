//! Nothing opens while an agent is silent.

use std::io::{BufRead as _, BufReader};
use std::process::Child;

use quorate_proto::v1;
use quorate_testbed::binaries::Release;
use quorate_testbed::checker::Checker;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::CLUSTER;
use serde_json::json;

use super::{TAKEOVER, blue, by_hand, handovers, interrupt, start_until};
use crate::day_to_day::site::{RANGE, Site, checker, definition};

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_remembers_a_silent_node() {
    let mut site = Site::with(&[blue("whereabouts")]).await;
    checker(&site.cluster, "silent").await.pause().await;
    site.while_stopped(|_| ()).await;
    interrupt(&site, &format!("{TAKEOVER} --patch"), "silent");
    assert_eq!(site.start("a"), None);
    site.expect(&format!("{TAKEOVER} --patch --skip-node silent"), 0, "Step 6");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_step_waits_for_a_node_that_an_earlier_run_did_not_wait_for() {
    let site = Site::with(&[blue("whereabouts")]).await;
    let late = checker(&site.cluster, "late").await;
    late.pause().await;
    by_hand(&site, "--skip-node late", "Step 1");
    by_hand(&site, "--skip-node late", "Step 4");
    // As if a run had been killed just before its last step.
    let mut handover = handovers(&site).await.handovers.remove(0);
    assert!(handover.progress.contains(r#""stage":"switch""#), "{handover:?}");
    handover.progress = handover.progress.replace(r#""switch""#, r#""open""#);
    let request = v1::SetHandoverRequest { handover: Some(handover), ..Default::default() };
    site.cluster.client().set_handover(request, PATIENCE).await.unwrap();

    let takeover = start_until(&site, TAKEOVER, "check their containers: late");
    assert_eq!(site.start("a"), Some(128));
    late.check().await.unwrap();
    let rest = takeover.wait_with_output().unwrap();
    assert!(rest.status.success(), "{rest:?}");
    assert_eq!(site.start("b"), Some(1));
}

/// A takeover that waits for a silent node, while a replica of release 0.2.0 restarts with this build.
async fn waiting_at_version_2() -> (Site, Checker, Child) {
    let config = Config { replicas: 1, ..Config::default() };
    let cluster = Cluster::of_release(Release::V0_2, config).await.unwrap();
    let mut site = Site::on(cluster, &[blue("whereabouts")]).await;
    let silent = checker(&site.cluster, "silent").await;
    silent.pause().await;
    let takeover = start_until(&site, &format!("{TAKEOVER} --patch"), "containers: silent");
    site.while_stopped(|_| ()).await;
    (site, silent, takeover)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn an_upgrade_does_not_make_the_command_forget_a_silent_node() {
    let (site, silent, mut takeover) = waiting_at_version_2().await;
    site.expect("cluster upgrade --yes", 0, "");
    site.put(definition("copy", json!({"range": RANGE, "exclude": ["10.5.0.128/25"]})));
    let notes = BufReader::new(takeover.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut notes = notes.skip_while(|line| !line.contains("the wait starts again"));
    assert!(notes.any(|line| line.contains("silent")), "it has forgotten the node");
    // Now the cluster knows it, and an operator can retire it.
    silent.check().await.unwrap();
    site.expect(&format!("node retire {CLUSTER}/silent --yes --force"), 0, "");
    assert!(notes.any(|line| line.contains("Step 6")));
    assert!(takeover.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn at_version_2_the_command_remembers_a_silent_node() {
    let (site, _silent, mut takeover) = waiting_at_version_2().await;
    // The steps start again, and name the nodes again.
    site.put(definition("copy", json!({"range": RANGE, "exclude": ["10.5.0.128/25"]})));
    let notes = BufReader::new(takeover.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut notes = notes.skip_while(|line| !line.contains("the wait starts again"));
    let is_named = notes.any(|line| line.contains("silent"));
    takeover.kill().unwrap();
    takeover.wait().unwrap();
    assert!(is_named, "it has forgotten the node");
    site.expect(&format!("{TAKEOVER} --patch"), 0, "Run `quoratectl cluster upgrade`");

    // The cluster cannot mark a range as given back.
    site.expect(
        &format!("{TAKEOVER} --back --patch --whereabouts-namespace shop"),
        0,
        "Quorate still assigns",
    );
    let stored = handovers(&site).await;
    assert_eq!((stored.handovers, stored.returned), (vec![], vec![]));
}
