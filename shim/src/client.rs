//! The calls that a node makes: through `quorate-client`, or through the network of a simulated [`host`].

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::{CallError, Client, Options, OptionsError};
use quorate_proto::v1;

use crate::host::{self, Pending};
use crate::seen::Seen;

/// A node's client of its cluster. Clones share connections, and what they have seen.
#[derive(Clone, Debug)]
pub struct NodeClient {
    way: Way,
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
        NodeClient::with(options, Client::new)
    }

    /// See [`Client::long_lived`].
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn long_lived(options: Options) -> Result<NodeClient, OptionsError> {
        NodeClient::with(options, Client::long_lived)
    }

    fn with(
        options: Options,
        real: fn(Options) -> Result<Client, OptionsError>,
    ) -> Result<NodeClient, OptionsError> {
        let way = match host::simulated() {
            Some(host) => Way::Simulated(host.connect(options)),
            None => Way::Real(real(options)?),
        };
        Ok(NodeClient { way, seen: Arc::default() })
    }

    /// See [`Client::with_incarnation`].
    pub fn with_incarnation(&self, pinned: String) -> NodeClient {
        let way = match &self.way {
            Way::Real(client) => Way::Real(client.with_incarnation(pinned)),
            Way::Simulated(client) => Way::Simulated(client.with_incarnation(pinned)),
        };
        NodeClient { way, seen: self.seen.clone() }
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
            *seen = Seen::after(seen.take(), header);
        }
    }

    /// See [`Client::attempts`].
    pub fn attempts(&self) -> u32 {
        match &self.way {
            Way::Real(client) => client.attempts(),
            Way::Simulated(client) => client.attempts(),
        }
    }
}

/// The future of a simulated call.
pub type Reply<'a, T> = Pending<'a, Result<T, CallError>>;

macro_rules! calls {
    ($($method:ident($request:ident) -> $response:ident $(with $caller:ident, $header:ident)?;)*) => {
        /// What a simulation has in place of [`Client`].
        pub trait Replicas: Debug + Send + Sync {
            /// See [`Client::with_incarnation`].
            fn with_incarnation(&self, pinned: String) -> Arc<dyn Replicas>;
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
                let answer = match &self.way {
                    Way::Real(client) => client.$method(request, budget).await?,
                    Way::Simulated(client) => client.$method(request, budget).await?,
                };
                $(self.see(answer.$header.as_ref());)?
                Ok(answer)
            }
        )*}
    };
}

calls! {
    allocate(AllocateRequest) -> AllocateResponse with caller, header;
    release(ReleaseRequest) -> ReleaseResponse with caller, header;
    abort(AbortRequest) -> AbortResponse with caller, header;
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
