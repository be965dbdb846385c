//! A machine is retired but runs on, and another one takes its name. After the loss of all disks, that successor is silent
//! for a while, and the recovery must wait for it. Neither has pods.

use std::time::Duration;

use quorate_proto::storage::v1::{RetireNode, command::Command};
use quorate_proto::v1;

use super::Cluster;
use super::enrolment::{WEST, node};
use crate::event::RunEvent;
use crate::node::{Node, Role};
use crate::plan::Disaster;
use crate::runtime::world::{self, pause};

/// How often the machines are looked at.
const POLL: Duration = Duration::from_millis(100);
/// The name of the node, and the id of its first machine.
const OLD: &str = "reused";
/// The id of the second one.
const NEW: &str = "new";

/// The step of a machine that will know more than a restored cluster.
pub(crate) const HEARD: &str = "successor: the old machine learns of its retirement";

impl Cluster {
    /// The node of both machines, if the plan has them.
    pub(super) fn reused_node(&self) -> Option<v1::Node> {
        (self.plan().enrols && self.plan().disaster.is_some()).then(|| node(WEST, OLD))
    }

    /// Starts both machines.
    pub fn start_succession(&self) {
        if self.reused_node().is_some() {
            let (old, new) = (self.clone(), self.clone());
            world::spawn(0, async move { old.run_old_machine().await });
            world::spawn(0, async move { new.run_successor().await });
        }
    }

    async fn run_old_machine(&self) {
        self.enrol(OLD).await;
        pause(0, self.plan().load_ms).await;
        let machine_id = OLD.to_owned();
        let retire = RetireNode { node: self.reused_node(), machine_id, silent_at: None };
        let is_retired = matches!(self.decide(Command::RetireNode(retire)).await, Some(Ok(_)));
        let (machine, since) = (self.boot_machine(OLD), world::now());
        machine.start_agent();
        // Old volumes have the incarnation that knew of the retirement, so the agent's mark does not help.
        if is_retired && !matches!(self.plan().disaster, Some(Disaster::OldVolumes { .. })) {
            world::until(POLL, || machine.has_reported(since)).await;
            self.record(RunEvent::RetirementHeard);
            self.record_step(HEARD);
        }
        world::until(POLL, || self.is_winding_down()).await;
        machine.kill_agent();
    }

    async fn run_successor(&self) {
        let is_recovering = || self.leader_state().is_some_and(|state| state.is_recovering);
        let machine = self.boot_machine(NEW);
        loop {
            world::until(POLL, is_recovering).await;
            pause(0, 2_000).await;
            self.record(RunEvent::SuccessorReports);
            machine.start_agent();
            world::until(POLL, || self.leader_state().is_some_and(|state| !state.is_recovering))
                .await;
            machine.kill_agent();
        }
    }

    fn boot_machine(&self, machine_id: &str) -> Node {
        let machine = Node::new(self, Role::Scripted, node(WEST, OLD), machine_id);
        machine.boot();
        machine
    }
}
