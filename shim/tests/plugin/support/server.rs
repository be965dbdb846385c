//! A replica that answers like a healthy cluster, unless the test says otherwise.

use std::collections::BTreeMap;

use std::net::TcpListener;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_proto::reason::Reason;
use quorate_proto::v1;
pub(crate) use quorate_scripted::Call;
use quorate_scripted::{Answer, answer, header, page, refusal};
use quorate_testbed::ports;
use tonic::{Code, Status};

/// What to do with a request.
pub(crate) enum Reply {
    /// As a healthy cluster would.
    Healthy,
    /// Never answer.
    Silence,
    /// Healthy, but that much later.
    After(Duration),
    /// An error with a reason.
    Refuse(Code, Reason, Vec<(&'static str, &'static str)>),
    /// To an ADD: these addresses, whatever was asked for.
    Addresses(Vec<v1::Address>),
    /// A release that is taken, and is older than what it would end.
    FreesNothing,
    /// To a read of an attachment: it has ended.
    HoldsNothing,
    /// To a ping: slots without a free address.
    Full(Vec<v1::FullSlot>),
}

type Script = Box<dyn FnMut(&Call) -> Reply + Send>;

/// What a cluster knows.
#[derive(Default)]
struct State {
    /// By attachment: see [`key`].
    allocations: BTreeMap<String, v1::Allocation>,
    /// By attachment, the boot and the time of the last DEL or abort.
    fences: BTreeMap<String, (String, u64)>,
    /// What answers to an ADD name.
    incarnation: String,
}

struct Cluster {
    script: Mutex<Script>,
    state: Mutex<State>,
}

/// Stops when it is dropped.
pub(crate) struct Server {
    pub(crate) address: String,
    cluster: Arc<Cluster>,
    server: quorate_scripted::Server,
}

impl Server {
    pub(crate) fn healthy() -> Server {
        Server::with(|_| Reply::Healthy)
    }

    /// A server that never answers calls of this method, such as `allocate`.
    pub(crate) fn silent_at(method: &'static str) -> Server {
        Server::with(
            move |call| if call.name() == method { Reply::Silence } else { Reply::Healthy },
        )
    }

    pub(crate) fn with(script: impl FnMut(&Call) -> Reply + Send + 'static) -> Server {
        let script: Script = Box::new(script);
        let cluster = Arc::new(Cluster { script: Mutex::new(script), state: Mutex::default() });
        let answering = Arc::clone(&cluster);
        // A plugin that finds this server gone must not find another test's in its place.
        let listener = TcpListener::bind(ports::reserve().unwrap()).unwrap();
        let server = quorate_scripted::Server::start_on(listener, move |call| {
            let cluster = Arc::clone(&answering);
            async move { cluster.answer(call).await }
        });
        Server { address: server.address().to_string(), cluster, server }
    }

    /// Requests so far, in order of arrival.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.server.calls()
    }

    /// A header of each request, in order of arrival.
    pub(crate) fn header(&self, name: &str) -> Vec<Option<String>> {
        let arrived = self.server.arrived();
        let text = |value: &tonic::metadata::AsciiMetadataValue| value.to_str().unwrap().to_owned();
        arrived.iter().map(|arrived| arrived.metadata.get(name).map(text)).collect()
    }

    /// The first words of their names, joined by blanks.
    pub(crate) fn names(&self) -> String {
        let calls = self.calls();
        let names: Vec<&str> =
            calls.iter().filter_map(|call| call.name().split('_').next()).collect();
        names.join(" ")
    }

    pub(crate) fn set_script(&self, script: impl FnMut(&Call) -> Reply + Send + 'static) {
        *self.cluster.script.lock().unwrap() = Box::new(script);
    }

    /// The birth that answers to an ADD name from here on.
    pub(crate) fn set_incarnation(&self, incarnation: &str) {
        incarnation.clone_into(&mut self.cluster.state().incarnation);
    }

    /// What attachments hold.
    pub(crate) fn allocations(&self) -> Vec<v1::Allocation> {
        self.cluster.state().allocations.values().cloned().collect()
    }

    pub(crate) fn insert(&self, allocation: v1::Allocation) {
        let key = key(allocation.attachment.as_ref());
        self.cluster.state().allocations.insert(key, allocation);
    }
}

