//! G16: limited pools and subnets.

use ipnet::IpNet;

use super::{ScriptedRun, add, allocated, container, ip, revision};
use crate::event::{Action, Answer, Attachment, Limit, LimitedPool, RunEvent};

impl ScriptedRun {
    /// The pool `pods` has this limit.
    fn limited(limit: Limit) -> ScriptedRun {
        let mut run = ScriptedRun::new();
        run.declare(limit);
        run
    }

    fn declare(&mut self, limit: Limit) {
        let pool = LimitedPool {
            name: "pods",
            cidr: network(0, 26),
            exclude: Some(network(60, 31)),
            limit,
        };
        self.change(Action::Declare(vec![pool]));
    }

    fn change(&mut self, action: Action) {
        self.call(action, Answer::Done { revision: revision(self.calls + 1) });
    }

    fn label(&mut self, rack: Option<&'static str>) {
        self.change(Action::Label { node: "n".to_owned(), rack });
    }

    /// A new container of a node gets an address.
    fn give(&mut self, node: &str, address: u8) -> Attachment {
        self.give_from("pods", node, address)
    }

    fn give_from(&mut self, pool: &str, node: &str, address: u8) -> Attachment {
        let owner = Attachment { node: node.to_owned(), ..container(&format!("c{}", self.calls)) };
        let mut action = add(&owner, "", self.calls);
        if let Action::Add { slots, .. } = &mut action {
            *slots = vec![vec![pool.to_owned()]];
        }
        self.call(action, allocated(&[address], self.calls + 1));
        owner
    }

    fn breaks_limits(&self) -> bool {
        self.findings().iter().any(|finding| finding.guarantee == "G16")
    }
}

fn network(first: u8, prefix: u8) -> IpNet {
    IpNet::new(ip(first), prefix).unwrap()
}

#[test]
fn a_pool_gives_nothing_to_other_nodes_and_namespaces() {
    for (limit, is_broken) in [
        (Limit::Node("n"), false),
        (Limit::Node("m"), true),
        (Limit::Namespace("shop"), false),
        (Limit::Namespace("bank"), true),
    ] {
        let mut run = ScriptedRun::limited(limit);
        run.give("n", 1);
        assert_eq!(run.breaks_limits(), is_broken, "{limit:?}");
    }
}

#[test]
fn the_last_label_counts_unless_an_earlier_change_may_still_arrive() {
    let (a, b) = (Some("a"), Some("b"));
    for (labels, is_broken) in
        [(&[][..], true), (&[a], false), (&[a, b], true), (&[a, None], true), (&[b, a], false)]
    {
        let mut run = ScriptedRun::limited(Limit::Rack("a"));
        labels.iter().for_each(|rack| run.label(*rack));
        run.give("n", 1);
        assert_eq!(run.breaks_limits(), is_broken, "{labels:?}");
    }
    let mut run = ScriptedRun::limited(Limit::Rack("a"));
    let late = Action::Label { node: "n".to_owned(), rack: a };
    run.call(late, Answer::Unknown { why: String::new() });
    run.label(b);
    run.give("n", 1);
    assert!(!run.breaks_limits());
}

#[test]
fn a_subnet_goes_to_another_node_only_after_its_deletion() {
    for (deleted, is_broken) in [(0, false), (8, true)] {
        let mut run = ScriptedRun::limited(Limit::Subnets { prefix: 29 });
        run.give("n", 2);
        run.change(Action::DeleteSubnet(network(deleted, 29)));
        run.give("m", 3);
        assert_eq!(run.breaks_limits(), is_broken);
    }
}

#[test]
fn a_running_pod_keeps_the_subnet_for_its_node_when_all_disks_are_lost() {
    for (node, address, is_broken) in
        [("n", 3, false), ("m", 10, false), ("m", 3, true), ("n", 10, true)]
    {
        let mut run = ScriptedRun::limited(Limit::Subnets { prefix: 29 });
        let pod = run.give("n", 2);
        run.up(&pod, &[2]);
        run.record(RunEvent::AllDisksLost);
        run.declare(Limit::Subnets { prefix: 29 });
        run.give(node, address);
        assert_eq!(run.breaks_limits(), is_broken, "{node} {address}");
    }
}

#[test]
fn what_a_parent_excludes_is_for_wider_ranges_and_for_the_node_of_the_subnet() {
    for (pool, node, address, is_broken) in [
        ("pods", "n", 60, true),
        ("10.0.0.0/24", "m", 60, false),
        ("10.0.0.0/24", "m", 59, true),
        ("10.0.0.56/29", "n", 60, false),
        ("10.0.0.56/29", "m", 60, true),
    ] {
        let mut run = ScriptedRun::limited(Limit::Subnets { prefix: 29 });
        run.give("n", 58);
        run.give_from(pool, node, address);
        assert_eq!(run.breaks_limits(), is_broken, "{pool} {node} {address}");
    }
}

#[test]
fn a_recovery_may_end_an_allocation_of_the_backup_only_at_a_gateway_that_has_changed() {
    let (old, survivor) = (container("old"), container("survivor"));
    let with_old_pod_at = |address, declared| {
        let mut run = ScriptedRun::new();
        run.add_and_up(&old, 1, address, 3);
        run.down(&old);
        run.del(&old, 2, &[address], 4);
        run.change(Action::DeclareSubnet {
            subnet: network(declared, 29),
            node: "n".to_owned(),
            gateway: ip(declared + 2),
            inherited: ip(declared + 1),
        });
        run.add_and_up(&survivor, 3, 4, 6);
        run.record(RunEvent::AllDisksLost);
        run.list(&[(address, &old), (4, &survivor)], 5);
        run.list(&[(4, &survivor)], 6);
        run
    };
    with_old_pod_at(2, 0).is_fine();
    with_old_pod_at(3, 0).breaks("G9", "was lost");
    with_old_pod_at(10, 8).breaks("G9", "was lost");
}
