//! Nothing opens while an agent is silent.

use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;

use super::{TAKEOVER, blue, by_hand, handovers, interrupt, start_until};
use crate::day_to_day::site::{Site, checker};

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