impl Cluster {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    async fn answer(&self, call: Call) -> Result<Answer, Status> {
        let reply = (self.script.lock().unwrap())(&call);
        match reply {
            Reply::Healthy => self.state().answer(call),
            Reply::Silence => std::future::pending().await,
            Reply::After(time) => {
                tokio::time::sleep(time).await;
                self.state().answer(call)
            }
            Reply::Refuse(code, reason, metadata) => {
                Err(refusal(code, reason, "in the server's words", &metadata))
            }
            Reply::Addresses(addresses) => match call {
                Call::Allocate(request) => self.state().allocate(*request, addresses),
                other => panic!("addresses answer an ADD, and not {other:?}"),
            },
            Reply::FreesNothing => answer(v1::ReleaseResponse::default()),
            Reply::HoldsNothing => {
                self.state().allocations.clear();
                self.state().answer(call)
            }
            Reply::Full(full) => answer(v1::PingResponse { full, ..Default::default() }),
        }
    }
}

impl State {
    /// As a healthy cluster answers.
    fn answer(&mut self, call: Call) -> Result<Answer, Status> {
        match call {
            Call::Allocate(request) => {
                let addresses = addresses(&request);
                self.allocate(*request, addresses)
            }
            Call::Release(request) => {
                self.fence(request.attachment.as_ref(), &request.boot_id, request.stamp);
                let released = self.remove(request.attachment.as_ref());
                answer(v1::ReleaseResponse { header: None, released })
            }
            Call::Abort(request) => {
                self.fence(request.attachment.as_ref(), &request.boot_id, request.stamp);
                let held = self.allocations.get(&key(request.attachment.as_ref()));
                let is_own = |held: &v1::Allocation| {
                    held.made == request.stamp && held.latest == request.stamp
                };
                let released = match held.is_some_and(is_own) {
                    true => self.remove(request.attachment.as_ref()),
                    false => Vec::new(),
                };
                answer(v1::AbortResponse { released, ..Default::default() })
            }
            Call::Collect(request) => {
                let victims = request.victims.iter().map(|victim| v1::Attachment {
                    node: request.node.clone(),
                    network: victim.network.clone(),
                    container_id: victim.container_id.clone(),
                    ifname: victim.ifname.clone(),
                });
                let released: Vec<v1::Attachment> = victims.collect();
                for attachment in &released {
                    self.remove(Some(attachment));
                }
                answer(v1::CollectResponse { header: None, released })
            }
            Call::ListAttachments(request) => {
                let listed = |allocation: &&v1::Allocation| {
                    let attachment = allocation.attachment.as_ref().unwrap();
                    attachment.network == request.network && attachment.node == request.node
                };
                let all: Vec<_> = self.allocations.values().filter(listed).cloned().collect();
                let (allocations, next_page_token) = page(&all, &request.page_token);
                answer(v1::ListAttachmentsResponse {
                    allocations,
                    next_page_token,
                    ..Default::default()
                })
            }
            Call::GetAttachment(request) => {
                let allocation = self.allocations.get(&key(request.attachment.as_ref())).cloned();
                answer(v1::GetAttachmentResponse { allocation, ..Default::default() })
            }
            _ => header(v1::Header::default()),
        }
    }

