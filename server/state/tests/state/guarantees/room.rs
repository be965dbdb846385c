//! A node gets a subnet whenever there is room, however often nodes come and go and their pods restart.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;

use super::CASES;
use crate::properties::config;
use crate::scenario::Runner;

/// The parents of the group. Each has two subnets with two addresses for pods, beside a gateway and a reserved address.
const PARENTS: [&str; 3] = ["main", "extra", "zone"];
const SUBNETS_EACH: usize = 2;
const PODS_EACH: usize = 2;

#[derive(Clone, Debug)]
enum Event {
    /// A pod starts on a new node, if there is a subnet for it.
    NodeComes,
    /// The pods of a node end. Then it is retired, or a controller releases its subnets.
    NodeGoes {
        node: usize,
        is_retired: bool,
    },
    /// A pod starts on a node. If that is full, its oldest pod ends first.
    PodStarts(usize),
    ParentIsAdded,
    TimePasses,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        5 => Just(Event::NodeComes),
        3 => (any::<usize>(), any::<bool>()).prop_map(|(node, is_retired)| Event::NodeGoes { node, is_retired }),
        6 => any::<usize>().prop_map(Event::PodStarts),
        1 => Just(Event::ParentIsAdded),
        1 => Just(Event::TimePasses),
    ]
}

struct Fleet {
    runner: Runner,
    parents: usize,
    /// The containers of each living node.
    nodes: BTreeMap<String, Vec<String>>,
}

impl Fleet {
    fn add_parent(&mut self) {
        let Some(name) = PARENTS.get(self.parents) else { return };
        let net = format!("10.0.{}", self.parents);
        self.parents += 1;
        let settings = "group=pods per-node=30 gateway-index=0 whole";
        let answer = self.runner.run(&format!("pool-create {name} cidr={net}.0/29 {settings}"));
        assert!(answer.starts_with("pool "), "{answer}");
        for reservation in [format!("{net}.0-{net}.1"), format!("{net}.6 for=other/pod")] {
            let answer = self.runner.run(&format!("reserve {reservation}"));
            assert!(answer.starts_with("reserved "), "{answer}");
        }
    }

    /// The container runtime tries again after the shortest cool-down.
    fn start_pod(&mut self, node: &str, container: String) {
        let add = format!("allocate node={node} container={container} pool=pods");
        if !self.runner.run(&add).starts_with("got ") {
            self.runner.run("advance 5s");
            let answer = self.runner.run(&add);
            assert!(answer.starts_with("got "), "{answer}\n{}", self.runner.run("subnets"));
        }
        self.nodes.entry(node.to_owned()).or_default().push(container);
    }

    fn end_pods(&mut self, node: &str, keep: usize) {
        let pods = self.nodes.get_mut(node).expect("it lives");
        for container in pods.drain(..pods.len().saturating_sub(keep)) {
            self.runner.run(&format!("release node={node} container={container}"));
        }
    }

    fn living(&self, index: usize) -> Option<String> {
        self.nodes.keys().nth(index.checked_rem(self.nodes.len())?).cloned()
    }

    fn happen(&mut self, step: usize, event: &Event) -> Option<()> {
        match *event {
            Event::NodeComes if self.nodes.len() < self.parents * SUBNETS_EACH => {
                self.start_pod(&format!("n{step}"), format!("c{step}"));
            }
            Event::NodeComes => {}
            Event::NodeGoes { node, is_retired } => {
                let node = self.living(node)?;
                self.end_pods(&node, 0);
                self.runner.run(&format!(
                    "{} {node}",
                    if is_retired { "retire" } else { "release-subnets" }
                ));
                self.nodes.remove(&node);
            }
            Event::PodStarts(node) => {
                let node = self.living(node)?;
                self.end_pods(&node, PODS_EACH - 1);
                self.start_pod(&node, format!("c{step}"));
            }
            Event::ParentIsAdded => self.add_parent(),
            Event::TimePasses => drop(self.runner.run("advance 20s")),
        }
        Some(())
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn a_node_gets_a_subnet_whenever_there_is_room(events in vec(event(), 20..60)) {
        let mut fleet = Fleet { runner: Runner::new(), parents: 0, nodes: BTreeMap::new() };
        fleet.add_parent();
        for (step, event) in events.iter().enumerate() {
            fleet.happen(step, event);
        }
    }
}
