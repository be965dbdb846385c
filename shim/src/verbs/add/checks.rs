//! Where the node's ledger knows better than the cluster, an ADD fails.

use std::time::Duration;

use quorate_bugs::planted;
use quorate_netconf::cni::Failure;
use quorate_proto::v1;

use super::Call;
use crate::attachment::Stamp;
use crate::clock::{Instant, sleep};
use crate::ledger::Record;
use crate::session::Session;
use crate::{failure, machine, users};

/// How long a DEL may take between its release and the removal of its ledger record.
const DEL_ENDS_WITHIN: Duration = Duration::from_millis(200);

impl Call {
    /// Fails while the cluster lacks an attachment that has moved to the node's new name: a repeated ADD would get other
    /// addresses. This comes before the ADD, because its abort would make the agent's report look outdated.
    pub(super) async fn check_rename(&self, session: &mut Session) -> Result<(), Failure> {
        planted!(RepeatsAddAfterRename => return Ok(()));
        if !machine::name::is_renamed(&session.dir, &self.attachment, &session.boot_id) {
            return Ok(());
        }
        let held = session.held(&self.attachment, self.deadline).await;
        if held.map_err(|error| self.call_failure(session, &error))?.is_some() {
            return Ok(());
        }
        let remedy = "retry after the next report of the node's agent";
        let text = "the cluster does not know this container under the node's new name yet";
        Err(failure::of_node("NODE_RENAMED", &self.pools, remedy, &text))
    }

    /// Fails if an attachment would get addresses that it has released since, or only some of its addresses. The
    /// record stays then: the agent's next report starts a recovery with it, or shows the duplicate.
    pub(super) fn check_with_ledger(
        &self,
        earlier: &Record,
        boot_id: &str,
        allocation: &v1::Allocation,
    ) -> Result<(), Failure> {
        if earlier.supersedes(allocation, boot_id) {
            let remedy = "the node's agent reports that, and a recovery begins";
            return Err(failure::of_node("RECOVERING", &self.pools, remedy, &failure::LOST_DATA));
        }
        if earlier.has_more_than(allocation, self.addressing.slots.len()) {
            let text =
                "after a loss of data, the cluster has only some of this interface's addresses";
            return Err(failure::of_node("ADDRESS_TAKEN", &self.pools, "delete the pod", &text));
        }
        Ok(())
    }

    /// Fails if a new address is outside the pod's set. The cluster ignores the set below version 5.
    fn check_set(&self, allocation: &v1::Allocation) -> Result<(), Failure> {
        let set = &self.addressing.among;
        let mut own =
            allocation.addresses.iter().filter_map(|it| it.cidr.split('/').next()?.parse().ok());
        own.find(|it| !set.allows(*it)).map_or(Ok(()), |address| {
            let text = format!("the cluster has assigned {address}, which is not among {set}");
            let remedy = "among needs cluster version 5: run `quoratectl cluster upgrade`";
            Err(failure::of_node("VERSION_UNSUPPORTED", &self.pools, remedy, &text))
        })
    }

    /// Fails if another pod of this node uses an address that the cluster has just assigned, as after a forced release.
    /// Or if the pod must not have the address.
    pub(super) async fn check_new(
        &self,
        session: &Session,
        allocation: &v1::Allocation,
    ) -> Result<(), Failure> {
        self.check_set(allocation)?;
        let new = record_of(allocation);
        let given_up = self.deadline.min(Instant::now() + DEL_ENDS_WITHIN);
        while let Some((other, address)) = users::other_than(&session.dir, &new) {
            if Instant::now() >= given_up {
                let Record { pod_namespace, pod_name, attachment, .. } = other;
                let pod = match pod_namespace == new.pod_namespace {
                    true => format!("pod {pod_namespace}/{pod_name}"),
                    false => "another namespace".to_owned(),
                };
                let text = format!(
                    "the cluster has assigned {address}, but container {} of {pod} on this node uses it",
                    attachment.container_id
                );
                let remedy = "the node's agent reports that, and the ADD is retried";
                return Err(failure::of_node(failure::ADDRESS_IN_USE, &self.pools, remedy, &text));
            }
            sleep(DEL_ENDS_WITHIN / 10).await;
        }
        Ok(())
    }
}

/// The record that an allocation would get, to compare it with those of the ledger.
pub(super) fn record_of(allocation: &v1::Allocation) -> Record {
    Record::of(allocation.clone(), Stamp { epoch: 0, boot_ns: 0 }, String::new())
}
