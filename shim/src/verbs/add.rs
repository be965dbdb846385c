//! ADD: gets addresses that a majority has committed, records them on the node, then prints them.

mod checks;
mod doubt;
mod wire;

use std::fs::File;
use std::io;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorate_bugs::planted;
use quorate_client::{CallError, Effect, Reason};
use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::{Code, Failure, Version};
use quorate_netconf::config::remark::Level;
use quorate_netconf::config::settings::ADD_BUDGET;
use quorate_netconf::config::{Addressing, requested};
use quorate_netconf::routes;
use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_proto::{resource_claim, v1};
use serde_json::Value;

use self::wire::{Known, Others};
use super::add_result::result_of;
use super::call_summary::CallSummary;
use super::{Invocation, repeated, tables};
use crate::attachment::Attachment;
use crate::clock::Instant;
use crate::deliver::{self, Bounds};
use crate::durable::Begun;
use crate::ledger::{self, End, Record};
use crate::machine::{self, Changed, epoch, rewind};
use crate::session::{self, EpochPolicy, Reached, Session, StampedError};
use crate::spool::{self, Entry, PendingCall};
use crate::{breaker, clusters, failure, host, imported, kernel, log};

/// How many spooled calls an ADD delivers: few enough not to delay a pod's start.
const DELIVERY: Bounds = Bounds { entries: 4, time: Duration::from_millis(200) };
/// Most epochs that one ADD begins. More than one is needed if another run raises the epoch at the same time.
const MAX_EPOCHS: u32 = 2;
/// Most older sandboxes that one ADD names. More than one is needed if a late ADD of another one comes in between.
const MAX_REPLACED_SANDBOXES: u32 = 3;

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<Value, Failure> {
    // An ADD that went on beside the next agent could overwrite the record of a later pod.
    if invocation.env.is_from_agent() && !kernel::end_with_parent() {
        return Err(Failure::new(Code::TryAgain, "TRY_AGAIN: the agent has ended"));
    }
    let args = Args::parse(&invocation.env.args)?;
    let addressing = Addressing::parse(&mut invocation.network, &args)?;
    if invocation.network.remarks.iter().any(|remark| remark.level == Level::Warning) {
        // The pod starts all the same, so only the agent's metrics show this.
        summary.degraded_reason = "CONFIG_WARNING";
    }
    log::warnings(&mut invocation.network);
    let version = invocation.network.version;
    let netns = kernel::netns(&invocation.env.netns);
    if kernel::is_own(&netns) && !invocation.env.netns_override {
        let msg = "CNI_NETNS is the plugin's own network namespace: pass that of the container";
        return Err(Failure::new(Code::Netns, msg).with_details(netns.path));
    }
    let set_by_driver = resource_claim::name(&netns).map(|_| args.ip.clone());
    if addressing.slots.is_empty() {
        return Ok(result_of(&addressing, &[], false)?.to_json(version)?);
    }
    let pools = addressing.label();
    let node = invocation
        .node()
        .map_err(|error| failure::of_node("NODE_FILE", &pools, error.problem.remedy(), &error))?;
    machine::check(&node, &invocation.node_file())
        .map_err(|changed| failure::of_node(Changed::REASON, &pools, Changed::REMEDY, &changed))?;
    let configured = invocation.network.add_timeout.or(node.add_timeout());
    let budget = configured.unwrap_or(ADD_BUDGET);
    let mut session = Session::open(node, invocation.context(budget))
        .map_err(|error| failure::of_node("NODE_FILE", &pools, error.remedy(), &error))?;
    let is_cut_short = session.breaker.is_open() && budget > breaker::ADD_BUDGET;
    let budget = if is_cut_short { breaker::ADD_BUDGET } else { budget };
    let call = Call {
        attachment: machine::name::owner_of(
            &session.dir,
            invocation.attachment(),
            session.node.identity(),
            &session.node.machine_id,
        ),
        deadline: invocation.deadline(budget),
        is_cut_short,
        version,
        netns: netns.path.clone(),
        addressing,
        pools,
        set_by_driver,
    };
    if let Some(living) = ledger::other_netns(&session.dir, &call.attachment, &netns) {
        let (container, given, living) = (&invocation.env.container_id, &netns.path, &living.path);
        let text = format!(
            "container {container} already has addresses in network namespace {living}, which still exists; this ADD \
             is for {given}"
        );
        let remedy = "send its DEL first, or use another CNI_CONTAINERID";
        return Err(failure::of_node("CONTAINER_IN_USE", &call.pools, remedy, &text));
    }
    clusters::record_servers(&session.dir, &invocation.network.servers);
    let outcome = call.run(&mut session, args, netns, summary).await;
    summary.add_session(&session);
    outcome
}

