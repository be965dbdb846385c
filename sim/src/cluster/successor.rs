//! A machine is retired but runs on, and another one takes its name. After the loss of all disks, that successor is silent
//! for a while, and the recovery must wait for it. Neither has pods.

use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::{RetireNode, command::Command};
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;
use rand::Rng;

use super::Cluster;
use super::enrolment::{WEST, node};
use super::operator::{NAME, timed};
use crate::client::call::{CallError, classify};
use crate::client::pause;
use crate::event::RunEvent;
use crate::plan::Disaster;
use crate::runtime::world;

/// Deadline of a call.
const PATIENCE: Duration = Duration::from_millis(500);
/// The name of the node, and the id of its first machine.
const OLD: &str = "reused";
/// The id of the second one.
const NEW: &str = "new";

/// The step of a machine that knows more than the cluster.
pub(crate) const REMEMBERED: &str = "recovery: a machine remembers its lost retirement";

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
        // Old volumes have the incarnation that knew of the retirement, so the mark does not help.
        let mut is_news =
            is_retired && !matches!(self.plan().disaster, Some(Disaster::OldVolumes { .. }));
        let mut mark = None;
        loop {
            if self.report_of(OLD, &mut mark).await.is_some() && std::mem::take(&mut is_news) {
                self.record(RunEvent::RetirementHeard);
            }
            pause(100, 400).await;
        }
    }

    async fn run_successor(&self) {
        let is_recovering = || self.leader_state().is_some_and(|state| state.is_recovering);
        loop {
            world::until(PATIENCE, is_recovering).await;
            pause(0, 2_000).await;
            self.record(RunEvent::SuccessorReports);
            self.report_of(NEW, &mut None).await;
        }
    }

    /// Reports an empty ledger, and keeps the mark as `shim/agent/src/retirement.rs` does. `None` if a call fails.
    async fn report_of(&self, machine: &str, mark: &mut Option<String>) -> Option<()> {
        let (node, machine_id) = (self.reused_node(), machine.to_owned());
        let opening = v1::ReportRequest { node, machine_id, more: true, ..Default::default() };
        let answer = match self.send_report(opening.clone()).await {
            Err(mut error) if error.reason == Some(Reason::NodeRetired) => {
                *mark = Some(error.metadata.remove("incarnation")?);
                return None;
            }
            answer => answer.ok()?,
        };
        let incarnation = answer.header?.incarnation;
        if let Some(is_retired) = answer.retired {
            *mark = is_retired.then(|| incarnation.clone());
        }
        let remembers = mark.as_ref().is_some_and(|by| *by != incarnation);
        if remembers {
            self.record_step(REMEMBERED);
        }
        let unclear = remembers || answer.retired == Some(true);
        let last = v1::ReportRequest { more: false, incarnation, unclear, ..opening };
        self.send_report(last).await.ok().map(drop)
    }

    async fn send_report(&self, part: v1::ReportRequest) -> Result<v1::ReportResponse, CallError> {
        let seat = world::rng(|rng| rng.random_range(0..self.size()));
        let mut client = IpamClient::new(self.net().channel(0, NAME, &self.address(seat)));
        let answer = client.report(timed(part, PATIENCE)).await;
        answer.map(tonic::Response::into_inner).map_err(|status| classify(&status))
    }
}
