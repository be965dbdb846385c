//! A fake cluster of one server, which records calls and gives scripted answers.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_scripted::{Answer, Call, answer, header, page, refusal};
use quorate_testbed::ports;
use tonic::{Code, Status};

/// A received release or abort.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct End {
    pub(crate) container: String,
    pub(crate) boot_ns: u64,
}

/// How to answer a release or abort.
pub(crate) enum Reply {
    Done,
    /// Never answer.
    Silence,
    /// Answer after this time.
    After(Duration),
    Refuse(Code, Option<Reason>),
}

type Script = Box<dyn FnMut(&End) -> Reply + Send>;

/// The node's epochs, as the cluster tracks them (`docs/develop/semantics.md`).
#[derive(Default)]
struct Epochs {
    boot_id: String,
    /// First epoch of this boot.
    first: u64,
    highest: u64,
}

/// What the cluster knows, and what it was asked.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) incarnation: String,
    pub(crate) allocations: Vec<v1::Allocation>,
    /// It wants foreign addresses in reports.
    pub(crate) recovering: bool,
    /// It releases and confirms nothing, as if every attachment had changed meanwhile.
    pub(crate) refuses: bool,
    /// A node name whose listings are refused.
    pub(crate) forbidden: Option<v1::Node>,
    /// It refuses reports, because it knows a newer certificate of the node.
    pub(crate) has_newer_certificate: bool,
    /// What it answers to reports about the machine.
    pub(crate) retired: Option<bool>,
    /// Differences for the next reports with claims, one answer each.
    pub(crate) next_differences: Vec<Vec<v1::Difference>>,
    /// Differences for all other reports.
    pub(crate) differences: Vec<v1::Difference>,
    /// If set, the earlier incarnation `first` answers the next call of a report, after running this.
    pub(crate) last_act: Option<Box<dyn FnOnce() + Send>>,
    /// The number of accepted confirmations.
    pub(crate) confirmations: usize,
    pub(crate) collected: Vec<v1::CollectRequest>,
    pub(crate) reports: Vec<v1::ReportRequest>,
    pub(crate) ends: Vec<End>,
    pub(crate) statuses: Vec<v1::AgentStatus>,
    /// The machine id and the earlier names in the last of them.
    pub(crate) sender: (String, Vec<v1::Node>),
    handovers: Vec<v1::Handover>,
    /// Answers for the addresses that begin with a text. The last one that fits counts.
    service: Vec<(String, v1::Service)>,
    epochs: Epochs,
    script: Option<Script>,
}

/// A running server. Dropping it stops the server.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) shared: Arc<Mutex<State>>,
    _server: quorate_scripted::Server,
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::at(Server::address_of_none())
    }

    /// An address without a server, which no other test takes.
    pub(crate) fn address_of_none() -> SocketAddr {
        ports::reserve().unwrap()
    }

    pub(crate) fn at(address: SocketAddr) -> Server {
        let shared =
            Arc::new(Mutex::new(State { incarnation: "birth-1".into(), ..State::default() }));
        let (listener, answering) = (TcpListener::bind(address).unwrap(), shared.clone());
        let _server = quorate_scripted::Server::start_on(listener, move |call| {
            let (reply, answer) = answering.lock().unwrap().answer(call);
            async move { reply.wait().await.and(answer) }
        });
        Server { address, shared, _server }
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("quorate-0={}", self.address)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.shared.lock().unwrap()
    }

    pub(crate) fn script(&self, script: impl FnMut(&End) -> Reply + Send + 'static) {
        self.state().script = Some(Box::new(script));
    }

    /// Container ids of the releases so far, in order of arrival.
    pub(crate) fn released(&self) -> Vec<String> {
        self.state().ends.iter().map(|end| end.container.clone()).collect()
    }

    pub(crate) fn hold(&self, allocation: v1::Allocation) {
        self.state().allocations.push(allocation);
    }

    /// Containers that still hold addresses.
    pub(crate) fn left(&self) -> Vec<String> {
        self.state()
            .allocations
            .iter()
            .map(|held| held.attachment.clone().unwrap().container_id)
            .collect()
    }

    /// Dates all allocations back to the start of their boot.
    pub(crate) fn age(&self) {
        for held in &mut self.state().allocations {
            held.latest.get_or_insert_default().boot_ns = 1;
        }
    }

    pub(crate) fn hand_over(&self, space: &str, cidr: &str) {
        let handover =
            v1::Handover { space: space.into(), cidr: cidr.into(), ..Default::default() };
        self.state().handovers.push(handover);
    }

    /// Gives this answer for foreign addresses that begin with a text.
    pub(crate) fn serve(&self, beginning: &str, service: v1::Service) {
        self.state().service.push((beginning.into(), service));
    }
}