/// The creation of the ledger record's file.
enum Beginning {
    InThread(JoinHandle<io::Result<Option<Begun>>>),
    /// Without a file, the record is written in one step.
    Done(io::Result<Option<Begun>>),
}

impl Beginning {
    fn join(self) -> io::Result<Option<Begun>> {
        let panicked = |_panic| Err(io::Error::other("the thread that created it panicked"));
        match self {
            Beginning::InThread(thread) => thread.join().unwrap_or_else(panicked),
            Beginning::Done(begun) => begun,
        }
    }
}

/// What one ADD needs to call the cluster.
struct Call {
    attachment: Attachment,
    deadline: Instant,
    /// Whether the breaker reduced the time limit.
    is_cut_short: bool,
    version: Version,
    /// Path of the pod's network namespace.
    netns: String,
    addressing: Addressing,
    /// The requested pools and ranges, for messages.
    pools: String,
    /// Only for a claim: the requested addresses, which its driver sets in any case.
    set_by_driver: Option<String>,
}

/// What the ledger keeps beside the cluster's answer: see [`repeated`].
#[derive(Default)]
struct Printed {
    result: Option<Value>,
    /// The routers of that result, if it is from an earlier ADD.
    routers: Vec<String>,
    /// See [`Record::is_first`].
    is_first: bool,
    /// See [`Record::was_alone`].
    was_alone: bool,
}

/// How one attempt to get addresses has ended, unless the ADD fails.
enum Attempt {
    /// With this result.
    Done(Value),
    /// A device or another pod uses an address. The attempt is undone, and the next one gets another address.
    GaveWay,
}

impl Call {
    fn is_claim(&self) -> bool {
        self.set_by_driver.is_some()
    }

    async fn run(
        &self,
        session: &mut Session,
        args: Args,
        netns: v1::Netns,
        summary: &mut CallSummary,
    ) -> Result<Value, Failure> {
        if self.is_claim() {
            let delivery = deliver::for_claim(session, &self.attachment, self.deadline).await;
            delivery.map_err(|error| self.call_failure(session, &error))?;
        } else {
            deliver::for_attachment(session, &self.attachment, DELIVERY).await;
        }
        self.check_rename(session).await?;
        let request = request(session, &self.attachment, &self.addressing, args, netns);
        // The time limit ends this, since each attempt waits for a probe or for the cluster.
        loop {
            match self.attempt(session, &request, summary).await? {
                Attempt::Done(result) => return Ok(result),
                Attempt::GaveWay => session.take_next_stamp(),
            }
        }
    }

    async fn attempt(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let beginning = self.begin(session);
        if let Some(pod) = &request.pod {
            imported::wait_for_predecessor(&session.dir, pod, self.deadline).await;
        }
        let mut answer = self.allocate(session, request).await;
        // If the ADD failed, dropping the begun file removes it.
        let begun = beginning.join();
        for _epoch in 0..MAX_EPOCHS {
            let Err(StampedError::Call(refusal)) = &answer else { break };
            // Whether the ADD took effect follows from its own refusal, not from the calls below.
            let effect = refusal.effect;
            let started_over =
                match rewind::is_proved(session, refusal, &self.attachment, self.deadline).await {
                    Ok(false) => break,
                    Ok(true) => rewind::start_over(session, self.deadline).await,
                    Err(error) => Err(error.into()),
                };
            answer = match started_over {
                // A DEL has ended the attachment meanwhile. It did so in the old epoch, so in the new one this ADD
                // would succeed wrongly.
                Ok(()) if !ledger::is_expected(&session.dir, &self.attachment) => break,
                Ok(()) => self.allocate(session, request).await,
                Err(StampedError::Call(error)) => Err(CallError { effect, ..error }.into()),
                Err(error) => Err(error),
            };
        }
        let response = self.judge(session, answer)?;
        self.finish(session, begun, request, response, summary).await
    }

