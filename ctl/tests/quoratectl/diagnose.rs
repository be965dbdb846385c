//! `doctor`, `explain`, `leaks` and `address release` against a replica with fixed answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_ctl_core::doctor::problems::CHECKS;
use quorate_ctl_core::time::now_ms;
use quorate_proto::v1;
use quorate_scripted::{Answer, Call, Server, answer};
use serde_json::{Value, json};
use tonic::Status;

use crate::fake::{Ended, quoratectl_at, snapshot};
use crate::{allocation, attachment, members, pod, pools, status};

const HOUR_MS: u64 = 3_600_000;

fn in_days(days: u64) -> u64 {
    now_ms() / 1_000 + days * 86_400 + 3_600
}

fn agents() -> Vec<v1::AgentInfo> {
    let finding = |name, reason: &str, address: &str| v1::Finding {
        attachment: allocation(name, name).attachment,
        pod: Some(pod(name)),
        addresses: vec![address.into()],
        release: reason == "gone",
        reason: reason.into(),
        ..v1::Finding::default()
    };
    let findings = v1::Findings {
        runtime_missing: false,
        attachments: vec![
            finding("db-0", "blind", "10.20.0.11"),
            finding("web\u{1b}[2J", "gone", "10.20.0.13"),
        ],
        revision: Some(v1::Revision { index: 60, position: 0 }),
        ..Default::default()
    };
    let sick = v1::AgentStatus {
        version: "0.3.0".into(),
        plugin_version: "0.3.0".into(),
        spool: Some(v1::SpoolStatus { entries: 2, oldest_age_s: 900, set_aside: 0 }),
        kept: ["known", "blind", "guarded"]
            .map(|reason| v1::KeptAttachments { reason: reason.into(), count: 1 })
            .into(),
        ledger_differences: 1,
        incarnation_mismatch: true,
        replicas_known: 1,
        replicas_expected: 3,
        earlier_name_attachments: 4,
        certificate_expires_s: 1,
        findings: Some(findings),
        ..Default::default()
    };
    let silent = (0..8).map(|i| v1::AgentInfo {
        node: attachment(&format!("silent-{i}"), "").node,
        status: None,
        age_ms: HOUR_MS,
        has_addresses: i > 0,
        ..Default::default()
    });
    let node = allocation("", "").attachment.unwrap().node;
    silent
        .chain([v1::AgentInfo {
            node,
            status: Some(sick),
            age_ms: 20_000,
            has_addresses: true,
            ..Default::default()
        }])
        .collect()
}

fn duplicate() -> v1::Duplicate {
    let user = |name, node| v1::AddressUser {
        only_in_backup: false,
        space: "blue".into(),
        address: "10.20.0.14".into(),
        attachment: Some(attachment(node, "cafe")),
        pod: Some(pod(name)),
        imported: false,
    };
    v1::Duplicate { users: vec![user("db-2", "worker-17"), user("web\u{1b}[2J", "silent-1")] }
}

