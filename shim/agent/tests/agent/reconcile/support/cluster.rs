//! A fake cluster with scripted allocations, which records collect and report requests.

use std::sync::{Arc, Mutex};

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_scripted::{Answer, Call, Server, answer, page, refusal};
use tonic::{Code, Status};

/// The node's epochs, as the cluster tracks them (`docs/develop/semantics.md`).
#[derive(Default)]
struct Epochs {
    boot_id: String,
    /// First epoch of this boot.
    first: u64,
    highest: u64,
}

#[derive(Default)]
struct Shared {
    epochs: Mutex<Epochs>,
    allocations: Mutex<Vec<v1::Allocation>>,
    handovers: Mutex<Vec<v1::Handover>>,
    confirmations: Mutex<usize>,
    /// Answers for the addresses that begin with a text. The last one that fits counts.
    service: Mutex<Vec<(String, v1::Service)>>,
    recovering: Mutex<bool>,
    version: Mutex<u32>,
    collected: Mutex<Vec<v1::CollectRequest>>,
    reports: Mutex<Vec<v1::ReportRequest>>,
    /// Differences for the next reports, one answer each. Then none.
    differences: Mutex<Vec<Vec<v1::Difference>>>,
    /// If set, an earlier incarnation answers the next call of a report, after running this.
    last_act: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    refused: Mutex<bool>,
    /// A node name for which all calls are refused.
    forbidden: Mutex<Option<v1::Node>>,
}

/// A running server. Dropping it stops the server.
pub(crate) struct Cluster {
    pub(crate) address: String,
    shared: Arc<Shared>,
    _server: Server,
}

impl Cluster {
    pub(crate) fn start() -> Cluster {
        let shared = Arc::new(Shared::default());
        let answering = Arc::clone(&shared);
        let server = Server::start(move |call| std::future::ready(answering.answer(call)));
        Cluster { address: server.address().to_string(), shared, _server: server }
    }

    pub(crate) fn hold(&self, allocation: v1::Allocation) {
        self.shared.allocations.lock().unwrap().push(allocation);
    }

    pub(crate) fn hand_over(&self, space: &str, cidr: &str) {
        let handover =
            v1::Handover { space: space.into(), cidr: cidr.into(), ..Default::default() };
        self.shared.handovers.lock().unwrap().push(handover);
    }

    /// Gives this answer for foreign addresses that begin with a text.
    pub(crate) fn serve(&self, beginning: &str, service: v1::Service) {
        self.shared.service.lock().unwrap().push((beginning.into(), service));
    }

    /// A function that sets the cluster version.
    pub(crate) fn upgrader(&self) -> impl Fn(u32) + Send + use<> {
        let shared = Arc::clone(&self.shared);
        move |version| *shared.version.lock().unwrap() = version
    }

    /// From now on wants foreign addresses in reports.
    pub(crate) fn recover(&self) {
        *self.shared.recovering.lock().unwrap() = true;
    }

    pub(crate) fn finish_recovery(&self) {
        *self.shared.recovering.lock().unwrap() = false;
    }

    /// Loses all allocations, and recovers.
    pub(crate) fn lose_all(&self) {
        self.shared.allocations.lock().unwrap().clear();
        self.recover();
    }

    /// Number of accepted confirmations.
    pub(crate) fn confirmations(&self) -> usize {
        *self.shared.confirmations.lock().unwrap()
    }

    pub(crate) fn change_all(&self, change: impl FnMut(&mut v1::Allocation)) {
        self.shared.allocations.lock().unwrap().iter_mut().for_each(change);
    }

    /// Dates all allocations back to the start of their boot.
    pub(crate) fn age(&self) {
        self.change_all(|held| held.latest.get_or_insert_default().boot_ns = 1);
    }

    /// From now on releases and confirms nothing, as if every attachment had changed meanwhile.
    pub(crate) fn refuse(&self) {
        *self.shared.refused.lock().unwrap() = true;
    }

    /// Refuses calls for this node name.
    pub(crate) fn forbid(&self, node: &v1::Node) {
        *self.shared.forbidden.lock().unwrap() = Some(node.clone());
    }

    /// Containers that still hold addresses.
    pub(crate) fn left(&self) -> Vec<String> {
        let allocations = self.shared.allocations.lock().unwrap();
        allocations.iter().map(|held| held.attachment.clone().unwrap().container_id).collect()
    }