    /// Checks and records the cluster's answer, and returns what to print.
    async fn finish(
        &self,
        session: &mut Session,
        begun: io::Result<Option<Begun>>,
        request: &v1::AllocateRequest,
        response: v1::AllocateResponse,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let incarnation = response.header.unwrap_or_default().incarnation;
        let allocation = response.allocation.unwrap_or_default();
        // If the client had to send this ADD twice, the cluster does not call the second answer fresh.
        let fresh =
            response.fresh || allocation.made.is_some_and(|made| made.boot_ns == session.boot_ns());
        let earlier = if fresh && !self.is_claim() {
            Ok(None)
        } else {
            ledger::read(&session.dir.ledger().join(self.attachment.file_name()))
        };
        let is_first = self.is_claim() && fresh && matches!(earlier, Ok(None));
        planted!(AbortsRepeatedAdd => let is_first = self.is_claim() && matches!(earlier, Ok(None)));
        let earlier = earlier.ok().flatten().filter(|_| !fresh);
        if let Some(earlier) = &earlier {
            self.check_with_ledger(earlier, &session.boot_id, &allocation)?;
        }
        summary.addresses = allocation.addresses.iter().map(|held| held.cidr.clone()).collect();
        self.warn_of_given(&allocation, summary);
        if fresh && let Err(failure) = self.check_unused(session, &allocation).await {
            drop(begun);
            self.undo(session, &[]).await;
            return Err(failure);
        }
        // Without a record the plugin has not printed these addresses, even if an earlier run has got them.
        let known = Known {
            sources: response.sources,
            is_vacated: response.vacated,
            doubt: response.doubt,
        };
        let was_alone = match &earlier {
            Some(earlier) => earlier.was_alone,
            None => match self.find_others(session, &allocation, known, summary).await {
                Ok(Others::Devices(answers)) => {
                    drop(begun);
                    return self.give_way(session, &answers, fresh, summary).await;
                }
                Ok(others) => matches!(others, Others::None),
                Err(doubt) => {
                    drop(begun);
                    return self.give_up(session, &doubt, fresh).await;
                }
            },
        };
        let was_expected = ledger::is_expected(&session.dir, &self.attachment);
        let (new, tables_lock) = match self.new_result(session, &allocation) {
            Ok((result, lock)) => (Ok(result), lock),
            Err(failure) => (Err(failure), None),
        };
        // The tables that a claim had in its last pod may be in use in this one.
        let is_same_pod =
            |it: &Record| allocation.pod.as_ref().is_none_or(|pod| pod.uid == it.pod_uid);
        let earlier = earlier.filter(|it| tables_lock.is_none() || is_same_pod(it));
        let (document, printed) = self.document(new, earlier.as_ref(), &allocation);
        let printed = Printed { is_first, was_alone, ..printed };
        let kept = self.keep(session, begun, request, (&allocation, incarnation), printed);
        drop(tables_lock);
        let outcome = match kept {
            Ok(is_alone) if !(was_expected && is_alone) && self.forget_if_ended(session).await => {
                let text = "a DEL released the addresses while this ADD was running";
                Err(failure::of_node("FENCED", &self.pools, "retry with a new ADD", &text))
            }
            Ok(_) => document,
            Err(failure) => Err(failure),
        };
        match outcome {
            Ok(_) => drop(deliver::all(session, DELIVERY).await),
            Err(_) if fresh => drop(self.undo(session, &[]).await),
            // The record may have this stamp now. After a recovery, an abort would then release addresses in use.
            Err(_) => {}
        }
        outcome.map(Attempt::Done)
    }