fn refusal() -> v1::Event {
    v1::Event {
        kind: v1::EventKind::Refused.into(),
        attachment: Some(attachment("worker-3", "cafe")),
        pod: Some(pod("db-1")),
        pools: vec!["prod".into()],
        wall_ms: 1_772_323_200_123,
        refused: Some(v1::RefusedAdd {
            reason: "POOL_EXHAUSTED".into(),
            slots: vec![v1::Slot::default()],
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn explanation() -> v1::ExplainResponse {
    let usage = |allocated: u64, free: &str| {
        Some(v1::PoolUsage {
            capacity: "254".into(),
            allocated,
            reserved: "4".into(),
            free: free.into(),
            ..Default::default()
        })
    };
    let pool = |name: &str| v1::PoolTrial {
        space: "default".into(),
        pool: name.into(),
        ..Default::default()
    };
    let holds = |name: &str, addresses| vec![v1::Holder { name: name.into(), addresses }];
    v1::ExplainResponse {
        reason: "POOL_EXHAUSTED".into(),
        message: "no free address in default:prod,default:old".into(),
        advice: "node east/worker-9 has 200 of them: if it is dead, `quoratectl node retire east/worker-9` releases them".into(),
        pools: vec![
            v1::PoolTrial { usage: usage(250, "0"), counted: 250, nodes: holds("east/worker-9", 200), namespaces: holds("batch", 240), ..pool("prod") },
            v1::PoolTrial { usage: usage(0, "250"), disabled: true, ..pool("old") },
        ],
        ..Default::default()
    }
}

/// A cluster with nearly every problem.
fn sick(call: Call) -> Result<Answer, Status> {
    match call {
        Call::GetStatus(_) => answer(v1::GetStatusResponse {
            recovering: true,
            disk: Some(v1::DiskStatus { free_bytes: 100 << 20, min_free_bytes: 64 << 20 }),
            certificate_expires_s: in_days(9),
            authority_expires_s: in_days(20),
            wall_ms: now_ms() + 7 * HOUR_MS / 2,
            ..status("leader", "q1")
        }),
        Call::ListMembers(_) => answer(members()),
        Call::ListAgents(request) => answer(v1::ListAgentsResponse {
            agents: agents(),
            duplicates: Vec::from_iter(request.duplicates.then(duplicate)),
            duplicate_count: if request.duplicates { 3 } else { 0 },
            ..Default::default()
        }),
        Call::ListPools(_) => {
            // whereabouts was last seen in the first two pools.
            let mut pools = pools();
            pools[0].foreign_wall_ms = now_ms() - 47 * HOUR_MS / 2;
            pools[1].foreign_wall_ms = now_ms() - 49 * HOUR_MS / 2;
            answer(v1::ListPoolsResponse { pools, ..Default::default() })
        }
        Call::GetPoolTrend(request) => {
            let hour = |i| v1::PoolHour {
                wall_ms: now_ms() - (48 - i) * HOUR_MS - HOUR_MS / 2,
                allocated: i,
                capacity: 58,
                ..Default::default()
            };
            answer(v1::GetPoolTrendResponse {
                hours: (0..=48).filter(|_| request.name == "prod").map(hour).collect(),
                ..Default::default()
            })
        }
        Call::ListEvents(_) => answer(v1::ListEventsResponse {
            events: vec![refusal(); 3],
            cluster_version: 4,
            ..Default::default()
        }),
        Call::ListNodes(_) | Call::ListReservations(_) | Call::ListHandovers(_) => {
            quorate_scripted::header(v1::Header::default())
        }
        Call::ListAddresses(_) => {
            answer(v1::ListAddressesResponse { filtered: true, ..Default::default() })
        }
        Call::Explain(_) => answer(explanation()),
        Call::GetAddress(request) => {
            let name = if request.address == "10.20.0.11" { "db-0" } else { "running" };
            answer(v1::GetAddressResponse {
                allocation: Some(allocation(name, name)),
                ..Default::default()
            })
        }
        Call::ReleaseAddress(request) => {
            answer(v1::ReleaseAddressResponse { header: None, released: vec![request.address] })
        }
        _ => Err(Status::unimplemented("")),
    }
}

/// Runs a command. Also returns the releases that it has sent.
async fn run(
    script: impl Fn(Call) -> Result<Answer, Status> + Send + Sync + 'static,
    line: &str,
) -> (Ended, Vec<Call>) {
    let server = Server::start(move |call| std::future::ready(script(call)));
    let ended = quoratectl_at(&format!("q1={}", server.address()), line).await;
    let releases =
        server.calls().into_iter().filter(|call| matches!(call, Call::ReleaseAddress(_)));
    (ended, releases.collect())
}

#[tokio::test]
async fn a_sick_cluster_is_described() {
    for (name, line, code) in [
        ("doctor", "doctor", 1),
        ("explain", "explain shop/db-1", 0),
        ("leaks", "leaks", 0),
        ("address-release", "address release 10.20.0.11 --owner shop/db-0", 0),
    ] {
        let (table, _) = run(sick, line).await;
        assert_eq!(table.code, code, "{table:?}");
        assert!(table.stdout.lines().all(|line| line.chars().count() <= 80), "{}", table.stdout);
        snapshot(&format!("{name}.table"), &(table.stdout + &table.stderr));
        snapshot(&format!("{name}.json"), &run(sick, &format!("{line} -o json")).await.0.stdout);
    }
}

#[tokio::test]
async fn a_release_needs_the_holders_name_and_no_sign_of_life() {
    for (arguments, code, text) in [
        ("10.20.0.11", 2, "--owner"),
        ("10.20.0.11 --force", 2, "--owner"),
        ("10.20.0.11 --owner db --force", 1, "held by shop/db-0"),
        ("10.20.0.12 --owner shop/running", 1, "add --force"),
        ("10.20.0.12 --owner shop/running --force", 0, "keeps it (known"),
    ] {
        let (ended, sent) = run(sick, &format!("address release {arguments}")).await;
        ended.assert_exit(code, &[text]);
        assert_eq!(sent.len(), usize::from(code == 0), "{arguments}");
    }
}

/// Releases the address of db-0 under a leader that has just been elected, and has no report at first. From the third
/// question on, it has that of `agents`.
async fn release_after_election(
    has_agent: bool,
    later: fn(Call) -> Result<Answer, Status>,
    arguments: &str,
) -> Ended {
    let questions = Arc::new(AtomicUsize::new(0));
    let script = move |call| match call {
        Call::GetStatus(_) => answer(status("leader", "q1")),
        Call::ListAgents(_) if questions.fetch_add(1, Ordering::Relaxed) < 2 => {
            let agent = v1::AgentInfo {
                node: allocation("", "").attachment.unwrap().node,
                handovers_checked: has_agent.then(v1::Revision::default),
                ..Default::default()
            };
            answer(v1::ListAgentsResponse { agents: vec![agent], ..Default::default() })
        }
        _ if questions.load(Ordering::Relaxed) > 2 => later(call),
        _ => sick(call),
    };
    let (ended, sent) = run(script, &format!("address release {arguments}")).await;
    assert_eq!(sent.len(), usize::from(ended.code == 0), "{ended:?}");
    ended
}

#[tokio::test]
async fn a_release_waits_for_an_agent_that_a_new_leader_has_not_heard() {
    let (gone, running) = ("10.20.0.11 --owner shop/db-0", "10.20.0.12 --owner shop/running");
    let forced = &format!("{running} --force");
    for (has_agent, arguments, waits, code) in [
        (true, running, true, 1),
        (true, gone, true, 0),
        (false, running, false, 0),
        (true, forced, false, 0),
        (true, "10.20.0.12", false, 2),
    ] {
        let ended = release_after_election(has_agent, sick, arguments).await;
        let did = (ended.stderr.contains("Waiting up to 150 s"), ended.code);
        assert_eq!(did, (waits, code), "{has_agent} {arguments}: {ended:?}");
    }
    let stays_silent = |call| match call {
        Call::ListAgents(_) => {
            let node = allocation("", "").attachment.unwrap().node;
            let agents = vec![v1::AgentInfo { node, age_ms: 90_000, ..Default::default() }];
            answer(v1::ListAgentsResponse { agents, ..Default::default() })
        }
        _ => sick(call),
    };
    release_after_election(true, stays_silent, running).await.assert_exit(0, &["is silent"]);
    let is_released = |call| match call {
        Call::GetAddress(_) => answer(v1::GetAddressResponse::default()),
        _ => sick(call),
    };
    release_after_election(true, is_released, gone).await.assert_exit(1, &["lost 10.20.0.11"]);
    let is_reported_again = |call| match call {
        Call::GetAddress(_) => {
            let revision = Some(v1::Revision { index: u64::MAX, position: 0 });
            let allocation = Some(v1::Allocation { revision, ..allocation("running", "running") });
            answer(v1::GetAddressResponse { allocation, ..Default::default() })
        }
        _ => sick(call),
    };
    let ended = release_after_election(true, is_reported_again, running).await;
    ended.assert_exit(1, &["updated during the wait", "may be running"]);
}

/// Status and summary of a check of `doctor`, in a cluster with one healthy node and one with this status.
async fn check_with(check: &str, agent: Option<v1::AgentStatus>) -> String {
    let script = move |call| match call {
        Call::GetStatus(_) => answer(status("leader", "q1")),
        Call::ListAgents(_) => {
            let info = |name, status| v1::AgentInfo {
                node: attachment(name, "").node,
                status,
                has_addresses: true,
                ..Default::default()
            };
            let agents =
                vec![info("worker-16", Some(Default::default())), info("worker-17", agent.clone())];
            answer(v1::ListAgentsResponse { agents, ..Default::default() })
        }
        _ => sick(call),
    };
    let (ended, _) = run(script, "doctor").await;
    let row = ended.stdout.lines().find_map(|line| line.strip_prefix(check));
    row.unwrap_or_default().trim().to_owned()
}

#[tokio::test]
async fn an_agent_that_has_not_compared_its_ledger_rules_nothing_out() {
    for (check, ledger_unchecked, status, summary) in [
        ("ledgers", Some(false), "ok", "cluster agree"),
        ("ledgers", Some(true), "unknown", "1, such as east/worker-17"),
        ("duplicates", Some(true), "unknown", "not checked"),
        // The leader is new, and has no status yet.
        ("ledgers", None, "unknown", "1, such as east/worker-17"),
        ("duplicates", None, "unknown", "not checked"),
    ] {
        let agent = ledger_unchecked
            .map(|ledger_unchecked| v1::AgentStatus { ledger_unchecked, ..Default::default() });
        let row = check_with(check, agent).await;
        assert!(row.starts_with(status) && row.ends_with(summary), "{row}");
    }
}

#[tokio::test]
async fn a_check_that_fails_does_not_pass_for_health() {
    let script = |call| match call {
        Call::GetStatus(_) => answer(status("leader", "q1")),
        _ => Err(Status::invalid_argument("broken")),
    };
    let (ended, _) = run(script, "doctor --timeout 2s").await;
    assert!(ended.code == 1 && ended.stdout.contains("pools were not listed"), "{ended:?}");
}

/// The checks of `doctor` in JSON, by their names.
async fn checks(script: impl Fn(Call) -> Result<Answer, Status> + Send + Sync + 'static) -> Value {
    let report: Value =
        serde_json::from_str(&run(script, "doctor -o json").await.0.stdout).unwrap();
    let by_name = |check: &Value| (check["check"].as_str().unwrap().to_owned(), check.clone());
    Value::Object(report["checks"].as_array().unwrap().iter().map(by_name).collect())
}

#[tokio::test]
async fn the_summary_of_a_check_is_that_of_its_most_urgent_finding() {
    let checks = checks(sick).await;
    for description in CHECKS.iter().filter(|it| checks[it.name]["findings"][0].is_object()) {
        let check = &checks[description.name];
        let problem =
            |text: &Value| description.problems.iter().find(|it| text == it.text).unwrap();
        let findings =
            check["findings"].as_array().unwrap().iter().map(|it| problem(&it["problem"]));
        let urgent = findings.min_by_key(|it| std::cmp::Reverse(it.severity)).unwrap();
        assert_eq!(
            (&check["status"], &check["summary"]),
            (&json!(urgent.severity), &json!(urgent.summary))
        );
    }
    assert_eq!(checks["replicas"]["summary"], "a recovery is not finished");
}

#[tokio::test]
async fn empty_replicas_get_one_finding_with_the_command_that_helps() {
    let empty = |call| match call {
        Call::GetStatus(_) => answer(v1::GetStatusResponse {
            role: "unborn".into(),
            name: "q1".into(),
            ..Default::default()
        }),
        _ => Err(Status::unimplemented("")),
    };
    let findings = &checks(empty).await["replicas"]["findings"];
    assert_eq!(findings.as_array().unwrap().len(), 1, "{findings}");
    assert_eq!(findings[0]["command"], "quoratectl recover");
    assert!(
        run(empty, "doctor")
            .await
            .0
            .stdout
            .contains("  - q1: has no data\n  run: quoratectl recover\n")
    );
}

#[tokio::test]
async fn refusals_of_a_recovery_are_no_warning_once_it_has_ended() {
    for (recovering, expected) in [(true, "warning"), (false, "note")] {
        let script = move |call| match call {
            Call::GetStatus(_) => {
                answer(v1::GetStatusResponse { recovering, ..status("leader", "q1") })
            }
            Call::ListEvents(_) => {
                let refused =
                    Some(v1::RefusedAdd { reason: "RECOVERING".into(), ..Default::default() });
                let events = vec![v1::Event { refused, ..refusal() }];
                answer(v1::ListEventsResponse { events, cluster_version: 4, ..Default::default() })
            }
            _ => sick(call),
        };
        assert_eq!(checks(script).await["refusals"]["status"], expected);
    }
}
