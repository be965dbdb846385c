use quorate_proto::sources::basis_of;
use quorate_proto::v1::NodeCondition::{AddressesKnown, AddressesUnknown, Ready, Unspecified};
use quorate_proto::v1::{Basis, CertificateKind, InspectResponse, ListedNode, ReportStanding};

use super::*;
use crate::look::tests::{empty, leader, settings};

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn healer() -> Healer {
    Healer::new(
        "east",
        Patience {
            for_disks: at(10),
            for_replicas: at(30),
            for_agents: at(20),
            for_unknown: Some(at(300)),
        },
    )
}

fn recovering() -> Look {
    leader(true, Some(basis_of(&settings(9))))
}

/// One that has waited for reports since second 0.
fn waiting() -> Healer {
    let mut healer = healer();
    assert_eq!(healer.next_step(&recovering(), Some(&settings(9)), at(0)), Step::AwaitReports);
    healer
}

fn node(cluster: &str, name: &str) -> Node {
    Node { cluster: cluster.into(), name: name.into() }
}

fn info(node: Node, standing: ReportStanding) -> NodeInfo {
    let had_addresses = standing == ReportStanding::Silent;
    NodeInfo { node: Some(node), standing: standing.into(), had_addresses, ..NodeInfo::default() }
}

/// The ending with east/a, which has reported, and another node. Kubernetes lists that one if it has a condition.
fn ending(
    healer: &Healer,
    other: &NodeInfo,
    condition: Option<NodeCondition>,
    seconds: u64,
) -> Result<Ending, Awaited> {
    let known = [info(node("east", "a"), ReportStanding::Reported), other.clone()];
    let list = |(node, condition): (Node, NodeCondition)| NodeList {
        cluster: node.cluster,
        nodes: vec![ListedNode {
            owners: Vec::new(),
            name: node.name,
            condition: condition.into(),
            addresses: vec!["10.0.0.7".into()],
        }],
        ..NodeList::default()
    };
    let listed =
        [(node("east", "a"), Unspecified)].into_iter().chain(other.node.clone().zip(condition));
    healer.ending(&known, &Vec::from_iter(listed.map(list)), at(seconds))
}

#[test]
fn a_replica_that_sets_its_data_aside_is_waited_for_but_not_for_ever() {
    let others = recovering().answers()[..2].to_vec();
    let with_c = |c: Option<InspectResponse>| Look::new(others.iter().cloned().chain(c));
    let lost = InspectResponse { disk: DiskContent::Lost.into(), ..empty("c") };
    let next = |healer: &mut Healer, c, seconds| {
        healer.next_step(&with_c(c), Some(&settings(9)), at(seconds))
    };
    for (returned, seconds) in [(Some(empty("c")), 129), (None, 130)] {
        let healer = &mut healer();
        next(healer, Some(lost.clone()), 0);
        assert!(matches!(next(healer, Some(lost.clone()), 100), Step::SetAside(_)));
        assert_eq!(next(healer, None, 129), Step::Wait(Obstacle::Starting(vec!["c".into()])));
        assert_eq!(next(healer, returned, seconds), Step::AwaitReports);
    }
}

#[test]
fn a_cluster_is_formed_once_it_has_been_lost_and_each_silent_replica_was_waited_for() {
    let (lost, one_silent) =
        (Look::new(["a", "b", "c"].map(empty)), Look::new(["a", "b"].map(empty)));
    let (mut healer, working) = (healer(), leader(false, None));
    for (look, seconds, forms) in [
        (&lost, 0, false),
        (&lost, 9, false),
        (&one_silent, 10, false),
        (&lost, 11, true),
        (&one_silent, 12, false),
        (&one_silent, 41, false),
        (&one_silent, 42, true),
        (&working, 43, false),
        (&one_silent, 44, false),
        (&one_silent, 73, false),
        (&one_silent, 74, true),
    ] {
        let step = healer.next_step(look, Some(&settings(9)), at(seconds));
        assert_eq!(matches!(step, Step::Form { .. }), forms, "second {seconds}: {step:?}");
    }
}

#[test]
fn no_cluster_is_formed_while_the_silent_replicas_may_be_one() {
    let voters = ["a", "b", "c", "d", "e"].map(str::to_owned).into();
    for (answering, kept) in
        [(&["a"][..], settings(9)), (&["a", "b"], BackupHead { voters, ..settings(9) })]
    {
        let (mut healer, look) = (healer(), Look::new(answering.iter().copied().map(empty)));
        for seconds in [0, 999, 9_999] {
            let step = healer.next_step(&look, Some(&kept), at(seconds));
            assert_eq!(step, Step::Wait(Obstacle::Silent(look.silent())));
        }
    }
}

