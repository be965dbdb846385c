//! `apply`, and the verbs that change pools.

use quorate_client::Reason;
use quorate_proto::v1;
use quorate_scripted::{Call, Server, answer};
use tonic::{Code, Status};

use crate::fake::{Ended, Replica, quoratectl, snapshot};
use crate::{addresses, against, pools, replica, temporary_file};

/// The pools with reservations and larger counts. The first one is disabled.
fn counted() -> Vec<v1::PoolStatus> {
    let mut pools = pools();
    let counts = [(65_268_u128, 17, 3), (1 << 80, 0, 0), (2, 0, 0)];
    for (pool, (capacity, reserved, outside)) in pools.iter_mut().zip(counts) {
        let (allocated, resting) = (pool.allocated, pool.cooling);
        let free = capacity - reserved - u128::from(allocated + resting);
        let [capacity, reserved, free] = [capacity, reserved, free].map(|count| count.to_string());
        pool.usage = Some(v1::PoolUsage { capacity, allocated, resting, reserved, free, outside });
        (pool.changed_wall_ms, pool.changed_by) = (1_772_323_200_123, "admin/maria".into());
    }
    pools[0].spec.as_mut().unwrap().disabled = Some(true);
    pools
}

/// A diff in which the first declared pool replaces `prod`.
fn diff(request: v1::ApplyPoolsRequest) -> v1::ApplyPoolsResponse {
    assert!(request.dry_run || request.if_diff == "00c0ffee", "{request:?}");
    let stored = |index: usize| pools().remove(index).spec;
    let mut declared = request.pools.into_iter();
    let changes =
        [(stored(0), declared.next(), 3), (None, declared.next(), 0), (stored(2), None, 0)];
    let reservations = request
        .reservations
        .into_iter()
        .map(|one| v1::ReservationChange { before: None, after: Some(one) });
    v1::ApplyPoolsResponse {
        diff: "00c0ffee".into(),
        pools: changes
            .map(|(before, after, left_outside)| v1::PoolChange { before, after, left_outside })
            .into(),
        reservations: reservations.collect(),
        kept: vec![v1::KeptObject {
            object: "pool blue:storage".into(),
            reason: "it has addresses in use".into(),
        }],
        created: 2,
        changed: 1,
        deleted: 1,
        ..Default::default()
    }
}

pub(crate) async fn run(command: &str, file: &[u8]) -> Ended {
    let server = Server::start(|call| async move {
        let pool = Some(counted().remove(0));
        match call {
            Call::ListPools(_) => {
                answer(v1::ListPoolsResponse { pools: counted(), ..Default::default() })
            }
            Call::GetPool(_) => answer(v1::GetPoolResponse { header: None, pool }),
            Call::ListAddresses(_) => {
                answer(v1::ListAddressesResponse { addresses: addresses(), ..Default::default() })
            }
            Call::ApplyPools(request) => answer(diff(*request)),
            _ => Err(Status::unimplemented("not expected")),
        }
    });
    let saved = temporary_file(file);
    let path = saved.path().to_str().unwrap();
    let line = format!("--insecure --endpoints q1={} {command}", server.address());
    let words: Vec<&str> =
        line.split(' ').map(|word| if word == "FILE" { path } else { word }).collect();
    let ended = quoratectl(&words).await;
    Ended { stderr: ended.stderr.replace(path, "FILE"), ..ended }
}

const FILE: &str = r#"version: 1
pools:
  - {space: default, name: prod, cidr: 10.20.0.0/15, first: 10.20.0.10, order: Sequential, coolDown: 2m}
---
version: 1
space: lab
name: 007
cidr: FD00::/127
wholePrefix: yes
---
version: 1
reservations:
  - {space: default, first: 10.20.0.32, last: 10.20.0.39, note: "Büro\e[2J"}
---
"#;

#[tokio::test]
async fn numbers_diffs_and_pods_to_restart_are_shown() {
    let mut text = String::new();
    for command in [
        "pool list",
        "pool list -o csv",
        "pool show prod",
        "pool show prod -o yaml",
        "pool drain prod",
        "pool drain prod -o name",
        "apply -f FILE --prune --dry-run",
        "apply -f FILE --prune -o yaml",
    ] {
        let Ended { stdout, stderr, .. } = run(command, FILE.as_bytes()).await.assert_success();
        // In a pipe, a list is as wide as it needs to be.
        let may_be_wide = command.contains("-o") || command == "pool list";
        assert!(may_be_wide || stdout.lines().all(|line| line.chars().count() <= 80), "{stdout}");
        text += &format!("$ quoratectl {command}\n{stdout}{stderr}\n");
    }
    snapshot("pool-verbs.txt", &text);
}