impl Reply {
    async fn wait(self) -> Result<(), Status> {
        match self {
            Reply::Done => {}
            Reply::Silence => std::future::pending().await,
            Reply::After(time) => tokio::time::sleep(time).await,
            Reply::Refuse(code, None) => {
                return Err(Status::new(code, "in words that are not ours"));
            }
            Reply::Refuse(code, Some(reason)) => {
                return Err(refusal(code, reason, "in the server's words", &[]));
            }
        }
        Ok(())
    }
}

impl State {
    fn answer(&mut self, call: Call) -> (Reply, Result<Answer, Status>) {
        let own =
            header(v1::Header { incarnation: self.incarnation.clone(), ..Default::default() });
        let pinned = call.caller().map_or("", |caller| &caller.incarnation);
        let is_foreign = !pinned.is_empty() && pinned != self.incarnation;
        match call {
            Call::Release(_) | Call::Abort(_) | Call::Ping(_) if is_foreign => {
                (Reply::Refuse(Code::FailedPrecondition, Some(Reason::WrongIncarnation)), own)
            }
            Call::Release(request) => (self.end(request.attachment, request.stamp), own),
            Call::Abort(request) => (self.end(request.attachment, request.stamp), own),
            Call::Ping(_) => (Reply::Done, own),
            Call::ListAttachments(request) => (Reply::Done, self.list(&request)),
            Call::Collect(request) => (Reply::Done, self.collect(&request)),
            Call::ConfirmImports(request) => (Reply::Done, self.confirm(*request)),
            Call::Report(request) => (Reply::Done, self.report(*request)),
            Call::PublishStatus(request) => {
                self.statuses.extend(request.status);
                self.sender = (request.machine_id, request.earlier_names);
                (Reply::Done, own)
            }
            _ => (Reply::Refuse(Code::Unimplemented, None), own),
        }
    }

    /// Records a release or abort, and asks the script how to answer.
    fn end(&mut self, attachment: Option<v1::Attachment>, stamp: Option<v1::Stamp>) -> Reply {
        let container = attachment.unwrap_or_default().container_id;
        let end = End { container, boot_ns: stamp.unwrap_or_default().boot_ns };
        self.ends.push(end.clone());
        self.script.as_mut().map_or(Reply::Done, |script| script(&end))
    }

    fn report(&mut self, request: v1::ReportRequest) -> Result<Answer, Status> {
        if self.has_newer_certificate {
            let metadata = [("certificate", "replaced")];
            return Err(refusal(
                Code::PermissionDenied,
                Reason::PermissionDenied,
                "replaced",
                &metadata,
            ));
        }
        let is_next = !self.next_differences.is_empty() && !request.claims.is_empty();
        let differences =
            if is_next { self.next_differences.remove(0) } else { self.differences.clone() };
        self.reports.push(request);
        let mut incarnation = self.incarnation.clone();
        if let Some(last_act) = self.last_act.take() {
            last_act();
            incarnation = "first".into();
        }
        let header = Some(v1::Header { incarnation, ..Default::default() });
        let wants_foreign = self.recovering;
        let retired = self.retired;
        answer(v1::ReportResponse {
            header,
            differences,
            wants_foreign,
            retired,
            ..Default::default()
        })
    }