    pub(crate) fn collected(&self) -> Vec<v1::CollectRequest> {
        self.shared.collected.lock().unwrap().clone()
    }

    /// Sets the differences for the next reports, one answer each.
    pub(crate) fn differ(&self, answers: &[Vec<v1::Difference>]) {
        *self.shared.differences.lock().unwrap() = answers.to_vec();
    }

    /// Lets the incarnation `first` run `last_act` and answer one call of a report.
    pub(crate) fn lose_after(&self, last_act: impl FnOnce() + Send + 'static) {
        *self.shared.last_act.lock().unwrap() = Some(Box::new(last_act));
    }

    pub(crate) fn reports(&self) -> Vec<v1::ReportRequest> {
        self.shared.reports.lock().unwrap().clone()
    }
}

impl Shared {
    fn answer(&self, call: Call) -> Result<Answer, Status> {
        match call {
            Call::ListAttachments(request) => self.list(&request),
            Call::Collect(request) => self.collect(&request),
            Call::ConfirmImports(request) => self.confirm(*request),
            Call::Report(request) => {
                let mut answers = self.differences.lock().unwrap();
                let differences = if answers.is_empty() || request.claims.is_empty() {
                    Vec::new()
                } else {
                    answers.remove(0)
                };
                self.reports.lock().unwrap().push(*request);
                let mut incarnation = "second";
                if let Some(last_act) = self.last_act.lock().unwrap().take() {
                    last_act();
                    incarnation = "first";
                }
                let header = v1::Header { incarnation: incarnation.into(), ..Default::default() };
                let wants_foreign = *self.recovering.lock().unwrap();
                answer(v1::ReportResponse {
                    header: Some(header),
                    differences,
                    waits: false,
                    wants_foreign,
                })
            }
            _ => Err(Status::unimplemented("not implemented by this fake")),
        }
    }

    fn list(&self, request: &v1::ListAttachmentsRequest) -> Result<Answer, Status> {
        if self.forbidden.lock().unwrap().as_ref() == request.node.as_ref() {
            return Err(Status::permission_denied("belongs to another node"));
        }
        let mut all = self.allocations.lock().unwrap().clone();
        all.retain(|held| held.attachment.as_ref().unwrap().node == request.node);
        let (allocations, next_page_token) = page(&all, &request.page_token);
        let revision = Some(v1::Revision { index: 9, position: 0 });
        let cluster_version = *self.version.lock().unwrap();
        let header = Some(v1::Header { revision, cluster_version, ..Default::default() });
        let handovers = self.handovers.lock().unwrap().clone();
        let known = self.service.lock().unwrap();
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
            recovering: *self.recovering.lock().unwrap(),
        })
    }

    fn confirm(&self, request: v1::ConfirmImportsRequest) -> Result<Answer, Status> {
        let mut all = self.allocations.lock().unwrap();
        for one in request.confirmations.into_iter().filter(|_| !*self.refused.lock().unwrap()) {
            *self.confirmations.lock().unwrap() += 1;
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
    fn order(&self, request: &v1::CollectRequest) -> Result<(u64, u64), Status> {
        let v1::Stamp { epoch, boot_ns } = request.stamp.unwrap();
        let mut known = self.epochs.lock().unwrap();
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

    fn collect(&self, request: &v1::CollectRequest) -> Result<Answer, Status> {
        let stamp = self.order(request)?;
        self.collected.lock().unwrap().push(request.clone());
        let mut released = Vec::new();
        if !*self.refused.lock().unwrap() {
            let victim = |held: &v1::Allocation| {
                let attachment = held.attachment.clone().unwrap();
                let latest = held.latest.unwrap_or_default();
                attachment.node == request.node
                    && (latest.epoch, latest.boot_ns) <= stamp
                    && request.victims.iter().any(|victim| {
                        (&victim.container_id, &victim.ifname, &victim.network, victim.revision)
                            == (
                                &attachment.container_id,
                                &attachment.ifname,
                                &attachment.network,
                                held.revision,
                            )
                    })
            };
            self.allocations.lock().unwrap().retain(|held| {
                let gone = victim(held);
                if gone {
                    released.push(held.attachment.clone().unwrap());
                }
                !gone
            });
        }
        answer(v1::CollectResponse { header: None, released })
    }
}