    /// Leaves the addresses to the devices that have answered for them.
    async fn give_way(
        &self,
        session: &mut Session,
        answers: &[v1::ProbeAnswer],
        fresh: bool,
        summary: &mut CallSummary,
    ) -> Result<Attempt, Failure> {
        let kept_back = if fresh { self.undo(session, answers).await } else { None };
        if kept_back.is_none() || !self.may_take_next(answers) {
            return Err(self.answered_failure(answers, kept_back.as_deref()));
        }
        for v1::ProbeAnswer { address, mac, .. } in answers {
            tracing::warn!(address, mac, "a device uses the address; asking for another one");
        }
        summary.degraded_reason = ADDRESS_ANSWERS;
        Ok(Attempt::GaveWay)
    }

    fn warn_of_given(&self, allocation: &v1::Allocation, summary: &mut CallSummary) {
        for warning in
            allocation.addresses.iter().filter_map(|a| self.addressing.warning_of_given(a))
        {
            tracing::warn!("{warning}");
            summary.degraded_reason = "CONFIG_WARNING";
        }
    }
}

fn request(
    session: &Session,
    attachment: &Attachment,
    addressing: &Addressing,
    args: Args,
    netns: v1::Netns,
) -> v1::AllocateRequest {
    v1::AllocateRequest {
        attachment: Some(attachment.to_wire()),
        netns: Some(netns),
        boot_id: session.boot_id.clone(),
        machine_id: session.node.machine_id.clone(),
        replaces: Some(String::new()),
        is_in_ledger: session.dir.ledger().join(attachment.file_name()).exists(),
        ..addressing.request(args)
    }
}

impl Call {
    /// Sends the ADD. If an older sandbox of the pod has the addresses, sends it again with that sandbox's id: this
    /// shows the cluster that the ADD is not a late one from before the node was restored from a snapshot.
    async fn allocate(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
    ) -> Result<v1::AllocateResponse, StampedError> {
        let mut answer = self.send(session, request).await;
        // Another claim of the pod is not an older sandbox: it goes on using its addresses.
        if self.is_claim() {
            return answer;
        }
        for _replaced in 0..MAX_REPLACED_SANDBOXES {
            let Err(StampedError::Call(refusal)) = &answer else { break };
            let Some(older) = refusal.metadata.get("replaces").cloned() else { break };
            let is_unknown = refusal.effect == Effect::Unknown;
            let request = v1::AllocateRequest { replaces: Some(older), ..request.clone() };
            answer = self.send(session, &request).await;
            if let (true, Err(StampedError::Call(error))) = (is_unknown, &mut answer) {
                error.effect = Effect::Unknown;
            }
        }
        answer
    }

    async fn send(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
    ) -> Result<v1::AllocateResponse, StampedError> {
        session
            .stamped(EpochPolicy::Required, self.deadline, async |client, stamp, left| {
                let request = v1::AllocateRequest { stamp: Some(stamp), ..request.clone() };
                client.allocate(request, left).await
            })
            .await
    }

    /// Turns a failed request into a CNI error. If the request may have taken effect, its abort is spooled first, so
    /// that the address is released later.
    fn judge(
        &self,
        session: &mut Session,
        answer: Result<v1::AllocateResponse, StampedError>,
    ) -> Result<v1::AllocateResponse, Failure> {
        match answer {
            Ok(response) => Ok(response),
            Err(StampedError::Epoch(error)) => Err(self.epoch_failure(&error)),
            Err(StampedError::Call(error)) => {
                planted!(AddressOnTimeout if error.effect != Effect::Refused => return Ok(crate::planted::guess(&self.attachment)));
                if error.effect == Effect::Unknown {
                    self.spool_abort(session);
                }
                Err(self.call_failure(session, &error))
            }
        }
    }

    fn call_failure(&self, session: &Session, error: &CallError) -> Failure {
        if self.is_claim() && error.reason == Some(Reason::Superseded) {
            let remedy = "give each claim of this device its own profile";
            let text = "another claim of this pod has the same device and profile, and both would get one address";
            let refusal = failure::of_node("ADDRESS_TAKEN", &self.pools, remedy, &text);
            return Failure { code: Code::AddressTaken, ..refusal };
        }
        let is_cut_short = self.is_cut_short && session::reached(error) == Reached::NoMajority;
        failure::of_add(error, &self.pools, is_cut_short.then(|| session.breaker.closes_in()))
    }

