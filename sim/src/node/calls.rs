//! The calls of plugin and agent: sends them through the simulated network, and records them for the judges.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_client::{CallError, Effect, Options, Reason};
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;
use quorate_shim::client::{Replicas, Reply};
use quorate_shim::relay::Relay;
use tonic::Status;

use super::process::Process;
use super::relay::{BYPASSED, PASSED_ON};
use super::transport::{self, error_of, of_read};
use super::{Node, Role};
use crate::cluster::operator::{revision as revision_of, timed};
use crate::event::{Action, Answer, Attachment, CallId, Moment, Probed, RunEvent};
use crate::event_log::EventLog;
use crate::pods::lan;
use crate::runtime::world;
use crate::wire::{from_wire, given_rows, revision, without_prefix};

const LIST_KEPT: &str = "agent: an unchanged list is not sent";
const PIN_REFUSED: &str = "plugin: an ADD is refused until the new incarnation is pinned";
const NEW_EPOCH: &str = "node: begins a new epoch because its clock went back";
const NEWER_FOUND: &str = "plugin: asks about the sandbox that superseded an ADD";
const FOUND: &str = "agent: recorded a container that no import named";
const CONFIRMED: &str = "agent: confirmed an import";
const DROPPED: &str = "agent: dropped an address of a returned range";
const RELEASED: &str = "agent: released an import after its DEL";
const ENROLLED: &str = "agent: enrols";
const RENEWED: &str = "agent: renews a certificate that the cluster has lost";
/// What a campaign must have seen of these calls.
pub(crate) const STEPS: [&str; 10] = [
    LIST_KEPT,
    PIN_REFUSED,
    NEW_EPOCH,
    NEWER_FOUND,
    FOUND,
    CONFIRMED,
    DROPPED,
    RELEASED,
    ENROLLED,
    RENEWED,
];

/// A call whose beginning is recorded. If it is dropped, its caller has died.
pub(super) struct OpenCall(Option<(EventLog, CallId)>);

impl OpenCall {
    pub(super) fn end(mut self, answer: Answer) {
        self.record_end(answer);
    }

    fn record_end(&mut self, answer: Answer) {
        if let Some((log, call)) = self.0.take().filter(|_| world::is_running()) {
            log.record(RunEvent::CallEnded { call, answer });
        }
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.record_end(Answer::CallerDied);
    }
}

/// A client of one process.
pub(super) struct Connection {
    process: Arc<Process>,
    options: Options,
    way: Way,
    attempts: AtomicU32,
}

/// How a client reaches the replicas.
pub(super) enum Way {
    Direct,
    /// It tries the agent first.
    Relay(Arc<Relay>),
    /// It is the agent's, for one attempt of a plugin's call. The judges see only that call.
    ForPlugin,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Connection({})", self.node().name())
    }
}

/// Sends a request of the service `Ipam`. With `pinned`, it has the incarnation of the connection. With `relayed`, it also
/// goes through the agent.
macro_rules! send {
    ($own:ident.$method:ident(relayed $request:ident, $budget:ident) $($rest:tt)*) => {{
        match &$own.way {
            Way::Relay(relay) => {
                let before = relay.attempts();
                let call = relay.call($request.clone(), $budget, |request, left| async move {
                    if relay.attempts() > before {
                        $own.node().note(BYPASSED);
                    }
                    send!($own.$method(pinned request, left) $($rest)*)
                });
                Box::pin(call).await
            }
            Way::Direct | Way::ForPlugin => send!($own.$method(pinned $request, $budget) $($rest)*),
        }
    }};
    ($own:ident.$method:ident(pinned $request:ident, $budget:ident) $($rest:tt)*) => {{
        let mut request = $request.clone();
        request.caller = Some($own.caller(request.caller));
        let answer = send!($own.$method(request, $budget) $($rest)*);
        answer.inspect(|it| $own.check_time(request.caller.as_ref(), it.header.as_ref()))
    }};
    ($own:ident.$method:ident($request:ident, $budget:ident) $(unless $is_held:expr)?) => {{
        let attempt = |wire, limit| {
            $own.attempts.fetch_add(1, Relaxed);
            let admitted = $own.node().cluster().admit($own.options.tls.as_ref(), &$request);
            $(let admitted = if $is_held { Err(Status::unavailable("the call is held back")) } else { admitted };)?
            let request = admitted.map(|()| timed(Clone::clone(&$request), limit));
            async move { Ok(IpamClient::new(wire).$method(request?).await?.into_inner()) }
        };
        transport::call($own.node(), ($budget, $own.options.max_attempts), attempt, |answer| &answer.header).await
    }};
}

