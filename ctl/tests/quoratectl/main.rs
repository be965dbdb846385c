//! The real program against a replica with fixed answers: output, requests, exit codes.
//!
//! `INSTA_UPDATE=always` rewrites the expected output in `tests/snapshots`.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod certs;
mod changes;
mod diagnose;
mod fake;
mod find;
mod help;
mod inspect;
mod pools;
mod tables;

use fake::{Ended, Replica, quoratectl, quoratectl_at, snapshot, snapshot_formats};
use quorate_client::Reason;
use quorate_proto::v1;
use tonic::Code;

const POOL_NAMES: [&str; 3] = ["prod", "storage", "10.30.0.0/31"];

fn revision(index: u64) -> Option<v1::Revision> {
    Some(v1::Revision { index, position: 0 })
}

fn temporary_file(content: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    file
}

fn pools() -> Vec<v1::PoolStatus> {
    let prod = v1::PoolSpec {
        space: "default".into(),
        name: POOL_NAMES[0].into(),
        cidr: "10.20.0.0/16".into(),
        first: "10.20.0.10".into(),
        exclude: vec!["10.20.1.0/24".into(), "10.20.0.99".into()],
        gateway: "10.20.0.1".into(),
        routes: vec![
            v1::Route { dst: "0.0.0.0/0".into(), ..Default::default() },
            v1::Route {
                dst: "10.99.0.0/16".into(),
                gw: "10.20.0.2".into(),
                mtu: Some(1400),
                ..Default::default()
            },
        ],
        dns: Some(v1::Dns {
            nameservers: vec!["10.20.0.53".into()],
            domain: "example.org".into(),
            search: vec!["svc.example.org".into()],
            options: vec!["ndots:2".into()],
        }),
        order: v1::Order::Sequential.into(),
        cool_down_ms: Some(90_000),
        ..Default::default()
    };
    let storage = v1::PoolSpec {
        space: "blue".into(),
        name: POOL_NAMES[1].into(),
        cidr: "fd00:20::/64".into(),
        order: v1::Order::Lowest.into(),
        ..Default::default()
    };
    let inline = v1::PoolSpec {
        space: "default".into(),
        name: POOL_NAMES[2].into(),
        cidr: POOL_NAMES[2].into(),
        whole_prefix: true,
        ..Default::default()
    };
    let usage = |capacity: u64, allocated: u64, resting: u64| v1::PoolUsage {
        capacity: capacity.to_string(),
        allocated,
        resting,
        reserved: "0".into(),
        free: (capacity - allocated - resting).to_string(),
        outside: 0,
    };
    let status = |spec, index, inline, capacity, allocated, cooling| v1::PoolStatus {
        usage: Some(usage(capacity, allocated, cooling)),
        spec: Some(spec),
        created: revision(index),
        updated: revision(index + 1),
        inline,
        capacity,
        allocated,
        cooling,
        ..Default::default()
    };
    vec![
        status(prod, 7, false, 65_268, 1_200, 3),
        status(storage, 11, false, u64::MAX, 0, 0),
        status(inline, 40, true, 2, 2, 0),
    ]
}

fn members() -> v1::ListMembersResponse {
    let member = |id, name: &str, voter, matched, answers| v1::Member {
        id,
        name: name.into(),
        address: format!("{name}.example.org:7600"),
        voter,
        matched,
        answers,
    };
    v1::ListMembersResponse {
        header: None,
        members: vec![
            member(71, "quorate-1", true, Some(4_000), Some(false)),
            member(12, "quorate-0", true, Some(4_211), Some(true)),
            member(85, "quorate-1", false, Some(3_900), Some(true)),
            member(33, "quorate-2", true, Some(4_211), Some(true)),
        ],
        leader: "quorate-0".into(),
        applicants: vec![v1::Applicant {
            id: 99,
            name: "quorate-3".into(),
            address: "quorate-3.example.org:7600".into(),
        }],
        changing: true,
    }
}

fn attachment(node: &str, container_id: &str) -> v1::Attachment {
    v1::Attachment {
        node: Some(v1::Node { cluster: "east".into(), name: node.into() }),
        network: "storage".into(),
        container_id: container_id.into(),
        ifname: "net1".into(),
    }
}

fn pod(name: &str) -> v1::Pod {
    let uid = "0e6b9b4e-2f0d-4a51-8f5c-0d8c2d3a1b77".into();
    v1::Pod { namespace: "shop".into(), name: name.into(), uid, identity: None }
}

fn allocation(name: &str, container_id: &str) -> v1::Allocation {
    let address = |cidr: &str, pool: &str| v1::Address {
        cidr: cidr.into(),
        space: "default".into(),
        pool: pool.into(),
        gateway: "10.20.0.1".into(),
        ..Default::default()
    };
    v1::Allocation {
        origin: v1::Origin::Unspecified.into(),
        attachment: Some(attachment("worker-17", container_id)),
        pod: Some(pod(name)),
        netns: Some(v1::Netns { path: "/var/run/netns/n1".into(), device: 4, inode: 4026532 }),
        boot_id: "boot".into(),
        machine_id: "machine".into(),
        made: Some(v1::Stamp { epoch: 3, boot_ns: 1_000_000_007 }),
        latest: Some(v1::Stamp { epoch: 3, boot_ns: 1_000_000_009 }),
        revision: Some(v1::Revision { index: 52, position: 3 }),
        made_wall_ms: 1_772_323_200_123,
        addresses: vec![address("10.20.0.11/16", "prod"), address("fd00:20::7/64", "storage")],
        kept: Vec::new(),
    }
}

fn addresses() -> Vec<v1::AddressInfo> {
    let info = |address: &str, name: &str, container_id: &str| v1::AddressInfo {
        address: address.into(),
        space: "default".into(),
        allocation: Some(allocation(name, container_id)),
        ..Default::default()
    };
    vec![
        info("10.20.0.11", "db-0", "0123456789abcdef0123456789abcdef"),
        // A name with a control sequence for the terminal.
        info("10.20.0.12", "db\u{1b}[2J-1", "fedcba9876543210"),
        info("fd00:20::7", "db-0", "0123456789abcdef0123456789abcdef"),
    ]
}