    fn allocate(
        &mut self,
        request: v1::AllocateRequest,
        addresses: Vec<v1::Address>,
    ) -> Result<Answer, Status> {
        if self.is_fenced(&request) {
            return Err(Status::failed_precondition("fenced"));
        }
        let (key, stamp) = (key(request.attachment.as_ref()), request.stamp);
        let fresh = !self.allocations.contains_key(&key);
        let allocation = self.allocations.entry(key).or_insert_with(|| v1::Allocation {
            addresses,
            attachment: request.attachment,
            pod: request.pod,
            netns: request.netns,
            boot_id: request.boot_id,
            machine_id: request.machine_id,
            made: request.stamp,
            latest: request.stamp,
            ..v1::Allocation::default()
        });
        allocation.latest = stamp;
        let allocation = Some(allocation.clone());
        let incarnation = self.incarnation.clone();
        let header = Some(v1::Header { incarnation, ..v1::Header::default() });
        answer(v1::AllocateResponse { header, allocation, fresh, ..Default::default() })
    }

    fn fence(
        &mut self,
        attachment: Option<&v1::Attachment>,
        boot_id: &str,
        stamp: Option<v1::Stamp>,
    ) {
        let boot_ns = stamp.unwrap_or_default().boot_ns;
        let fence = self.fences.entry(key(attachment));
        let fence = fence.or_insert_with(|| (boot_id.to_owned(), boot_ns));
        if fence.0 != boot_id || fence.1 < boot_ns {
            *fence = (boot_id.to_owned(), boot_ns);
        }
    }

    /// As a late request is refused whose attachment has ended.
    fn is_fenced(&self, request: &v1::AllocateRequest) -> bool {
        let boot_ns = request.stamp.unwrap_or_default().boot_ns;
        let fence = self.fences.get(&key(request.attachment.as_ref()));
        fence.is_some_and(|(boot_id, until)| *boot_id == request.boot_id && boot_ns <= *until)
    }

    fn remove(&mut self, attachment: Option<&v1::Attachment>) -> Vec<String> {
        let gone = self.allocations.remove(&key(attachment));
        let addresses = gone.map(|gone| gone.addresses).unwrap_or_default();
        addresses.iter().map(|held| held.cidr.split('/').next().unwrap().to_owned()).collect()
    }
}

fn key(attachment: Option<&v1::Attachment>) -> String {
    let attachment = attachment.cloned().unwrap_or_default();
    let node = attachment.node.unwrap_or_default();
    let parts =
        [node.cluster, node.name, attachment.network, attachment.container_id, attachment.ifname];
    parts.join(" ")
}

/// The fifth address of each slot's first range; a named pool is 10.9.0.0/16.
fn addresses(request: &v1::AllocateRequest) -> Vec<v1::Address> {
    let of_slot = |slot: &v1::Slot| {
        use v1::pool_choice::Choice;
        match slot.choices[0].choice.as_ref().unwrap() {
            Choice::Pool(name) => v1::Address {
                cidr: "10.9.0.5/16".into(),
                gateway: "10.9.0.1".into(),
                pool: name.clone(),
                space: "default".into(),
                routes: vec![v1::Route { dst: "10.0.0.0/8".into(), ..v1::Route::default() }],
                dns: Some(v1::Dns { nameservers: vec!["10.9.0.2".into()], ..v1::Dns::default() }),
            },
            Choice::Range(range) => {
                let (network, length) = range.cidr.split_once('/').unwrap();
                let first: std::net::IpAddr = network.parse().unwrap();
                let fifth: std::net::IpAddr = match first {
                    std::net::IpAddr::V4(ip) => std::net::Ipv4Addr::from(u32::from(ip) + 5).into(),
                    std::net::IpAddr::V6(ip) => std::net::Ipv6Addr::from(u128::from(ip) + 5).into(),
                };
                v1::Address {
                    cidr: format!("{fifth}/{length}"),
                    gateway: range.gateway.clone(),
                    pool: range.cidr.clone(),
                    space: "default".into(),
                    ..v1::Address::default()
                }
            }
        }
    };
    request.slots.iter().map(of_slot).collect()
}