impl Connection {
    pub(super) fn open(process: Arc<Process>, options: Options, way: Way) -> Arc<dyn Replicas> {
        Arc::new(Connection { process, options, way, attempts: AtomicU32::new(0) })
    }

    fn node(&self) -> &Node {
        &self.process.node
    }

    fn caller(&self, given: Option<v1::Caller>) -> v1::Caller {
        v1::Caller {
            incarnation: self.options.incarnation.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..given.unwrap_or_default()
        }
    }

    fn check_time(&self, caller: Option<&v1::Caller>, header: Option<&v1::Header>) {
        if let Some((seen, header)) = caller.and_then(|it| it.seen.as_ref()).zip(header)
            && seen.incarnation == header.incarnation
            && revision(seen.revision) > revision(header.revision)
        {
            self.node().record(RunEvent::AnsweredFromThePast { node: self.node().name() });
        }
    }

    fn begin(&self, action: Action) -> OpenCall {
        if self.node().0.role == Role::Scripted {
            return OpenCall(None);
        }
        self.show_to_judges(action)
    }

    /// A copy of a worker starts no pod. So its aborts are from the spool of that worker, and the judges must see them.
    fn begin_abort(&self, request: &v1::AbortRequest) -> OpenCall {
        let (attachment, spooled) =
            (attachment(&request.attachment), self.is_spooled(request.stamp));
        let author = match self.node().0.role {
            Role::Scripted => {
                self.node().cluster().nodes().into_iter().find(|it| it.name() == self.node().name())
            }
            Role::Worker | Role::Spare => Some(self.node().clone()),
        };
        let Some(author) = author else { return OpenCall(None) };
        let stamp = author.ordered(request.stamp, &request.boot_id, &attachment);
        self.show_to_judges(Action::Abort { attachment, stamp, spooled })
    }

    fn show_to_judges(&self, action: Action) -> OpenCall {
        if matches!(self.way, Way::ForPlugin) {
            return OpenCall(None);
        }
        // An agent can hang, so only the plugin has a deadline.
        let started = self.process.plugin.as_ref().and_then(|run| run.started.get());
        let within =
            started.map_or(u64::MAX, |(_, deadline)| deadline.saturating_sub(world::now()));
        let log = self.node().cluster().event_log().clone();
        let call = log.next_call();
        log.record(RunEvent::CallBegan { call, by: self.node().name(), action, within });
        OpenCall(Some((log, call)))
    }

    /// Whether a stamp is that of an earlier run of the plugin. The request does not always say so.
    fn is_spooled(&self, stamp: Option<v1::Stamp>) -> bool {
        let own = self.process.plugin.as_ref().and_then(|run| run.started.get());
        own.is_none_or(|(boot_ns, _)| *boot_ns != stamp.unwrap_or_default().boot_ns)
    }

    fn begin_add(&self, attachment: &Attachment, request: &v1::AllocateRequest) -> OpenCall {
        let Some(run) = &self.process.plugin else { return OpenCall(None) };
        run.end_too_old(None);
        let v1::Pod { uid: pod_uid, namespace, .. } = request.pod.clone().unwrap_or_default();
        self.begin(Action::Add {
            attachment: attachment.clone(),
            pod_uid,
            namespace,
            identity: run.call.identity.clone(),
            live_migration: !self.node().cluster().plan().no_live_migration,
            stamp: self.node().ordered(request.stamp, &request.boot_id, attachment),
            slots: run.call.pools.iter().map(|pool| vec![pool.clone()]).collect(),
        })
    }

