//! What faults do to a machine, and what an operator does about it. Each returns false if it had no effect.

use std::time::Duration;

use super::files::Files;
use super::process::BootClock;
use super::{Node, RENAMED, Role};
use crate::cluster::deleted;
use crate::event::{Attachment, RunEvent};
use crate::runtime::world;
use crate::wire::from_wire;

/// How often an operator looks whether the time for the next step has come.
const POLL: Duration = Duration::from_millis(50);
/// Longer than the ADD of a claim can last.
const ADD_OF_CLAIM: Duration = Duration::from_secs(2);

impl Node {
    /// Cuts the node's power, and boots it again after `away`.
    pub async fn reboot(&self, away: Duration) -> bool {
        if !self.power_off(false) {
            return false;
        }
        world::sleep(away).await;
        self.boot();
        true
    }

    /// Ends the node for good. An operator retires it after `until`.
    pub async fn die(&self, until: Duration) -> bool {
        if !self.power_off(true) {
            return false;
        }
        world::sleep(until).await;
        let node = self.clone();
        // Not awaited: the fault must end even if there is no majority to retire the node.
        world::spawn(0, async move {
            let cluster = node.cluster();
            if cluster.plan().deletes_nodes && cluster.plan().disaster.is_none() {
                world::sleep(deleted::HEAD_START).await;
            }
            let is_retired = cluster.retire(&node.name()).await.is_ok();
            node.state().retired = is_retired;
        });
        true
    }

    pub(crate) fn power_off(&self, for_good: bool) -> bool {
        let ran = self.stop_programs();
        if ran {
            self.state().dead |= for_good;
            self.record(RunEvent::NodeDied { node: self.name(), for_good });
        }
        ran
    }

    /// Deletes some of epoch, spool and ledger, chosen by `pick`.
    pub fn lose_files(&self, pick: u64) -> bool {
        let [epoch, spool, ledger] = [1, 2, 4].map(|bit| pick & bit == 0);
        if ledger {
            self.note_loss_of_ledger();
        }
        let all = [(epoch, "state/epoch"), (spool, "state/spool"), (ledger, "state/ledger")];
        all.into_iter().filter(|(is_picked, name)| *is_picked && self.files().remove(name)).count()
            > 0
    }

    fn note_loss_of_ledger(&self) {
        let lost = self.files().ledger().into_iter().map(|record| record.attachment.container_id);
        self.state().lost_records.extend(lost);
    }

    /// Whether a fault has deleted the ledger while it had this attachment.
    pub(crate) fn has_lost_record_of(&self, attachment: &Attachment) -> bool {
        self.state().lost_records.contains(&attachment.container)
    }

    /// Deletes the whole state folder while pods run. The agent notices that its mount is gone, and restarts. The fault lasts
    /// until the agent has written the ledger again: a claim is lost for good if the cluster loses it meanwhile. That takes
    /// until its pod runs, so no guarantee covers the claims of pods without a sandbox.
    pub async fn lose_state_folder(&self) -> bool {
        self.note_loss_of_ledger();
        let is_lost = self.files().remove("state");
        self.restart_agent().await;
        let plan = self.cluster().plan();
        let names_pods = plan.claims.is_none_or(|claims| claims.names_pods);
        let since = if names_pods { world::now() } else { world::after(ADD_OF_CLAIM) };
        world::until(POLL, || self.is_dead() || self.state().passed >= since).await;
        while !self.is_dead() && self.sweep_empty_records() {
            let since = world::now();
            world::until(POLL, || self.is_dead() || self.state().passed >= since).await;
        }
        let bound = Vec::from_iter(self.claim_pods().bound.values().cloned());
        for pod in bound.iter().filter(|_| plan.disaster.is_some()) {
            let must_wait = names_pods || self.files().has_spooled(&pod.attachment);
            if must_wait && self.files().record(&pod.attachment).is_none() {
                self.take_down(&pod.attachment);
            }
        }
        is_lost
    }

    /// A repeated ADD that is killed leaves an empty file in place of a running pod's lost record. The agent removes that after
    /// ten minutes, which no run lasts. Returns whether there was one.
    fn sweep_empty_records(&self) -> bool {
        let running = self.with_boot(|boot| boot.containers.up.clone()).unwrap_or_default();
        let empty = Vec::from_iter(running.iter().filter(|it| self.files().has_empty_record(it)));
        empty.iter().for_each(|it| self.files().lose_record(it));
        !empty.is_empty()
    }