    fn list(&self, request: &v1::ListAttachmentsRequest) -> Result<Answer, Status> {
        if self.forbidden == request.node {
            return Err(Status::permission_denied("belongs to another node"));
        }
        let mut all = self.allocations.clone();
        all.retain(|held| held.attachment.as_ref().unwrap().node == request.node);
        let (allocations, next_page_token) = page(&all, &request.page_token);
        let revision = Some(v1::Revision { index: 9, position: 0 });
        let header = Some(v1::Header { revision, ..Default::default() });
        let handovers = self.handovers.clone();
        let known = &self.service;
        let service = |one: &v1::ForeignAddress| {
            known
                .iter()
                .rfind(|(text, _)| one.cidr.starts_with(text))
                .map_or(0, |(_, is)| (*is).into())
        };
        let service = request.foreign.iter().map(service).collect();
        answer(v1::ListAttachmentsResponse {
            header,
            allocations,
            next_page_token,
            handovers,
            service,
            recovering: self.recovering,
            ..Default::default()
        })
    }

    fn confirm(&mut self, request: v1::ConfirmImportsRequest) -> Result<Answer, Status> {
        let all = &mut self.allocations;
        for one in request.confirmations.into_iter().filter(|_| !self.refuses) {
            self.confirmations += 1;
            all.retain(|held| !one.replaces.contains(held));
            let v1::ForeignAttachment { attachment, pod, addresses, spaces, netns, .. } =
                one.attachment.unwrap();
            if addresses.is_empty() {
                continue;
            }
            let address = |(cidr, space)| v1::Address { cidr, space, ..Default::default() };
            all.push(v1::Allocation {
                attachment,
                pod,
                netns,
                addresses: addresses.into_iter().zip(spaces).map(address).collect(),
                boot_id: request.boot_id.clone(),
                machine_id: request.machine_id.clone(),
                latest: request.stamp,
                revision: Some(v1::Revision::default()),
                origin: v1::Origin::Confirmed.into(),
                ..Default::default()
            });
        }
        answer(v1::ConfirmImportsResponse::default())
    }

    /// The order of a stamp among others: epoch, then time.
    fn order(&mut self, request: &v1::CollectRequest) -> Result<(u64, u64), Status> {
        let v1::Stamp { epoch, boot_ns } = request.stamp.unwrap();
        let known = &mut self.epochs;
        let is_same = known.boot_id == request.boot_id;
        let is_behind = if is_same { epoch < known.first } else { epoch <= known.highest };
        if is_behind {
            let (code, highest) = (Code::FailedPrecondition, known.highest.to_string());
            let metadata = [("epoch", highest.as_str())];
            return Err(refusal(code, Reason::StaleEpoch, "an earlier epoch", &metadata));
        }
        if !is_same {
            known.boot_id.clone_from(&request.boot_id);
            known.first = epoch;
        }
        known.highest = known.highest.max(epoch);
        Ok((known.first, boot_ns))
    }

    fn collect(&mut self, request: &v1::CollectRequest) -> Result<Answer, Status> {
        let stamp = self.order(request)?;
        self.collected.push(request.clone());
        let is_victim = |held: &mut v1::Allocation| {
            let (attachment, latest) =
                (held.attachment.clone().unwrap(), held.latest.unwrap_or_default());
            let v1::Attachment { node, network, container_id, ifname } = attachment;
            let victim = v1::Victim { network, container_id, ifname, revision: held.revision };
            !self.refuses
                && node == request.node
                && (latest.epoch, latest.boot_ns) <= stamp
                && request.victims.contains(&victim)
        };
        let gone = self.allocations.extract_if(.., is_victim);
        let released = gone.filter_map(|held| held.attachment).collect();
        answer(v1::CollectResponse { header: None, released })
    }
}