#[test]
fn with_version_5_only_a_node_that_may_run_gets_the_long_wait() {
    let mut answers = recovering().answers().to_vec();
    answers.iter_mut().flat_map(|it| &mut it.state).for_each(|state| state.version = 5);
    let mut healer = healer();
    healer.next_step(&Look::new(answers), Some(&settings(9)), at(0));
    for (cluster, condition, expected) in
        [("east", Some(AddressesUnknown), 20), ("east", None, 20), ("west", None, 300)]
    {
        let silent = info(node(cluster, "b"), ReportStanding::Silent);
        let first = (0..1_000).find(|it| ending(&healer, &silent, condition, *it).is_ok());
        assert_eq!(first, Some(expected), "{cluster} {condition:?}");
    }
}

#[test]
fn a_recovery_without_the_kept_settings_is_never_finished() {
    let done = info(node("east", "b"), ReportStanding::Reported);
    assert!(ending(&waiting(), &done, None, 0).is_ok());
    for (look, kept, expected) in [
        (recovering(), None, Step::Wait(Obstacle::NoSettings)),
        (Look::new(["a", "b", "c"].map(empty)), None, Step::Wait(Obstacle::NoSettings)),
        (leader(true, None), Some(settings(9)), Step::Wait(Obstacle::OldRecovery)),
        (leader(true, Some(Basis::default())), Some(settings(9)), Step::Close("2-a".into())),
    ] {
        let mut healer = waiting();
        assert_eq!(healer.next_step(&look, kept.as_ref(), at(1)), expected);
        assert_eq!(ending(&healer, &done, None, 1_000), Err(Awaited::Calls));
    }
}

#[test]
fn a_silent_node_is_skipped_by_what_kubernetes_knows_of_it() {
    for cluster in ["east", "west"] {
        let (mut healer, silent) = (waiting(), info(node(cluster, "b"), ReportStanding::Silent));
        let first = |healer: &Healer, condition| {
            (0..1_000).find(|it| ending(healer, &silent, condition, *it).is_ok())
        };
        let all =
            [Some(Ready), Some(Unspecified), Some(AddressesKnown), Some(AddressesUnknown), None];
        assert_eq!(all.map(|it| first(&healer, it)), [None, None, Some(20), Some(300), Some(300)]);
        let Ending { skips, finish } =
            ending(&healer, &silent, Some(AddressesUnknown), 300).unwrap();
        assert_eq!(
            (skips.len(), &skips[0].node, &skips[0].addresses[0][..]),
            (1, &silent.node, "10.0.0.7")
        );
        assert_eq!(finish.nodes, [node("east", "a"), node(cluster, "b")]);
        healer.patience.for_unknown = None;
        assert_eq!(all.map(|it| first(&healer, it)), [None, None, Some(20), None, None]);
    }
}

#[test]
fn retired_and_revoked_nodes_without_addresses_are_left_out() {
    let retired = info(node("east", "b"), ReportStanding::Over);
    let revoked = NodeInfo {
        certificate: CertificateKind::Revoked.into(),
        had_addresses: false,
        ..info(node("east", "b"), ReportStanding::Silent)
    };
    for other in [&retired, &revoked] {
        assert_eq!(
            ending(&waiting(), other, Some(AddressesUnknown), 0).unwrap().finish.nodes,
            [node("east", "a")]
        );
    }
    assert_eq!(
        ending(&waiting(), &retired, Some(Ready), 999),
        Err(Awaited::ReadyNodes(vec![node("east", "b")]))
    );
}

#[test]
fn its_own_list_is_needed_and_each_leader_gets_the_time_to_hear_the_others() {
    let (mut healer, west) = (waiting(), info(node("west", "b"), ReportStanding::Reported));
    assert_eq!(healer.ending(std::slice::from_ref(&west), &[], at(999)), Err(Awaited::Calls));
    assert!(ending(&healer, &west, Some(Unspecified), 0).is_ok());
    assert_eq!([19, 20].map(|it| ending(&healer, &west, None, it).is_ok()), [false, true]);
    let elected = Look::new(
        recovering().answers().iter().map(|it| InspectResponse { term: 5, ..it.clone() }),
    );
    healer.next_step(&elected, Some(&settings(9)), at(100));
    assert_eq!([119, 120].map(|it| ending(&healer, &west, None, it).is_ok()), [false, true]);
}

#[test]
fn a_node_that_cannot_report_is_skipped_without_the_long_wait() {
    let last_of_its_cluster = info(node("west", "b"), ReportStanding::Over);
    let revoked = NodeInfo {
        certificate: CertificateKind::Revoked.into(),
        ..info(node("east", "b"), ReportStanding::Silent)
    };
    let mut healer = waiting();
    for (other, condition) in
        [(&last_of_its_cluster, None), (&revoked, None), (&revoked, Some(Ready))]
    {
        assert_eq!(ending(&healer, other, condition, 19), Err(Awaited::Calls));
        assert_eq!(ending(&healer, other, condition, 20).map(|it| it.skips.len()), Ok(1));
    }
    healer.patience.for_unknown = None;
    assert!(ending(&healer, &last_of_its_cluster, None, 20).is_ok());
    assert!(ending(&healer, &revoked, None, 999).is_err(), "its pods may still run");
}