    /// Puts the machine back to a snapshot with its memory. After the snapshot it is suspended for a day and then runs for
    /// `lives_on`, before all of that is undone on it. Its programs and pods start again.
    pub async fn return_to_snapshot(&self, lives_on: Duration) -> bool {
        let (boot_id, boot_ns, snapshot) = (self.boot_id(), self.boot_ns(), Files::new());
        snapshot.copy_from(self.files());
        self.with_boot(|boot| boot.clock.suspend());
        world::sleep(lives_on).await;
        let containers = self.with_boot(|boot| boot.containers.restarted());
        let Some(containers) = containers.filter(|_| self.boot_id() == boot_id) else {
            return false;
        };
        self.stop_programs();
        // No pod of the snapshot runs again. A sandbox shows that by its network namespace; a claim that has given up its
        // addresses since is released again.
        for record in snapshot.ledger() {
            let of = from_wire(&record.attachment.to_wire());
            if of.is_claim()
                && self.files().record(&of).is_none_or(|last| last.addresses != record.addresses)
            {
                snapshot.lose_record(&of);
            }
        }
        self.files().copy_from(&snapshot);
        self.start_programs(boot_id, BootClock::returned_to(boot_ns), containers);
        true
    }

    /// Boots a copy of the disk with a machine id of its own, as guides to cloning advise, and without an agent.
    pub async fn clone_disk(&self) -> bool {
        let copy = self.copy();
        copy.state().machine_id.push_str("-clone");
        copy.boot();
        self.end_sandboxes_on(&copy).await
    }

    /// Runs an exact copy of the disk on other hardware for a while, with its agent.
    pub async fn run_copy(&self, lasts: Duration) -> bool {
        let copy = self.copy();
        copy.boot();
        copy.start_agent();
        let has_effect = self.end_sandboxes_on(&copy).await;
        world::sleep(lasts).await;
        copy.stop_programs();
        has_effect
    }

    /// Other hardware with the same disk.
    fn copy(&self) -> Node {
        let state = self.state();
        let copy = Node::new(self.cluster(), Role::Scripted, state.name.clone(), &state.machine_id);
        copy.state().hardware_id = format!("board-{}", world::now());
        copy.files().copy_from(self.files());
        copy
    }

    /// The container runtime of a copy ends the sandboxes that it finds on the disk. True if some still run on this node.
    async fn end_sandboxes_on(&self, copy: &Node) -> bool {
        // The DELs of imported sandboxes go to whereabouts.
        let given = copy.files().ledger().into_iter().filter(|record| !record.imported);
        let found: Vec<Attachment> =
            given.map(|record| from_wire(&record.attachment.to_wire())).collect();
        let any_runs = found.iter().any(|one| self.has_netns(&one.container));
        for attachment in &found {
            copy.del(attachment, false).await;
        }
        any_runs
    }

    /// Restarts the agent under another name while the pods run on. Once they have ended, an operator retires the old name.
    pub async fn rename(&self) -> bool {
        // The judges know the pod of a plugin that is starting under the old name.
        world::until(POLL, || self.state().plugin_starts < world::now()).await;
        let (node, old) = (self.clone(), self.name());
        if !self.lives() {
            return false;
        }
        self.state().earlier_names.push(old.clone());
        if world::chance(50) {
            // The ledger then has the new name well before the cluster.
            self.state().loses_reports_until = world::after(Duration::from_millis(500));
        }
        self.take_new_name();
        world::spawn(0, async move {
            world::until(POLL, || node.is_dead() || node.is_winding_down() && node.is_quiet())
                .await;
            if node.cluster().retire(&old).await.is_ok() {
                node.state().earlier_names.retain(|name| *name != old);
            }
        });
        true
    }

    /// Restarts the agent under another name. That is done at once, so that the node file always has the name under which the
    /// judges know new pods.
    pub(crate) fn take_new_name(&self) {
        self.state().name.name.push_str(RENAMED);
        self.kill_agent();
        self.start_agent();
    }

    /// The names that this machine has had, and that Kubernetes has deleted.
    pub(crate) fn earlier_names(&self) -> Vec<String> {
        self.state().earlier_names.clone()
    }

    /// Installs the machine again, with an empty disk and a new machine id. An operator retires the old id meanwhile.
    pub async fn reinstall(&self, away: Duration) -> bool {
        if !self.power_off(false) {
            return false;
        }
        self.files().copy_from(&Files::new());
        let (node, old) = (self.clone(), self.state().machine_id.clone());
        self.state().machine_id.push_str("-next");
        world::spawn(0, async move {
            let retire = async || {
                node.cluster().retire_machine(&node.name(), &old).await.unwrap_or_default()
            };
            retire().await;
            // A restore may have undone that.
            world::until(POLL, || node.is_winding_down()).await;
            retire().await;
        });
        world::sleep(away).await;
        self.boot();
        true
    }

    /// New hardware takes the name of the node. The old machine is retired, and switched on again during a recovery, while
    /// the agent of the new one hangs.
    pub async fn replace(&self, away: Duration) -> bool {
        if !self.lives() {
            return false;
        }
        let (old, new) = (self.copy(), self.clone());
        std::mem::swap(&mut self.state().hardware_id, &mut old.state().hardware_id);
        old.state().boots = self.state().boots;
        world::spawn(0, async move {
            world::until(POLL, || old.cluster().is_recovering()).await;
            old.boot();
            old.start_agent();
            new.hang_agent(away).await;
            world::until(POLL, || !old.cluster().is_recovering()).await;
            old.stop_programs();
        });
        self.reinstall(away).await
    }
}