fn address() -> v1::GetAddressResponse {
    let event = |kind: v1::EventKind, index, wall_ms, name: &str| v1::Event {
        revision: revision(index),
        kind: kind.into(),
        space: "default".into(),
        address: "10.20.0.11".into(),
        attachment: Some(attachment("worker-3", "cafe")),
        pod: Some(pod(name)),
        wall_ms,
        ..Default::default()
    };
    v1::GetAddressResponse {
        header: None,
        state: v1::AddressState::Allocated.into(),
        allocation: Some(allocation("db-0", "0123456789abcdef0123456789abcdef")),
        reservation: Some(reservations().remove(0)),
        pools: vec!["prod".into()],
        history: vec![
            event(v1::EventKind::Allocated, 52, 1_772_323_200_123, "db-0"),
            event(v1::EventKind::Released, 31, 1_772_236_800_000, "web-7"),
            event(v1::EventKind::Allocated, 20, 1_772_150_400_000, "web-7"),
        ],
        ..Default::default()
    }
}

fn free_address() -> v1::GetAddressResponse {
    v1::GetAddressResponse { state: v1::AddressState::Free.into(), ..Default::default() }
}

fn reservations() -> Vec<v1::Reservation> {
    vec![
        v1::Reservation {
            space: "default".into(),
            first: "10.20.0.11".into(),
            identity: "shop/db-0".into(),
            revision: revision(9),
            ..Default::default()
        },
        v1::Reservation {
            space: "default".into(),
            first: "10.20.0.200".into(),
            last: "10.20.0.215".into(),
            note: "printers".into(),
            ..Default::default()
        },
    ]
}

fn nodes() -> Vec<v1::NodeInfo> {
    let machine = |machine_id: &str, attachments| v1::NodeMachine {
        machine_id: machine_id.into(),
        attachments,
        ..Default::default()
    };
    let node = |name: &str, epoch, machines: Vec<v1::NodeMachine>| v1::NodeInfo {
        certificate: v1::CertificateKind::Enrolled.into(),
        imported: 0,
        node: Some(v1::Node { cluster: "east".into(), name: name.into() }),
        epoch,
        attachments: machines.iter().map(|machine| machine.attachments).sum(),
        machines,
        standing: v1::ReportStanding::Unspecified.into(),
        version: if epoch > 1 { "0.1.0".into() } else { String::new() },
        last_contact_wall_ms: if epoch > 1 { 1_772_323_200_123 } else { 0 },
        retired_machines: if epoch == 1 { vec!["5d1e".into()] } else { Vec::new() },
        ..Default::default()
    };
    let (old, new) = ("3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01", "9a41c6b2d7e84a31b0c5e6f7a8b9c007");
    vec![
        node("worker-1", 7, vec![machine(old, 41)]),
        node("worker-2", 1, vec![]),
        node("worker-3", 2, vec![machine(old, 2), machine(new, 1)]),
    ]
}

fn status(role: &str, name: &str) -> v1::GetStatusResponse {
    let born = role != "unborn";
    let text = |text: &str| if born { text.to_owned() } else { String::new() };
    let member = |id, name: &str| v1::Member {
        id,
        name: name.into(),
        address: format!("{name}.example:7400"),
        voter: true,
        matched: None,
        answers: None,
    };
    v1::GetStatusResponse {
        header: Some(v1::Header {
            cluster_id: text("c1"),
            incarnation: text("i1"),
            ..Default::default()
        }),
        id: 4711,
        name: name.into(),
        role: role.into(),
        term: 3,
        last_log_index: 120,
        committed_index: 119,
        applied_index: 118,
        checkpoint_index: 100,
        purged_index: 50,
        members: if born { vec![member(4711, "q1"), member(815, "q2")] } else { Vec::new() },
        version: "0.5.0".into(),
        allocations: 17,
        digest: "d1".into(),
        cluster_clock_ms: 5_000,
        recovering: false,
        cluster_version: 4,
        supports: 5,
        ..Default::default()
    }
}

fn replica(role: &str, name: &str) -> Replica {
    Replica {
        pools: pools(),
        addresses: addresses(),
        address: address(),
        reservations: reservations(),
        nodes: nodes(),
        members: members(),
        released: vec![attachment("worker-3", "cafe"), attachment("worker-3", "babe")],
        status: std::sync::Arc::new(std::sync::Mutex::new(status(role, name))),
        ..Replica::default()
    }
}

/// Runs the program against that replica alone.
async fn against(replica: &Replica, arguments: &[&str]) -> Ended {
    let endpoint = format!("q1={}", replica.serve());
    let mut all = vec!["--insecure", "--endpoints", &endpoint];
    all.extend(arguments);
    quoratectl(&all).await
}

async fn shown(name: &str, arguments: &[&str]) {
    snapshot_formats(name, async |format| {
        let mut all = vec!["-o", format];
        all.extend(arguments);
        let ended = against(&replica("leader", "q1"), &all).await;
        assert_eq!((ended.code, ended.stderr.as_str()), (0, ""), "{all:?}");
        ended.stdout
    })
    .await;
}

