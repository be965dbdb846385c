//! The calls that a node makes: through `quorate-client`, or through the network of a simulated [`host`].

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::{CallError, Client, Options, OptionsError};
use quorate_proto::v1;

use crate::host::{self, Pending};
use crate::machine::seen::Seen;
use crate::relay::Relay;
use crate::relay::wire::{Answer, Call, Request};

/// A node's client of its cluster. Clones share connections, and what they have seen.
#[derive(Clone, Debug)]
pub struct NodeClient {
    way: Way,
    relay: Option<Arc<Relay>>,
    seen: Arc<Mutex<Option<Seen>>>,
}

/// The real client is not behind [`Replicas`] too, because the plugin would then contain the code of the agent's calls.
#[derive(Clone, Debug)]
enum Way {
    Real(Client),
    Simulated(Arc<dyn Replicas>),
}

impl NodeClient {
    /// See [`Client::new`].
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn new(options: Options) -> Result<NodeClient, OptionsError> {
        NodeClient::with(options, None, Client::new)
    }

    /// The same for a client that tries the [relay](crate::relay) first.
    pub(crate) fn with_relay(options: Options, relay: Relay) -> Result<NodeClient, OptionsError> {
        NodeClient::with(options, Some(Arc::new(relay)), Client::new)
    }

    /// See [`Client::long_lived`].
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn long_lived(options: Options) -> Result<NodeClient, OptionsError> {
        NodeClient::with(options, None, Client::long_lived)
    }

    fn with(
        options: Options,
        relay: Option<Arc<Relay>>,
        real: fn(Options) -> Result<Client, OptionsError>,
    ) -> Result<NodeClient, OptionsError> {
        let way = match host::simulated() {
            Some(host) => Way::Simulated(host.connect(options, relay.clone())),
            None => Way::Real(real(options)?),
        };
        Ok(NodeClient { way, relay, seen: Arc::default() })
    }

    /// See [`Client::with_incarnation`].
    pub fn with_incarnation(&self, pinned: String) -> NodeClient {
        let way = match &self.way {
            Way::Real(client) => Way::Real(client.with_incarnation(pinned)),
            Way::Simulated(client) => Way::Simulated(client.with_incarnation(pinned)),
        };
        NodeClient { way, relay: None, seen: self.seen.clone() }
    }

    /// Makes one attempt of a plugin's call, with what that plugin has pinned and seen. `None` if it has no request.
    pub async fn pass_on(&self, call: Call, budget: Duration) -> Option<Answer> {
        let Call { incarnation, traceparent, tracestate, baggage, request, .. } = call;
        macro_rules! send {
            ($client:expr) => {
                match request? {
                    Request::Allocate(request) => {
                        Answer::of($client.allocate(*request, budget).await)
                    }
                    Request::Release(request) => {
                        Answer::of($client.release(*request, budget).await)
                    }
                    Request::Abort(request) => Answer::of($client.abort(*request, budget).await),
                }
            };
        }
        Some(match self.with_incarnation(incarnation).way {
            Way::Real(client) => send!(client.for_one_attempt([traceparent, tracestate, baggage])),
            Way::Simulated(client) => send!(client.for_one_attempt()),
        })
    }

    /// The same client, whose calls say that the node has seen this, or any later answer that it gets.
    pub(crate) fn with_seen(self, seen: Option<Seen>) -> NodeClient {
        NodeClient { seen: Arc::new(Mutex::new(seen)), ..self }
    }

    pub(crate) fn seen(&self) -> MutexGuard<'_, Option<Seen>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tell_seen(&self, caller: &mut Option<v1::Caller>) {
        caller.get_or_insert_default().seen = self.seen().as_ref().map(Seen::to_wire);
    }

    fn see(&self, header: Option<&v1::Header>) {
        if let Some(header) = header {
            let mut seen = self.seen();
            *seen = Some(Seen::after(seen.take(), header));
        }
    }

    /// See [`Client::attempts`].
    pub fn attempts(&self) -> u32 {
        let direct = match &self.way {
            Way::Real(client) => client.attempts(),
            Way::Simulated(client) => client.attempts(),
        };
        direct + self.relay.as_deref().map_or(0, Relay::attempts)
    }
}

/// The future of a simulated call.
pub type Reply<'a, T> = Pending<'a, Result<T, CallError>>;

macro_rules! calls {
    ($($method:ident($request:ident) -> $response:ident $(with $caller:ident, $header:ident)? $(through $relay:ident)?;)*) => {
        /// What a simulation has in place of [`Client`].
        pub trait Replicas: Debug + Send + Sync {
            /// See [`Client::with_incarnation`].
            fn with_incarnation(&self, pinned: String) -> Arc<dyn Replicas>;
            /// See [`Client::for_one_attempt`].
            fn for_one_attempt(&self) -> Arc<dyn Replicas>;
            /// See [`Client::attempts`].
            fn attempts(&self) -> u32;
            $(
                #[doc = concat!("See [`Client::", stringify!($method), "`].")]
                fn $method(&self, request: v1::$request, budget: Duration) -> Reply<'_, v1::$response>;
            )*
        }

        impl NodeClient {$(
            #[doc = concat!("See [`Client::", stringify!($method), "`].")]
            ///
            /// # Errors
            /// If the cluster refuses the call, or does not answer in time.
            pub async fn $method(
                &self,
                request: v1::$request,
                budget: Duration,
            ) -> Result<v1::$response, CallError> {
                $(
                    let mut request = request;
                    self.tell_seen(&mut request.$caller);
                )?
                let answer = match (&self.way, &self.relay) {
                    $((Way::Real(client), Some($relay)) => {
                        $relay.call(request, budget, |request, left| client.$method(request, left)).await?
                    })?
                    (Way::Real(client), _) => client.$method(request, budget).await?,
                    // It uses the relay itself, so that it can record the whole call.
                    (Way::Simulated(client), _) => client.$method(request, budget).await?,
                };
                $(self.see(answer.$header.as_ref());)?
                Ok(answer)
            }
        )*}
    };
}

calls! {
    allocate(AllocateRequest) -> AllocateResponse with caller, header through relay;
    release(ReleaseRequest) -> ReleaseResponse with caller, header through relay;
    abort(AbortRequest) -> AbortResponse with caller, header through relay;
    collect(CollectRequest) -> CollectResponse with caller, header;
    list_attachments(ListAttachmentsRequest) -> ListAttachmentsResponse with caller, header;
    get_attachment(GetAttachmentRequest) -> GetAttachmentResponse with caller, header;
    ping(PingRequest) -> PingResponse with caller, header;
    report(ReportRequest) -> ReportResponse with caller, header;
    publish_status(PublishStatusRequest) -> PublishStatusResponse;
    confirm_imports(ConfirmImportsRequest) -> ConfirmImportsResponse with caller, header;
    enrol(EnrolRequest) -> NodeCertificate;
    check_certificate(CheckCertificateRequest) -> CheckCertificateResponse;
    renew_certificate(RenewCertificateRequest) -> NodeCertificate;
}