    fn end_add(
        &self,
        call: OpenCall,
        attachment: Attachment,
        answer: &Result<v1::AllocateResponse, CallError>,
    ) {
        match (answer, &self.process.plugin) {
            (Ok(v1::AllocateResponse { allocation, fresh, .. }), _) => {
                let allocation = allocation.clone().unwrap_or_default();
                let kept: BTreeSet<_> =
                    allocation.kept.iter().filter_map(|it| without_prefix(&it.cidr)).collect();
                if !kept.is_empty() && call.0.is_some() {
                    self.node().record(RunEvent::LauncherKeeps { attachment, addresses: kept });
                }
                let addresses =
                    allocation.addresses.iter().filter_map(|it| without_prefix(&it.cidr)).collect();
                call.end(Answer::Allocated {
                    addresses,
                    revision: revision(allocation.revision),
                    fresh: *fresh,
                });
            }
            (
                Err(CallError {
                    effect: Effect::Refused,
                    reason: Some(reason @ (Reason::Fenced | Reason::Superseded)),
                    ..
                }),
                Some(run),
            ) => {
                *run.too_old.lock() = Some((call, reason.as_str()));
            }
            (Err(error), _) => {
                if error.reason == Some(Reason::WrongIncarnation) {
                    self.node().note(PIN_REFUSED);
                }
                call.end(failed(error));
            }
        }
    }

    /// Records what an abort has done about an address for which a device has answered.
    fn end_probe(&self, address: &String, began: Moment, answer: Option<&v1::AbortResponse>) {
        let node = self.node();
        let Some(answer) = answer else { return node.note(lan::ABORT_FAILED) };
        let is_kept_back = answer.kept_back.contains(address);
        if let (true, Ok(address)) = (answer.released.contains(address), address.parse()) {
            node.record(RunEvent::Probed(Probed::Aborted { address, is_kept_back, began }));
            node.note(match is_kept_back {
                true if node.cluster().has_lost_disks() => lan::KEPT_BACK_AFTER_LOSS,
                true => lan::KEPT_BACK,
                false => lan::BEYOND_LIMIT,
            });
        }
    }

    fn listed(
        &self,
        request: &v1::ListAttachmentsRequest,
        answer: &v1::ListAttachmentsResponse,
    ) -> Answer {
        let lists = &mut self.process.rounds.lock().listed;
        let allocations = if answer.unchanged {
            self.node().note(LIST_KEPT);
            &lists[&request.known]
        } else {
            lists.insert(answer.fingerprint.clone(), answer.allocations.clone());
            &answer.allocations
        };
        Answer::Listed {
            rows: allocations.iter().flat_map(given_rows).collect(),
            revision: revision_of(answer.header.clone()),
        }
    }

    /// Waits for a majority, as the calls about certificates do. The authority answers those without the network.
    async fn reach_majority(&self, budget: Duration) -> Result<(), CallError> {
        self.ping(v1::PingRequest::default(), budget).await.map(drop)
    }

    async fn certify(
        &self,
        signing: Option<v1::SigningRequest>,
        budget: Duration,
        step: &'static str,
    ) -> Result<v1::NodeCertificate, CallError> {
        self.reach_majority(budget).await?;
        let signed = self
            .node()
            .cluster()
            .certify(self.options.tls.as_ref(), signing.unwrap_or_default())
            .await;
        signed.inspect(|_| self.node().note(step)).map_err(|status| error_of(&status))
    }
}

impl Replicas for Connection {
    fn with_incarnation(&self, incarnation: String) -> Arc<dyn Replicas> {
        let options = Options { incarnation, ..self.options.clone() };
        Connection::open(self.process.clone(), options, Way::Direct)
    }

    fn for_one_attempt(&self) -> Arc<dyn Replicas> {
        self.node().note(PASSED_ON);
        let options = Options { max_attempts: Some(1), ..self.options.clone() };
        Connection::open(self.process.clone(), options, Way::ForPlugin)
    }

    fn attempts(&self) -> u32 {
        self.attempts.load(Relaxed)
    }