    /// The result by the present configuration. That of a claim can come with the lock of [`tables::separate`].
    fn new_result(
        &self,
        session: &Session,
        allocation: &v1::Allocation,
    ) -> Result<(Value, Option<File>), Failure> {
        let mut result = result_of(&self.addressing, &allocation.addresses, self.is_claim())?;
        let Some(set_by_driver) = &self.set_by_driver else {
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
    fn document(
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

    fn epoch_failure(&self, error: &epoch::Error) -> Failure {
        failure::of_node("EPOCH", &self.pools, error.remedy(), error)
    }

    /// Spools the abort of this ADD. Returns whether that succeeded.
    fn spool_abort(&self, session: &mut Session) -> bool {
        let stamp = match session.stamp(EpochPolicy::Required) {
            Ok(stamp) => stamp,
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot spool the abort of this ADD; its addresses are released by the DEL"
                );
                return false;
            }
        };
        let entry = Entry {
            call: PendingCall::Abort,
            attachment: self.attachment.clone(),
            stamp,
            boot_id: session.boot_id.clone(),
            previous: Vec::new(),
        };
        match spool::put(&session.dir, &entry) {
            Ok(_name) => session.spooled = true,
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot spool the abort of this ADD; its addresses are released by the DEL"
                );
            }
        }
        session.spooled
    }

    /// Creates the ledger record's file while the request to the cluster is in flight, because making its name
    /// durable takes as long as writing the content.
    fn begin(&self, session: &Session) -> Beginning {
        let (dir, attachment) = (session.dir.clone(), self.attachment.clone());
        let begin = move || ledger::begin(&dir, &attachment);
        if host::simulated().is_some() {
            return Beginning::Done(begin());
        }
        thread::Builder::new().spawn(begin).map_or(Beginning::Done(Ok(None)), Beginning::InThread)
    }

    /// Writes the ledger record. Without it the addresses must not be printed. Returns false if another run removed
    /// its file meanwhile.
    fn keep(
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

    /// After a DEL has met this ADD, only the cluster knows which came last. If the attachment has ended, this removes
    /// the record again and returns true. Without an answer the record stays for the agent.
    async fn forget_if_ended(&self, session: &mut Session) -> bool {
        let held = session.held(&self.attachment, self.deadline).await;
        let has_ended = matches!(held, Ok(None));
        if has_ended {
            self.forget(session);
        }
        has_ended
    }

    /// Removes the record, unless a later ADD has replaced it.
    fn forget(&self, session: &mut Session) {
        if let Ok(stamp) = session.stamp(EpochPolicy::Required) {
            let (attachment, boot_id) = (&self.attachment, &session.boot_id);
            session.forget(&End { attachment, stamp, boot_id, released: &[] });
        }
    }

    /// Releases the addresses that this ADD has assigned and cannot use. Returns those of `answers` that the cluster keeps
    /// back, if it has answered.
    async fn undo(
        &self,
        session: &mut Session,
        answers: &[v1::ProbeAnswer],
    ) -> Option<Vec<String>> {
        if self.is_claim() {
            // See `Record::must_go_before_release`.
            self.forget(session);
        }
        let wire = self.attachment.to_wire();
        let boot_id = session.boot_id.clone();
        let answer = session
            .stamped(EpochPolicy::Required, self.deadline, async |client, stamp, left| {
                let request = v1::AbortRequest {
                    caller: None,
                    attachment: Some(wire.clone()),
                    stamp: Some(stamp),
                    spooled: false,
                    boot_id: boot_id.clone(),
                    answers: answers.to_vec(),
                };
                client.abort(request, left).await
            })
            .await;
        let forget = match &answer {
            Ok(response) => !response.released.is_empty(),
            Err(error) => {
                tracing::warn!(%error, "cannot deliver the abort of this ADD; spooling it");
                // The spooled abort replaces the ledger record.
                self.spool_abort(session)
            }
        };
        if forget {
            self.forget(session);
        }
        answer.ok().map(|response| response.kept_back)
    }
}
