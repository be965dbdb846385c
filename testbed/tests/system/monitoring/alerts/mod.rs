//! The alerts and the dashboard of `deploy/chart/files/`, against real replicas, a real agent and the plugin.
//!
//! Each alert has a fault (`alerts/faults.rs`). The test scrapes the replicas before and after it, and lets each scrape
//! stand for some minutes. `promtool` then evaluates the unchanged rules over that recording (`alerts/recording.rs`).
//! A real Prometheus evaluates the dashboard (`alerts/dashboard.rs`).

mod dashboard;
mod faults;
mod installation;
mod recording;
mod rules;

use anyhow::{Context, Result, ensure};

use installation::Installation;
use rules::items;

/// A test for each fault: the replicas that it needs, and all alerts that it causes. The first one is what it proves.
macro_rules! faults {
    ($($fault:ident($replicas:literal) => $alert:ident $(+ $other:ident)*;)*) => {
        $(#[tokio::test(flavor = "multi_thread")]
        async fn $fault() -> Result<()> {
            let mut quorate = Installation::start($replicas).await?;
            faults::$fault(&mut quorate).await?;
            quorate.stop().fires(&[stringify!($alert) $(, stringify!($other))*])
        })*

        const PROVED: &[&str] = &[$(stringify!($alert)),*];
    };
}

faults! {
    the_majority_is_lost(3) => QuorateNoLeader;
    all_replicas_are_down(3) => QuorateNoLeader;
    the_leader_of_five_is_lost(5) => QuorateReplicaMissing;
    a_recovery_is_not_finished(3) => QuorateRecovering;
    the_controller_finishes_a_recovery(3) => QuorateHealed;
    a_disk_is_short(3) => QuorateDiskNearlyFull;
    no_backup_follows_the_last(3) => QuorateBackupTooOld;
    certificates_of_replicas_end(3) => QuorateCertificateExpiresSoon;
    the_certificate_of_nodes_ends(3) => QuorateCertificateExpiresSoon;
    a_retired_node_cannot_renew(3) => QuorateRenewalFailing;
    a_node_calls_with_a_foreign_certificate(3) => QuorateHandshakesFailing;
    a_pool_is_nearly_full(3) => QuoratePoolNearlyFull;
    a_range_is_full(3) => QuoratePoolNearlyFull;
    a_pool_fills_steadily(3) => QuoratePoolFillingUp;
    nodes_take_all_subnets(3) => QuorateFewSubnetsLeft;
    a_subnet_is_full(3) => QuorateSubnetNearlyFull;
    a_pool_is_exhausted(3) => QuorateAllocationsFailing + QuoratePoolNearlyFull;
    the_agent_dies(3) => QuorateAgentSilent;
    kubernetes_deletes_the_node(3) => QuorateNodeDeleted;
    the_controller_dies(3) => QuorateControllerSilent;
    an_object_is_refused(3) => QuorateObjectsNotReady;
    a_release_waits(3) => QuorateReleasesStuck;
    a_spool_entry_is_damaged(3) => QuorateReleasesStuck;
    the_address_of_a_running_pod_is_released(3) => QuorateLedgerDiffers;
    the_address_of_a_running_pod_is_given_again(3) => QuorateDuplicateAddress + QuorateLedgerDiffers;
    another_plugin_gives_an_address_in_use(3) => QuorateDuplicateAddress;
    the_cluster_is_replaced(3) => QuorateIncarnationMismatch;
    the_agent_lacks_a_replica(3) => QuorateAgentsLackReplicas;
    the_node_is_renamed(3) => QuorateNodeRenamed + QuorateAgentSilent;
}

#[test]
fn unit_tests_of_the_rules_pass() -> Result<()> {
    rules::unit_tests()?.iter().try_for_each(|file| rules::run_test(file))
}

#[test]
fn every_alert_has_a_fault_a_unit_test_and_a_runbook() -> Result<()> {
    let mut cases = Vec::new();
    for file in rules::unit_tests()? {
        for test in items(&rules::read(file)?["tests"]) {
            cases.extend(items(&test["alert_rule_test"]).cloned());
        }
    }
    let file = rules::read(rules::FILE)?;
    for rule in items(&file["groups"]).flat_map(|group| items(&group["rules"])) {
        let name = rule["alert"].as_str().context("a rule is not an alert")?;
        ensure!(PROVED.contains(&name), "{name} has no fault: add one to `faults!`");

        let own = cases.iter().filter(|case| case["alertname"] == name);
        let firing: Vec<usize> = own.map(|case| items(&case["exp_alerts"]).count()).collect();
        ensure!(firing.contains(&0), "{name} has no unit test in which it is quiet");
        ensure!(firing.contains(&1), "{name} has no unit test in which it fires");

        let link = rule["annotations"]["runbook"].as_str().unwrap_or_default();
        let page = link.strip_suffix(&format!("#{}", name.to_lowercase()));
        let page = page.with_context(|| format!("{name} does not link to its section: {link}"))?;
        let text = std::fs::read_to_string(format!("../{page}")).context(page.to_owned())?;
        let section = text.split("\n## ").find(|section| section.lines().next() == Some(name));
        ensure!(section.is_some_and(|text| text.contains("\n1. ")), "{link} has no steps");
    }
    Ok(())
}