    fn allocate(
        &self,
        request: v1::AllocateRequest,
        budget: Duration,
    ) -> Reply<'_, v1::AllocateResponse> {
        Box::pin(async move {
            let (node, attachment) = (self.node(), attachment(&request.attachment));
            let call = self.begin_add(&attachment, &request);
            let answer = send!(self.allocate(relayed request, budget));
            if matches!(self.way, Way::ForPlugin) {
                return answer;
            }
            let given = answer.iter().flat_map(|it| &it.allocation).flat_map(|it| &it.addresses);
            for address in
                given.filter(|_| request.bridge_is_gateway).flat_map(|it| it.cidr.parse())
            {
                node.record(RunEvent::AssignedOnBridge(address));
            }
            self.end_add(call, attachment, &answer);
            answer
        })
    }

    fn release(
        &self,
        request: v1::ReleaseRequest,
        budget: Duration,
    ) -> Reply<'_, v1::ReleaseResponse> {
        Box::pin(async move {
            let (attachment, spooled) =
                (attachment(&request.attachment), self.is_spooled(request.stamp));
            let stamp = self.node().ordered(request.stamp, &request.boot_id, &attachment);
            let call = self.begin(Action::Del { attachment, stamp, spooled });
            let answer = send!(self.release(relayed request, budget));
            if let Some(run) = self.process.plugin.as_ref().filter(|_| !spooled) {
                run.must_spool.store(answer.is_err(), Relaxed);
            }
            call.end(match &answer {
                Ok(answer) => released(&answer.released, &answer.header),
                Err(error) if !spooled && error.effect != Effect::Refused => Answer::Spooled,
                Err(error) => failed(error),
            });
            answer
        })
    }

    fn abort(&self, request: v1::AbortRequest, budget: Duration) -> Reply<'_, v1::AbortResponse> {
        Box::pin(async move {
            let (call, began) = (self.begin_abort(&request), world::now());
            let answer = send!(self.abort(relayed request, budget));
            if matches!(self.way, Way::ForPlugin) {
                return answer;
            }
            // A pod's own address may return to it.
            for new in request.answers.iter().filter(|it| it.is_new) {
                self.end_probe(&new.address, began, answer.as_ref().ok());
            }
            call.end(answer.as_ref().map_or_else(failed, |it| released(&it.released, &it.header)));
            answer
        })
    }

    fn collect(
        &self,
        request: v1::CollectRequest,
        budget: Duration,
    ) -> Reply<'_, v1::CollectResponse> {
        Box::pin(async move {
            if request.victims.is_empty() {
                self.node().note(NEW_EPOCH);
                return send!(self.collect(pinned request, budget));
            }
            self.process.note_kept_imports();
            let node = request.node.clone().unwrap_or_default().name;
            let victim = |v1::Victim { network, container_id: container, ifname, revision: at }| {
                (Attachment { node: node.clone(), network, container, ifname }, revision(at))
            };
            let victims = request.victims.iter().cloned().map(victim).collect();
            let call = self.begin(Action::Collect { node, victims });
            let answer = send!(self.collect(pinned request, budget));
            call.end(answer.as_ref().map_or_else(failed, |it| released(&[], &it.header)));
            answer
        })
    }

    fn list_attachments(
        &self,
        request: v1::ListAttachmentsRequest,
        budget: Duration,
    ) -> Reply<'_, v1::ListAttachmentsResponse> {
        Box::pin(async move {
            // A question about foreign addresses lists only one attachment.
            let node = request.node.as_ref().map(|node| node.name.clone());
            let call = request.foreign.is_empty().then(|| self.begin(Action::List { node }));
            let answer = send!(self.list_attachments(pinned request, budget)).map_err(of_read);
            if let Some(call) = call {
                call.end(
                    answer.as_ref().map_or_else(failed, |answer| self.listed(&request, answer)),
                );
            }
            answer
        })
    }

    fn get_attachment(
        &self,
        request: v1::GetAttachmentRequest,
        budget: Duration,
    ) -> Reply<'_, v1::GetAttachmentResponse> {
        Box::pin(async move {
            let answer = send!(self.get_attachment(pinned request, budget)).map_err(of_read);
            if self.process.plugin.as_ref().is_some_and(|run| run.too_old.lock().is_some()) {
                self.node().note(NEWER_FOUND);
            }
            answer
        })
    }

    fn ping(&self, request: v1::PingRequest, budget: Duration) -> Reply<'_, v1::PingResponse> {
        Box::pin(async move {
            let answer = send!(self.ping(pinned request, budget)).map_err(of_read);
            if let Err(CallError { reason: Some(Reason::NotInitialized), endpoint, .. }) = &answer
                && request.has_addresses
            {
                self.node().cluster().note_called_with_pods(endpoint);
            }
            // The leader has named the pause by its own clock.
            answer
                .map(|answer| v1::PingResponse { next_ms: answer.next_ms * super::SPEED, ..answer })
        })
    }

    fn report(
        &self,
        request: v1::ReportRequest,
        budget: Duration,
    ) -> Reply<'_, v1::ReportResponse> {
        Box::pin(async move {
            let node = self.node();
            let waits = |one: &Node| !one.is_dead() && one.claim_pods().awaits_old_volumes;
            let is_lost =
                || !request.claims.is_empty() && world::now() < node.state().loses_reports_until;
            let is_held = || {
                is_lost()
                    || node.cluster().is_on_old_volumes()
                        && node.cluster().nodes().iter().any(waits)
            };
            self.process.sends_part(&request);
            let answer =
                send!(self.report(pinned request, budget) unless is_held()).map_err(of_read)?;
            self.process.has_sent_part(&request, &answer);
            Ok(answer)
        })
    }

    fn publish_status(
        &self,
        request: v1::PublishStatusRequest,
        budget: Duration,
    ) -> Reply<'_, v1::PublishStatusResponse> {
        Box::pin(async move {
            let began = world::now();
            send!(self.publish_status(request, budget))
                .inspect(|_| self.node().state().published = began)
        })
    }

    fn confirm_imports(
        &self,
        request: v1::ConfirmImportsRequest,
        budget: Duration,
    ) -> Reply<'_, v1::ConfirmImportsResponse> {
        Box::pin(async move {
            let answer = send!(self.confirm_imports(pinned request, budget))?;
            for confirmation in &request.confirmations {
                self.node().note(match &confirmation.attachment {
                    _ if confirmation.replaces.is_empty() => FOUND,
                    Some(foreign) if !foreign.addresses.is_empty() => CONFIRMED,
                    Some(foreign) if foreign.pod.is_some() => DROPPED,
                    _ => RELEASED,
                });
            }
            Ok(answer)
        })
    }

    fn enrol(&self, request: v1::EnrolRequest, budget: Duration) -> Reply<'_, v1::NodeCertificate> {
        Box::pin(self.certify(request.signing, budget, ENROLLED))
    }

    fn check_certificate(
        &self,
        _request: v1::CheckCertificateRequest,
        budget: Duration,
    ) -> Reply<'_, v1::CheckCertificateResponse> {
        Box::pin(async move {
            self.reach_majority(budget).await?;
            self.node()
                .cluster()
                .check_certificate(self.options.tls.as_ref())
                .map_err(|status| error_of(&status))
        })
    }

    fn renew_certificate(
        &self,
        request: v1::RenewCertificateRequest,
        budget: Duration,
    ) -> Reply<'_, v1::NodeCertificate> {
        Box::pin(self.certify(request.signing, budget, RENEWED))
    }
}

fn attachment(of_request: &Option<v1::Attachment>) -> Attachment {
    from_wire(&of_request.clone().unwrap_or_default())
}

fn released(addresses: &[String], header: &Option<v1::Header>) -> Answer {
    let addresses = addresses.iter().filter_map(|text| text.parse().ok()).collect();
    Answer::Released { addresses, revision: revision_of(header.clone()) }
}

fn failed(error: &CallError) -> Answer {
    let why = error.message.clone();
    match (error.effect, error.reason) {
        (Effect::Unknown, _) => Answer::Unknown { why },
        // A replica checks these before the state machine sees the request.
        (Effect::NotProposed, _)
        | (_, None | Some(Reason::WrongIncarnation | Reason::PermissionDenied)) => {
            Answer::NotDone { why }
        }
        (Effect::Refused, Some(reason)) => Answer::Refused { reason: reason.as_str().to_owned() },
    }
}