#[tokio::test]
async fn a_file_from_windows_means_the_same() {
    let command = "apply -f FILE --dry-run -o json";
    let text = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let expected = run(command, FILE.as_bytes()).await.stdout;
    assert!(expected.contains("Büro"));
    for bytes in [text.as_bytes(), &utf16] {
        assert_eq!(run(command, bytes).await.stdout, expected);
    }
}

#[tokio::test]
async fn a_saved_list_ends_no_drain() {
    for (keys, is_meant) in [("", true), (", updated: {index: 7}", false)] {
        let file = format!("{{version: 1, cidr: 10.0.0.0/24, disabled: false{keys}}}");
        let replica = replica("leader", "q1");
        let saved = temporary_file(file);
        against(&replica, &["apply", "--dry-run", "-f", saved.path().to_str().unwrap()]).await;
        let is_sent = replica.asked().concat().contains("disabled: Some(false)");
        assert_eq!(is_sent, is_meant, "{:?}", replica.asked());
    }
}

#[tokio::test]
async fn a_change_without_an_answer_is_not_called_undone() {
    let refusal = Some((Code::Unavailable, Reason::NoMajority, "no majority answered"));
    let replica = Replica { refusal, ..replica("leader", "q1") };
    let saved = temporary_file(FILE);
    let apply = ["apply", "-f", saved.path().to_str().unwrap()];
    for (arguments, start) in [
        (
            &[&apply[..], &["--if-diff", "00c0ffee"]].concat()[..],
            "it is unknown whether the file was applied",
        ),
        (&apply, "the file was not applied"),
        (&["pool", "delete", "prod"], "it is unknown whether pool default:prod was deleted"),
    ] {
        let ended = against(&replica, &[arguments, &["--timeout", "2s"]].concat()).await;
        assert!(ended.stderr.starts_with(&format!("error: {start}")), "{ended:?}");
    }
}

#[tokio::test]
async fn json_may_escape_every_character() {
    let file =
        br#"{"version": 1, "reservations": [{"first": "10.0.0.7", "note": "\ud83d\udda8"}]}"#;
    let ended = run("apply -f FILE --dry-run", file).await;
    assert!(ended.stdout.contains('\u{1f5a8}'), "{ended:?}");
}

#[tokio::test]
async fn a_mistake_in_a_file_is_named_with_its_line() {
    let pool = |line: &str| format!("version: 1\npools:\n- cidr: 10.0.0.0/24\n{line}\n");
    let mut text = String::new();
    for file in [
        String::new(),
        "version: 1\npools:\n".into(),
        "pools: []".into(),
        "version: 2\npools: []".into(),
        "version: 1\nPools: []".into(),
        "version: 1\npools: []\npools: []".into(),
        "[".repeat(100_000),
        pool("  gatway: 10.0.0.1"),
        pool("\tname: a"),
        pool("  exclude: [10.0.0.1,\n\t10.0.0.7/28]"),
        "\tversion: 1\n\tcidr: 10.0.0.0/24\n\texclude: [10.0.0.1, 10.0.0.2, 10.0.0.3]\n".into(),
        pool("  exclude: [10.0.0.7/28]"),
        pool("  nodeLabels: {rack=r12}"),
        pool("  nodeLabels: {matchLabels: {rack: r12}}"),
        pool("  namespaces: [team-*]"),
        pool("  coolDown: 30"),
        pool("  cooling: 5m"),
        pool(&format!("  name: {}", "a".repeat(10_000))),
        pool("  reserved: [10.0.0.7]"),
        pool("- name: b"),
        pool("reservations: [10.0.0.7]"),
        pool("  coolDown: 1M"),
        pool(&format!("  exclude: [{}]", "10.0.0.7,".repeat(257))),
        pool(&"- cidr: ::/0\n".repeat(20_000)),
        "---\n{version: 1, cidr: '::/0'}\n".repeat(20_001),
        pool(&format!(
            "- &p {{cidr: ::/0, name: {}}}\n{}",
            "a".repeat(4_000),
            "- *p\n".repeat(3_000)
        )),
    ] {
        let ended = run("apply -f FILE --prune", file.as_bytes()).await;
        assert_eq!((ended.code, ended.stdout.as_str()), (1, ""), "{file}");
        text += &ended.stderr;
    }
    snapshot("apply-mistakes.txt", &text);
}

#[tokio::test]
async fn a_pool_that_is_named_after_its_network_is_not_widened() {
    let replica = replica("leader", "q1");
    let ended =
        against(&replica, &["pool", "update", "10.30.0.0/31", "--cidr", "10.30.0.0/24"]).await;
    ended.assert_exit(1, &["pool create NAME --cidr 10.30.0.0/24"]);
    assert_eq!(replica.asked(), [""; 0]);
}
