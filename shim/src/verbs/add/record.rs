//! What an ADD prints, and the ledger record that must be durable before that.

use std::fs::File;
use std::io;
use std::thread::{self, JoinHandle};

use quorate_netconf::cni::Failure;
use quorate_netconf::config::requested;
use quorate_netconf::routes;
use quorate_proto::v1;
use serde_json::Value;

use super::Call;
use crate::durable::Begun;
use crate::ledger::{self, Record};
use crate::session::{EpochPolicy, Session};
use crate::verbs::add_result::result_of;
use crate::verbs::{repeated, tables};
use crate::{failure, host};

/// The creation of the ledger record's file.
pub(super) enum Beginning {
    InThread(JoinHandle<io::Result<Option<Begun>>>),
    /// Without a file, the record is written in one step.
    Done(io::Result<Option<Begun>>),
}

impl Beginning {
    pub(super) fn join(self) -> io::Result<Option<Begun>> {
        let panicked = |_panic| Err(io::Error::other("the thread that created it panicked"));
        match self {
            Beginning::InThread(thread) => thread.join().unwrap_or_else(panicked),
            Beginning::Done(begun) => begun,
        }
    }
}

/// What the ledger keeps beside the cluster's answer: see [`repeated`].
#[derive(Default)]
pub(super) struct Printed {
    pub(super) result: Option<Value>,
    /// The routers of that result, if it is from an earlier ADD.
    pub(super) routers: Vec<String>,
    /// See [`Record::is_first`].
    pub(super) is_first: bool,
    /// See [`Record::was_alone`].
    pub(super) was_alone: bool,
}

impl Call {
    /// The result by the present configuration. That of a claim can come with the lock of [`tables::separate`].
    pub(super) fn new_result(
        &self,
        session: &Session,
        allocation: &v1::Allocation,
    ) -> Result<(Value, Option<File>), Failure> {
        let mut result = result_of(&self.addressing, &allocation.addresses, self.is_claim())?;
        let Some(set_by_driver) = &self.set_by_driver else {
            self.main_plugin.check(&result.routes)?;
            let has_bridge =
                allocation.addresses.iter().any(|it| self.addressing.bridge_address(it).is_some());
            for warning in routes::warnings(&result.routes, &result.ips, has_bridge) {
                tracing::warn!("{warning}");
            }
            return Ok((result.to_json(self.version)?, None));
        };
        requested::check_for_claim(set_by_driver, &result)?;
        let pod_uid = allocation.pod.as_ref().map_or("", |pod| &pod.uid);
        let lock = tables::separate(&session.dir, &self.attachment, pod_uid, &mut result.routes)
            .map_err(|error| {
                failure::of_node(
                    "LEDGER",
                    &self.pools,
                    "check the node's disk; the ADD is retried",
                    &error,
                )
            })?;
        Ok((result.to_json(self.version)?, lock))
    }

    /// What the plugin prints, and what the ledger keeps of it.
    pub(super) fn document(
        &self,
        new: Result<Value, Failure>,
        earlier: Option<&Record>,
        allocation: &v1::Allocation,
    ) -> (Result<Value, Failure>, Printed) {
        let is_claim = self.is_claim();
        if let Some(earlier) = earlier
            && let Some(result) = repeated::result(earlier, allocation, (self.version, is_claim))
        {
            let routers = earlier.routers.iter().cloned().collect();
            let printed = Printed { result: Some(result.clone()), routers, ..Printed::default() };
            return (new.map(|_| result.clone()), printed);
        }
        let result =
            new.as_ref().ok().filter(|new| repeated::needs(new, allocation, is_claim)).cloned();
        (new, Printed { result, ..Printed::default() })
    }

    /// Creates the ledger record's file while the request to the cluster is in flight, because making its name
    /// durable takes as long as writing the content.
    pub(super) fn begin(&self, session: &Session) -> Beginning {
        let (dir, attachment) = (session.dir.clone(), self.attachment.clone());
        let begin = move || ledger::begin(&dir, &attachment);
        if host::simulated().is_some() {
            return Beginning::Done(begin());
        }
        thread::Builder::new().spawn(begin).map_or(Beginning::Done(Ok(None)), Beginning::InThread)
    }

    /// Writes the ledger record. Without it the addresses must not be printed. Returns false if another run removed
    /// its file meanwhile.
    pub(super) fn keep(
        &self,
        session: &mut Session,
        begun: io::Result<Option<Begun>>,
        request: &v1::AllocateRequest,
        (allocation, incarnation): (&v1::Allocation, String),
        Printed { result, routers, is_first, was_alone }: Printed,
    ) -> Result<bool, Failure> {
        let stamp =
            session.stamp(EpochPolicy::Required).map_err(|error| self.epoch_failure(&error))?;
        // The network reaches the node's own cluster by other endpoints, and the agent reports only the main ledger.
        let is_of_node = session.dir.is_of_another_cluster()
            && !incarnation.is_empty()
            && incarnation == session.node.incarnation;
        let as_requested = v1::Allocation {
            attachment: Some(self.attachment.to_wire()),
            pod: request.pod.clone(),
            netns: request.netns.clone(),
            boot_id: request.boot_id.clone(),
            machine_id: request.machine_id.clone(),
            ..allocation.clone()
        };
        let record =
            Record { result, is_first, was_alone, ..Record::of(as_requested, stamp, incarnation) };
        let bridges =
            allocation.addresses.iter().filter_map(|it| self.addressing.bridge_address(it));
        let bridges = Vec::from_iter(bridges.map(|bridge| bridge.to_string()));
        let record =
            record.with_routers(&request.routers).with_routers(&routers).with_routers(&bridges);
        let (dir, begun) = if is_of_node {
            (session.dir.of_node(), begun.map(|_elsewhere| None))
        } else {
            (session.dir.clone(), begun)
        };
        begun.and_then(|begun| ledger::finish(&dir, begun, &record)).map_err(|error| {
            let (remedy, path) = match error.kind() {
                io::ErrorKind::WouldBlock => (
                    "check the node for a slow disk or a frozen plugin; the ADD is retried",
                    dir.ledger().join(record.attachment.file_name()),
                ),
                _ => ("make the state folder writable; the ADD is retried", dir.ledger()),
            };
            let error = format!("{}: {error}", path.display());
            failure::of_node("LEDGER", &self.pools, remedy, &error)
        })
    }
}