#[tokio::test]
async fn pools_are_listed_to_the_last_page() {
    shown("pool-list", &["pool", "list"]).await;
    let replica = replica("leader", "q1");
    against(&replica, &["pool", "list", "--space", "blue"]).await;
    let asked = replica.asked();
    assert_eq!(asked.len(), 1);
    assert!(asked[0].contains(r#"space: "blue""#), "{asked:?}");
}

#[tokio::test]
async fn a_pool_is_shown() {
    shown("pool-show", &["pool", "show", "prod"]).await;
    let file = against(&replica("leader", "q1"), &["pool", "show", "prod", "-o", "yaml"]).await;
    snapshot("pool-show.yaml", &file.stdout);
}

#[tokio::test]
async fn addresses_are_listed_to_the_last_page() {
    shown("address-list", &["address", "list"]).await;
    let replica = replica("leader", "q1");
    let arguments = ["address", "list", "--pool", "prod", "--node", "east/worker-17"];
    against(&replica, &arguments).await;
    let asked = replica.asked();
    let of = |part: &str| asked.iter().filter(|asked| asked.starts_with(part)).collect::<Vec<_>>();
    // Two pages, of the only space that has such a pool.
    let requests = of("ListAddressesRequest");
    assert_eq!(requests.len(), 2, "{asked:?}");
    let request = requests[0];
    for part in [r#"pool: "prod""#, r#"cluster: "east""#, r#"name: "worker-17""#] {
        assert!(request.contains(part), "{request}");
    }
}

#[tokio::test]
async fn every_space_is_listed_unless_one_is_named() {
    let mut replica = replica("leader", "q1");
    replica.addresses[2].space = "blue".into();
    replica.reservations[1].space = "blue".into();
    let ended = against(&replica, &["address", "list"]).await.assert_success();
    let line = |from: usize| {
        let line = ended.stdout.lines().nth(from).unwrap();
        line.split_whitespace().take(2).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(
        [line(0), line(1), line(3)],
        ["SPACE ADDRESS", "blue fd00:20::7", "default 10.20.0.12"]
    );
    for (space, there, absent) in
        [("blue", "fd00:20::7", "10.20.0.11"), ("default", "10.20.0.11", "fd00:20::7")]
    {
        let ended = against(&replica, &["address", "list", "--space", space]).await;
        assert!(ended.stdout.starts_with("ADDRESS "), "{}", ended.stdout);
        assert!(ended.stdout.contains(there) && !ended.stdout.contains(absent), "{}", ended.stdout);
    }
    let (printers, db) = ("10.20.0.200-10.20.0.215", "10.20.0.11");
    for (more, there) in [
        (&[][..], [true, true]),
        (&["--space", "blue"], [true, false]),
        (&["--space", "default"], [false, true]),
    ] {
        let ended = against(&replica, &[&["reservation", "list"], more].concat()).await;
        let has = |range: &str| ended.stdout.split_whitespace().any(|word| word == range);
        assert_eq!([has(printers), has(db)], there, "{more:?}: {}", ended.stdout);
    }
}

#[tokio::test]
async fn a_space_or_pool_that_does_not_exist_is_an_error() {
    let mut replica = replica("leader", "q1");
    replica.reservations[0].space = "early".into();
    #[rustfmt::skip]
    let cases: [(&[&str], &str); 4] = [
        (&["address", "list", "--space", "tenant-a"], "no such space: \"tenant-a\""),
        (&["reservation", "list", "--space", "tenant-a"], "no such space: \"tenant-a\""),
        (&["address", "list", "--pool", "nope"], "no pool \"nope\" in any space"),
        (&["address", "list", "--pool", "prod", "--space", "blue"], "in space blue"),
    ];
    for (arguments, part) in cases {
        let ended = against(&replica, arguments).await;
        ended.assert_refusal(1, &[part, "`quoratectl pool list` shows"]);
    }
    // The reservation is older than the first pool of its space.
    let ended = against(&replica, &["reservation", "list", "--space", "early"]).await;
    assert!(ended.code == 0 && ended.stdout.contains("10.20.0.11"), "{}", ended.stderr);
}

#[tokio::test]
async fn an_address_of_another_space_is_looked_for_there() {
    let mut replica = replica("leader", "q1");
    replica.address = free_address();
    let ended = against(&replica, &["address", "show", "fd00:20::7"]).await.assert_success();
    assert!(ended.stdout.contains("free"), "{}", ended.stdout);
    let note = "note: no pool of space default has fd00:20::7, but pools of other spaces do: blue. \
                Choose one with --space\n";
    assert_eq!(ended.stderr, note);
    // No note if the space has a pool for it, nor if no space has.
    for arguments in [&["fd00:20::7", "--space", "blue"][..], &["192.0.2.1"]] {
        let ended = against(&replica, &[&["address", "show"], arguments].concat()).await;
        assert_eq!((ended.code, ended.stderr.as_str()), (0, ""), "{arguments:?}");
    }
}

#[tokio::test]
async fn a_reservation_outside_all_pools_gets_a_warning() {
    let replica = replica("leader", "q1");
    for (arguments, parts) in [
        (&["192.0.2.1"][..], &["warning: no pool of space default has 192.0.2.1"][..]),
        (&["fd00:20::7"], &["of space default", "other spaces do: blue. Choose one with --space"]),
        (&["fd00:20::7", "--space", "blue"], &[]),
        (&["10.19.255.250-10.20.0.0"], &[]),
    ] {
        let ended = against(&replica, &[&["reservation", "create"], arguments].concat()).await;
        assert!(ended.code == 0 && ended.stdout.contains("Reserved"), "{}", ended.stderr);
        assert!(parts.iter().all(|part| ended.stderr.contains(part)), "{}", ended.stderr);
        assert_eq!(ended.stderr.is_empty(), parts.is_empty(), "{}", ended.stderr);
    }
}

#[tokio::test]
async fn an_address_is_shown_with_its_history() {
    shown("address-show", &["address", "show", "10.20.0.11"]).await;
}

#[tokio::test]
async fn an_address_outside_all_pools_is_not_just_free() {
    snapshot_formats("address-show-outside", async |format| {
        let replica = Replica { address: free_address(), ..Replica::default() };
        let show = ["-o", format, "address", "show", "192.0.2.1", "--space", "blue"];
        let ended = against(&replica, &show).await;
        assert_eq!((ended.code, ended.stderr.as_str()), (0, ""), "{show:?}");
        ended.stdout
    })
    .await;
}

/// Such a name looks like another one, or reverses the direction of its line.
#[tokio::test]
async fn invisible_characters_are_escaped_in_every_format() {
    let name = "db\u{200b}-\u{202e}1\u{feff}";
    let mut address = address();
    address.allocation.as_mut().unwrap().pod = Some(pod(name));
    let replica = Replica { address, ..Replica::default() };
    for format in ["table", "json", "yaml"] {
        let ended = against(&replica, &["-o", format, "address", "show", "10.20.0.11"]).await;
        assert!(ended.stdout.is_ascii(), "{format}: {}", ended.stdout);
        match format {
            "table" => assert!(ended.stdout.contains(r"shop/db\u{200b}-\u{202e}1\u{feff}")),
            _ => {
                let read = &quorate_text::yaml::values(&ended.stdout).unwrap()[0];
                assert_eq!(read["allocation"]["pod"]["name"], name, "{format}");
            }
        }
    }
}

#[tokio::test]
async fn reservations_are_listed() {
    shown("reservation-list", &["reservation", "list"]).await;
}

#[tokio::test]
async fn reservations_are_created_and_deleted() {
    let replica = replica("leader", "q1");
    let arguments = ["reservation", "create", "10.20.0.8-10.20.0.15", "--identity", "shop/db-0"];
    let ended = against(&replica, &arguments).await.assert_success();
    snapshot("reservation-create.table", &ended.stdout);
    let ended = against(&replica, &["reservation", "delete", "10.20.0.9"]).await;
    assert_eq!(ended.stdout, "reservation 10.20.0.9 of space default deleted\n");
    let asked = replica.asked();
    assert!(asked[0].contains(r#"last: "10.20.0.15", identity: "shop/db-0""#), "{asked:?}");
    let deletion = asked.last().unwrap();
    assert!(deletion.contains(r#"first: "10.20.0.9", last: "10.20.0.9""#), "{asked:?}");
}

#[tokio::test]
async fn a_reservation_warns_if_it_fits_other_pods_than_expected() {
    let node = |cluster: &str| v1::NodeInfo {
        node: Some(v1::Node { cluster: cluster.into(), name: "n".into() }),
        ..Default::default()
    };
    let replica = Replica { nodes: vec![node("east"), node("west")], ..replica("leader", "q1") };
    for (identity, warning) in [
        ("shop/db-0", "every Kubernetes cluster (east, west)"),
        ("eats/shop/db-0", "fits no pod yet"),
        ("east/dev/virt-launcher-web-x7k2p", "is virt-launcher-web\n"),
        (&format!("east/dev/virt-launcher-{}", "a".repeat(43)), "42 characters"),
        ("east/shop/db-0", ""),
    ] {
        let ended =
            against(&replica, &["reservation", "create", "10.20.0.8", "--identity", identity])
                .await;
        assert_eq!((ended.code, ended.stderr.is_empty()), (0, warning.is_empty()), "{identity}");
        assert!(ended.stderr.contains(warning), "{}", ended.stderr);
    }
}

#[tokio::test]
async fn a_pool_is_created_with_all_its_settings() {
    let replica = replica("leader", "q1");
    #[rustfmt::skip]
    let arguments = [
        "pool", "create", "lab", "--cidr", "10.40.0.0/24", "--first", "10.40.0.16",
        "--last", "10.40.0.200", "--exclude", "10.40.0.32/28", "--exclude", "10.40.0.50",
        "--gateway", "10.40.0.1", "--allocate-gateway", "--whole-prefix",
        "--route", "0.0.0.0/0", "--route", "10.41.0.0/16,10.40.0.2",
        "--dns-nameserver", "10.40.0.53", "--dns-domain", "lab.example", "--dns-search", "a.example",
        "--dns-option", "ndots:2", "--order", "sequential", "--cool-down", "2m", "--space", "blue",
    ];
    let ended = against(&replica, &arguments).await.assert_success();
    snapshot("pool-create.table", &ended.stdout);
    snapshot("pool-create.request", &format!("{}\n", replica.asked()[0]));
}

#[tokio::test]
async fn a_pool_may_be_named_by_its_network() {
    let replica = replica("leader", "q1");
    against(&replica, &["pool", "create", "10.50.0.0/24"]).await.assert_success();
    assert!(replica.asked()[0].contains(r#"name: "10.50.0.0/24", cidr: "10.50.0.0/24""#));
    against(&replica, &["pool", "create", "lab"]).await.assert_exit(2, &["--cidr is missing"]);
}

#[tokio::test]
async fn an_update_changes_only_what_is_given_at_the_revision_that_was_read() {
    let replica = replica("leader", "q1");
    let arguments =
        ["pool", "update", "prod", "--exclude", "", "--gateway=", "--allocate-gateway=false"];
    against(&replica, &arguments).await.assert_success();
    let mut spec = pools().remove(0).spec.unwrap();
    spec.exclude.clear();
    spec.gateway.clear();
    let expected = v1::UpdatePoolRequest { spec: Some(spec), if_revision: revision(8) };
    assert_eq!(replica.asked(), [format!("{expected:?}")]);

    against(&replica, &["pool", "update", "prod"]).await.assert_exit(2, &["nothing to change"]);
}

#[tokio::test]
async fn a_deletion_is_shown_in_every_format() {
    shown("pool-delete", &["pool", "delete", "prod"]).await;
}

#[tokio::test]
async fn a_refusal_is_explained_and_exits_with_1() {
    let mut refusing = replica("leader", "q1");
    refusing.refusal = Some((
        Code::FailedPrecondition,
        Reason::PoolInUse,
        "pool default:prod cannot be deleted while it has 3 addresses in use",
    ));
    let ended = against(&refusing, &["pool", "delete", "prod"]).await.assert_refusal(1, &[]);
    let endpoint = ended.stderr.split(" from ").nth(1).unwrap().split(')').next().unwrap();
    snapshot("refusal.stderr", &ended.stderr.replace(endpoint, "ENDPOINT"));

    let ended = against(&replica("leader", "q1"), &["pool", "show", "nope"]).await;
    ended.assert_exit(1, &["remedy: `quoratectl pool list`"]);
}

#[tokio::test]
async fn a_cluster_that_cannot_be_reached_exits_with_3() {
    for command in ["pool list", "cluster status", "cluster init"] {
        let line = format!("--timeout 200ms {command}");
        quoratectl_at("q1=127.0.0.1:1", &line).await.assert_exit(3, &["error: "]);
    }
    let mut unwilling = replica("follower", "q1");
    unwilling.refusal = Some((Code::Unavailable, Reason::NoLeader, "no leader is known"));
    let arguments = ["--timeout", "200ms", "pool", "delete", "prod"];
    let mut ended = against(&unwilling, &arguments).await;
    // On a busy machine the deadline can cut an attempt short, and then its effect is rightly unknown.
    for _ in 0..20 {
        if !ended.stderr.contains("may or may not") {
            break;
        }
        ended = against(&unwilling, &arguments).await;
    }
    ended.assert_exit(3, &["nothing was changed", "remedy: `quoratectl cluster status`"]);
}

#[tokio::test]
async fn a_wrong_command_line_exits_with_2() {
    let local = ["--endpoints", "q1=127.0.0.1:1"];
    let secure = [&local[..], &["pool", "list"]].concat();
    #[rustfmt::skip]
    let cases: [(&[&str], &str); 9] = [
        (&["pool", "list"], "QUORATE_ENDPOINTS"),
        (&secure, "--insecure"),
        (&["--insecure", "--endpoints", "q1=10.0.0.1:1", "pool", "list"], "TLS"),
        (&["--insecure", "--endpoints", "a=127.0.0.1:1,a=127.0.0.1:2", "pool", "list"], "named a"),
        (&["--endpoints", "127.0.0.1", "pool", "list"], "has no port"),
        (&["pool", "create", "p", "--cidr", "10.0.0.1/8"], "the network as 10.0.0.0/8"),
        (&["pool", "explode"], "unrecognized subcommand"),
        (&["--timeout", "5", "pool", "list"], "500ms, 5s"),
        (&["--insecure", "--endpoints", "q=127.0.0.1:1", "cluster", "init", "--member", "h:1"], "has no name"),
    ];
    for (arguments, part) in cases {
        quoratectl(arguments).await.assert_refusal(2, &[part]);
    }
}

#[tokio::test]
async fn status_shows_every_replica_and_fails_without_a_leader() {
    let (leader, follower) = (replica("leader", "q1"), replica("follower", "q2"));
    let (leader, follower) = (leader.serve(), follower.serve());
    let endpoints = format!("q1={leader},q2={follower},q3=127.0.0.1:1");
    // Ports differ from run to run, and with them the width of the last column.
    let named = |text: &str| {
        let text = text.replace(&leader, "LEADER").replace(&follower, "FOLLOWER");
        text.lines().map(|line| format!("{}\n", line.trim_end())).collect::<String>()
    };
    snapshot_formats("cluster-status", async |format| {
        let ended = quoratectl_at(&endpoints, &format!("-o {format} cluster status")).await;
        assert_eq!(ended.code, 0, "{}", ended.stderr);
        assert!(ended.stderr.starts_with("q3: no connection"), "{}", ended.stderr);
        named(&ended.stdout)
    })
    .await;
    let leaderless = format!("q2={follower},q3=127.0.0.1:1");
    let parts = ["no leader: 1 of 2 replicas answer", "q1: not asked"];
    let ended = quoratectl_at(&leaderless, "cluster status").await.assert_exit(1, &parts);
    assert!(ended.stdout.contains("follower") && ended.stdout.contains("unreachable"));
}

#[tokio::test]
async fn a_leader_that_was_not_asked_is_one_if_a_follower_names_it() {
    let follower = replica("follower", "q2");
    if let Some(header) = &mut follower.status.lock().unwrap().header {
        header.leader = "q1".into();
        header.leader_address = "q1.example:7400".into();
    }
    let address = follower.serve();
    let alone = format!("q2={address}");
    let ended = quoratectl_at(&alone, "-o table cluster status").await;
    assert_eq!((ended.code, ended.stderr.as_str()), (0, ""));
    let last = ended.stdout.lines().last().unwrap();
    let last = last.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(last, "q1 4711 leader, not asked - - - - - q1.example:7400");
    let ended = quoratectl_at(&alone, "-o json cluster status").await;
    let shown: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(shown["leader"], "q1");
    assert_eq!(shown["replicas"].as_array().unwrap().len(), 1);
    assert_eq!(shown["notAsked"][0]["name"], "q1");
    // A replica that was asked and does not answer, or reports that it follows, is not the leader.
    let other = replica("follower", "q1").serve();
    for q1 in ["127.0.0.1:1", &other] {
        let ended = quoratectl_at(&format!("{alone},q1={q1}"), "-o json cluster status").await;
        let ended = ended.assert_exit(1, &["no leader"]);
        let shown: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
        assert_eq!(shown["leader"], serde_json::Value::Null);
    }
}

#[tokio::test]
async fn init_waits_for_a_leader_and_can_be_repeated() {
    let mut unborn = replica("unborn", "q1");
    unborn.after_init = Some(status("leader", "q1"));
    #[rustfmt::skip]
    let members = [
        "cluster", "init", "--member", "q1=q1.example:7400", "--member", "q2=q2.example:7400",
    ];
    let ended =
        against(&unborn, &members).await.assert_exit(0, &["the cluster is initialized; waiting"]);
    snapshot("cluster-init.table", &ended.stdout);
    assert!(unborn.asked()[0].contains(r#"name: "q2", address: "q2.example:7400""#));

    // Again, now that there is a cluster.
    let json = [&["-o", "json"], &members[..]].concat();
    let ended =
        against(&unborn, &json).await.assert_exit(0, &["the cluster is initialized already"]);
    snapshot("cluster-init-again.json", &ended.stdout);

    // Without members there is nothing to compare.
    assert_eq!(against(&unborn, &["cluster", "init"]).await.code, 0);

    let ended = against(&unborn, &["cluster", "init", "--member", "q9=q9.example:1"]).await;
    ended.assert_refusal(1, &["q1=q1.example:7400, q2=q2.example:7400"]);
}

#[tokio::test]
async fn a_cluster_that_someone_else_initializes_at_the_same_time_is_no_error() {
    // The replica reports that it is empty, then that the cluster is initialized: the other operator was faster. It never
    // leads, so the time runs out.
    let ended = against(&replica("unborn", "q1"), &["--timeout", "2s", "cluster", "init"]).await;
    ended.assert_exit(3, &["initialized already", "has no leader after 2"]);
}

#[tokio::test]
async fn members_are_listed_and_changed() {
    shown("member-list", &["member", "list"]).await;
    shown("member-transfer-leader", &["member", "transfer-leader", "quorate-2"]).await;
    for (command, request) in [
        (
            &["member", "add", "quorate-3"][..],
            "AddMemberRequest { name: \"quorate-3\", learner: false }",
        ),
        (&["member", "add", "q", "--learner"], "AddMemberRequest { name: \"q\", learner: true }"),
        (
            &["member", "remove", "quorate-1", "--id", "71"],
            "RemoveMemberRequest { name: \"quorate-1\", id: 71 }",
        ),
        (&["member", "replace", "a", "b"], "ReplaceMemberRequest { old: \"a\", new: \"b\" }"),
        (&["member", "promote", "a"], "PromoteMemberRequest { name: \"a\" }"),
    ] {
        let replica = replica("leader", "q1");
        let ended = against(&replica, command).await;
        assert_eq!((ended.code, ended.stderr.as_str()), (0, ""), "{command:?}");
        assert_eq!(replica.asked(), ["ListMembersRequest", request]);
    }
}

#[tokio::test]
async fn nodes_are_listed_retired_and_accepted() {
    shown("node-list", &["node", "list"]).await;
    shown("node-show", &["node", "show", "east/worker-3"]).await;
    shown("node-retire", &["node", "retire", "east/worker-3", "--yes"]).await;
    let machine = "9a41c6b2d7e84a31b0c5e6f7a8b9c007";
    // A machine that is new, and one of another node.
    let (new, others) = ("00c0ffee00c0ffee00c0ffee00c0ffee", "3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01");
    for (name, node, id) in [
        ("node-accept", "east/worker-3", machine),
        ("node-accept-new", "east/worker-3", new),
        ("node-accept-other", "east/worker-2", others),
    ] {
        shown(name, &["node", "accept", node, "--machine-id", id, "--yes"]).await;
    }
    let replica = replica("leader", "q1");
    let retire = ["node", "retire", "east/worker-3", "--machine-id", others];
    against(&replica, &[&retire[..], &["--yes"]].concat()).await;
    let asked = replica.asked();
    // Before it come two pages of nodes, and the question whether the cluster is recovering.
    assert_eq!(asked.len(), 4, "{asked:?}");
    let machine = format!(r#"machine_id: "{others}""#);
    for part in [r#"name: "worker-3""#, r#"cluster: "east""#, &machine] {
        assert!(asked[3].contains(part), "{asked:?}");
    }

    // Without a terminal there is no confirmation, and no request.
    let accept = ["node", "accept", "east/worker-3", "--machine-id", new];
    for command in [&retire[..], &accept] {
        against(&replica, command).await.assert_refusal(2, &["add --yes"]);
    }
    assert_eq!(replica.asked().len(), 4);
    let ended = against(&replica, &["node", "retire", "worker-3", "--yes"]).await;
    ended.assert_exit(2, &["CLUSTER/NODE"]);

    // An unset variable must not mean all machines, and a machine id must be one.
    let zero = "0".repeat(32);
    for (verb, id) in
        [("retire", ""), ("accept", ""), ("accept", "9a41c6b2d7e84a31b0c5"), ("accept", &zero)]
    {
        let unset = ["node", verb, "east/worker-3", "--machine-id", id, "--yes"];
        against(&replica, &unset).await.assert_exit(2, &["--machine-id"]);
    }
    assert_eq!(replica.asked().len(), 4);
}

#[tokio::test]
async fn a_machine_that_no_allocation_names_is_only_retired_with_force() {
    let replica = replica("leader", "q1");
    let retired = || replica.asked().iter().filter(|asked| asked.contains("RetireNode")).count();
    let cases: [(&[&str], &str); 2] = [
        (
            &["east/worker-3", "--machine-id", "zzz"],
            "they name 3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01, 9a41c6b2d7e84a31b0c5e6f7a8b9c007",
        ),
        (&["east/worker-2", "--machine-id", "zzz"], "the node holds no addresses"),
    ];
    for (i, (node, part)) in cases.into_iter().enumerate() {
        let command = [&["node", "retire", "--yes"], node].concat();
        against(&replica, &command).await.assert_refusal(1, &[part, "--force"]);
        assert_eq!(retired(), i);
        against(&replica, &[&command[..], &["--force"]].concat()).await.assert_success();
        assert_eq!(retired(), i + 1);
    }
    let unknown = ["node", "retire", "--yes", "--force", "east/worker-9"];
    against(&replica, &unknown).await.assert_exit(1, &["unknown node"]);
    assert_eq!(retired(), 2);
}

/// The program `script` provides the terminal.
#[tokio::test]
async fn a_person_confirms_by_typing_the_name() {
    let replica = replica("leader", "q1");
    let endpoint = format!("q1={}", replica.serve());
    let answer = async |command: &str, typed: &str| {
        let program = env!("CARGO_BIN_EXE_quoratectl");
        let command =
            format!("{program} --insecure --endpoints {endpoint} node {command}; echo code $?");
        let mut script = tokio::process::Command::new("script");
        script.args(["-qec", &command, "/dev/null"]).kill_on_drop(true);
        script.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped());
        let mut child = script.spawn().expect("script is installed");
        let mut stdin = child.stdin.take().unwrap();
        tokio::io::AsyncWriteExt::write_all(&mut stdin, typed.as_bytes()).await.unwrap();
        let output = child.wait_with_output().await.unwrap();
        drop(stdin);
        String::from_utf8(output.stdout).unwrap()
    };
    let text = answer("retire east/worker-3", "yes\n").await;
    assert!(
        text.contains("machine 3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01: 2") && text.contains("is dead"),
        "{text}"
    );
    assert!(text.contains("not confirmed: nothing was done"), "{text}");
    assert!(text.contains("code 1"), "{text}");
    let retired = |asked: Vec<String>| asked.iter().any(|asked| asked.contains("RetireNode"));
    assert!(!retired(replica.asked()));
    let text = answer("retire east/worker-9", "").await;
    assert!(text.contains("unknown node") && text.contains("code 1"), "{text}");
    let text = answer("retire east/worker-3", "east/worker-3\n").await;
    assert!(text.contains("2 attachments released") && text.contains("code 0"), "{text}");
    assert!(retired(replica.asked()));

    let accept = "accept east/worker-3 --machine-id 00c0ffee00c0ffee00c0ffee00c0ffee";
    let text = answer(accept, "no\n").await;
    for part in ["9d01: 2 attachments", "has not seen machine 00c0ffee", "code 1"] {
        assert!(text.contains(part), "{text}");
    }
    let accepted = |asked: Vec<String>| asked.iter().any(|asked| asked.contains("AcceptNode"));
    assert!(!accepted(replica.asked()));
    let text =
        answer("accept east/worker-9 --machine-id 00c0ffee00c0ffee00c0ffee00c0ffee", "").await;
    assert!(text.contains("has never called") && text.contains("code 1"), "{text}");
    let text = answer(accept, "east/worker-3\n").await;
    assert!(
        text.contains("node east/worker-3 is now machine") && text.contains("code 0"),
        "{text}"
    );
    assert!(accepted(replica.asked()));
}

/// The first parts of a backup that has three.
fn backup(parts: usize) -> Vec<Result<v1::BackupPart, tonic::Status>> {
    use v1::backup_part::Part;
    let head = v1::BackupHead {
        cluster_id: "c1".into(),
        incarnation: "i1".into(),
        version: 1,
        format: 1,
        revision: revision(99),
        made_wall_ms: 1_772_323_200_123,
        bytes: 1 << 20,
        ..v1::BackupHead::default()
    };
    let record = |key: u8| v1::BackupRecord { key: vec![key], value: vec![7; 50] };
    let records = v1::BackupRecords { records: vec![record(1), record(2), record(3)] };
    let end = v1::BackupEnd { records: 3, allocations: 2 };
    let all = [Part::Head(head), Part::Records(records), Part::End(end)];
    all.into_iter().take(parts).map(|part| Ok(v1::BackupPart { part: Some(part) })).collect()
}

#[tokio::test]
async fn a_backup_gets_its_name_when_it_is_complete() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("q.backup");
    let name = file.to_str().unwrap();
    let of = |parts| Replica { backup: parts, ..replica("leader", "q1") };

    let lost = Err(tonic::Status::unavailable("the replica went away"));
    for parts in [backup(2), [backup(2), vec![lost]].concat()] {
        let ended = against(&of(parts), &["backup", name]).await;
        assert_ne!(ended.code, 0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "{}", ended.stderr);
    }
    for no_file in ["-", "/dev/null"] {
        let ended = against(&of(backup(3)), &["backup", "--force", no_file]).await;
        ended.assert_exit(1, &["is not a regular file"]);
    }
    let ended = against(&of(backup(3)), &["backup", name]).await.assert_success();
    snapshot("backup.table", &ended.stdout.replace(name, "FILE"));

    against(&of(backup(3)), &["backup", name]).await.assert_exit(1, &["--force"]);
    assert_eq!(against(&of(backup(3)), &["backup", name, "--force"]).await.code, 0);

    // Needs no cluster.
    let ended = quoratectl(&["-o", "json", "backup", "verify", name]).await.assert_success();
    snapshot("backup-verify.json", &ended.stdout.replace(name, "FILE"));
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[60] ^= 1;
    std::fs::write(&file, &bytes).unwrap();
    quoratectl(&["backup", "verify", name]).await.assert_exit(1, &["is damaged"]);
}

#[tokio::test]
async fn a_recovery_is_shown_and_ended() {
    let mut recovering = replica("leader", "q1");
    recovering.status.lock().unwrap().recovering = true;
    for (node, standing) in recovering.nodes.iter_mut().zip([1, 2, 3]) {
        node.standing = standing;
    }
    let ended = against(&recovering, &["recovery", "status"]).await;
    snapshot("recovery-status.table", &ended.stdout);
    let ended = against(&recovering, &["-o", "json", "recovery", "status"]).await;
    snapshot("recovery-status.json", &ended.stdout);
    shown("recovery-over", &["recovery", "status"]).await;

    // A file from Windows has a byte order mark and other line ends.
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("nodes");
    std::fs::write(&file, "\u{feff}east/a\r\n\r\n# all\r\neast/b # old\r\n").unwrap();
    let name = file.to_str().unwrap();
    let finish = ["recovery", "finish", "--nodes", name];
    against(&recovering, &finish).await.assert_exit(2, &["--yes"]);
    let confirmed = [&finish[..], &["--yes"]].concat();
    against(&recovering, &confirmed).await.assert_exit(1, &["no settings have survived"]);
    against(&recovering, &[&confirmed[..], &["--without-backup"]].concat()).await.assert_success();
    let asked = recovering.asked().pop().unwrap();
    for name in [r#"name: "a""#, r#"name: "b""#] {
        assert!(asked.contains(name) && asked.matches("Node {").count() == 2, "{asked}");
    }
    let west = folder.path().join("west");
    std::fs::write(&west, "west/a").unwrap();
    let both =
        [&finish[..], &["--yes", "--without-backup", "--nodes", west.to_str().unwrap()]].concat();
    against(&recovering, &both).await.assert_success();
    assert_eq!(recovering.asked().pop().unwrap().matches("Node {").count(), 3);
    std::fs::write(&file, "east/a\nnonsense\n").unwrap();
    against(&recovering, &[&finish[..], &["--yes"]].concat()).await.assert_exit(2, &["line 2"]);

    let ended = against(&recovering, &["recovery", "skip-node", "east/w", "--yes"]).await;
    assert_eq!(ended.stdout, "the recovery does not wait for east/w\n");
    assert!(recovering.asked().pop().unwrap().starts_with("ExcuseNodeRequest"));
}

#[tokio::test]
async fn versions_are_shown_and_raised() {
    shown("cluster-version", &["cluster", "version"]).await;
    let replica = replica("leader", "q1");
    let ended = against(&replica, &["cluster", "upgrade", "--yes"]).await;
    assert_eq!(ended.stdout, "the cluster now has version 5\n", "{}", ended.stderr);
    // The newest version that a replica supports.
    assert!(replica.asked().pop().unwrap().contains("version: 5"));
}

#[tokio::test]
async fn version_and_completion_need_no_cluster() {
    let ended = quoratectl(&["version"]).await;
    assert_eq!(ended.stdout, concat!("quoratectl ", env!("CARGO_PKG_VERSION"), "\n"));
    for shell in ["bash", "zsh", "fish"] {
        let ended = quoratectl(&["completion", shell]).await.assert_success();
        for word in ["reservation", "certs", "retire", "tls-ca"] {
            assert!(ended.stdout.contains(word), "{shell} {word}");
        }
    }
}

/// The disks of two of three voters are lost, and their replicas run with empty ones.
#[tokio::test]
async fn lost_disks_of_a_majority_lead_to_the_recovery() {
    let survivor = replica("isolated", "q1");
    let empty = |name, id| {
        let empty = replica("unborn", name);
        let mut status = empty.status.lock().unwrap();
        (status.id, status.role) = (id, "joining".into());
        status.waits_for = "a leader".into();
        drop(status);
        empty
    };
    let mut members = survivor.status.lock().unwrap().members.clone();
    members.push(v1::Member { id: 99, name: "q3".into(), ..members[1].clone() });
    survivor.status.lock().unwrap().members = members;
    let (q2, q3) = (empty("q2", 1), empty("q3", 2));
    let replicas = [survivor.serve(), q2.serve(), q3.serve()];
    let [q1, q2, q3] = &replicas;
    let way_out = ["`quoratectl recover`"];
    for (endpoints, part) in [
        (format!("q1={q1},q2={q2},q3={q3}"), "the disks of 2 of 3 voters are lost (q2, q3)"),
        // The machine of the third is gone: its disk may be, too.
        (format!("q1={q1},q2={q2},q3=127.0.0.1:1"), "no leader: 2 of 3 replicas answer"),
        (format!("q1={q1},q2=127.0.0.1:1,q3=127.0.0.1:1"), "no leader: 1 of 3 replicas answer"),
    ] {
        let parts = [&way_out[..], &[part]].concat();
        quoratectl_at(&endpoints, "cluster status").await.assert_exit(1, &parts);
    }
    let mut leaderless = replica("isolated", "q1");
    leaderless.refusal = Some((Code::Unavailable, Reason::NoLeader, "no leader is known"));
    let ended = against(&leaderless, &["--timeout", "2s", "member", "add", "q2"]).await;
    for part in way_out {
        assert!(ended.stderr.contains(part), "{part}: {}", ended.stderr);
    }
}

#[tokio::test]
async fn a_replica_that_refuses_the_certificate_is_not_unreachable() {
    let mut strict = replica("leader", "q1");
    let message = "quorate://node/* may not call GetStatus";
    strict.status_refusal = Some((Code::PermissionDenied, Reason::PermissionDenied, message));
    for command in ["status", "version"] {
        let parts = [message, "1 of 1 replicas refuse your certificate", "an admin or a viewer"];
        let ended = against(&strict, &["cluster", command]).await.assert_exit(3, &parts);
        assert!(!ended.stdout.contains("unreachable"), "{}", ended.stdout);
        assert_eq!(ended.stdout.contains("refused"), command == "status", "{}", ended.stdout);
    }
    // The refusal of the request itself says more than that of the status.
    strict.refusal = Some((Code::PermissionDenied, Reason::PermissionDenied, "may not call Init"));
    let started = std::time::Instant::now();
    against(&strict, &["cluster", "init"]).await.assert_exit(1, &["may not call Init"]);
    assert!(started.elapsed() < std::time::Duration::from_secs(10), "waited for nothing");
}

#[tokio::test]
async fn status_waits_for_slow_replicas_and_not_for_dead_ones() {
    let leader = replica("leader", "q1").serve();
    let delayed = async |ms| {
        let status_delay = std::time::Duration::from_millis(ms);
        Replica { status_delay, ..replica("follower", "q2") }.serve()
    };
    // Takes connections and never answers.
    let dead = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let dead = dead.local_addr().unwrap();
    let endpoints = format!("q1={leader},q2={},q3={dead}", delayed(600).await);
    let started = std::time::Instant::now();
    let ended = quoratectl_at(&endpoints, "cluster status").await;
    assert!(started.elapsed() < std::time::Duration::from_secs(4), "{:?}", started.elapsed());
    assert_eq!(ended.code, 0, "{}", ended.stderr);
    assert!(ended.stdout.contains("follower"), "{}", ended.stdout);
    assert_eq!(ended.stdout.matches("unreachable").count(), 1, "{}", ended.stdout);
    assert!(ended.stderr.contains("q3: no"), "{}", ended.stderr);
    // What the note about such a replica advises.
    let endpoints = format!("q1={leader},q2={}", delayed(2_500).await);
    let ended = quoratectl_at(&endpoints, "cluster status").await;
    assert!(ended.stderr.contains("Give a --timeout to wait longer"), "{}", ended.stderr);
    let ended = quoratectl_at(&endpoints, "cluster status --timeout 30s").await;
    assert!(ended.stdout.contains("follower") && ended.stderr.is_empty(), "{}", ended.stderr);
}

#[tokio::test]
async fn an_upgrade_with_a_dead_member_names_both_ways_out() {
    let mut refusing = replica("leader", "q1");
    let message = "q2 does not answer: start it first";
    refusing.refusal = Some((Code::FailedPrecondition, Reason::WouldLoseMajority, message));
    let ended = against(&refusing, &["cluster", "upgrade", "--yes"]).await;
    ended.assert_exit(1, &["start it first", "gone for good", "`quoratectl member remove NAME`"]);
}

#[tokio::test]
async fn the_only_voter_gets_advice_that_is_possible() {
    let mut alone = replica("leader", "quorate-0");
    alone.members.members.retain(|member| member.name == "quorate-0");
    for (command, part) in [
        (&["replace", "quorate-0", "quorate-3"][..], "Run `quoratectl member add quorate-3`, then"),
        (&["remove", "quorate-0"], "a cluster cannot be without one"),
        (&["transfer-leader"], "so no other replica can lead"),
        (&["promote", "quorate-3"], "run `quoratectl member add quorate-3` first"),
    ] {
        against(&alone, &[&["member"], command].concat()).await.assert_refusal(1, &[part]);
    }
    // Only the list was read.
    assert!(alone.asked().iter().all(|asked| asked == "ListMembersRequest"));
    let ended = against(&alone, &["member", "promote", "quorate-0"]).await;
    assert_eq!(
        (ended.code, ended.stderr.as_str()),
        (0, "quorate-0 is a voter already: nothing to do\n")
    );
}
