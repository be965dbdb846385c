//! The calls that a node makes: through `quorate-client`, or through the network of a simulated [`host`].

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{CallError, Client, Options, OptionsError};
use quorate_proto::v1;

use crate::host::{self, Pending};

/// A node's client of its cluster. Clones share connections.
///
/// The real client is not behind [`Replicas`] too, because the plugin would then contain the code of the agent's calls.
#[derive(Clone, Debug)]
pub enum NodeClient {
    /// Over TCP.
    Real(Client),
    /// In a simulation.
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
        match host::simulated() {
            Some(host) => Ok(NodeClient::Simulated(host.connect(options))),
            None => real(options).map(NodeClient::Real),
        }
    }

    /// See [`Client::with_incarnation`].
    pub fn with_incarnation(&self, pinned: String) -> NodeClient {
        match self {
            NodeClient::Real(client) => NodeClient::Real(client.with_incarnation(pinned)),
            NodeClient::Simulated(client) => NodeClient::Simulated(client.with_incarnation(pinned)),
        }
    }

    /// See [`Client::attempts`].
    pub fn attempts(&self) -> u32 {
        match self {
            NodeClient::Real(client) => client.attempts(),
            NodeClient::Simulated(client) => client.attempts(),
        }
    }
}

/// The future of a simulated call.
pub type Reply<'a, T> = Pending<'a, Result<T, CallError>>;

macro_rules! calls {
    ($($method:ident($request:ident) -> $response:ident;)*) => {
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
                match self {
                    NodeClient::Real(client) => client.$method(request, budget).await,
                    NodeClient::Simulated(client) => client.$method(request, budget).await,
                }
            }
        )*}
    };
}

calls! {
    allocate(AllocateRequest) -> AllocateResponse;
    release(ReleaseRequest) -> ReleaseResponse;
    abort(AbortRequest) -> AbortResponse;
    collect(CollectRequest) -> CollectResponse;
    list_attachments(ListAttachmentsRequest) -> ListAttachmentsResponse;
    get_attachment(GetAttachmentRequest) -> GetAttachmentResponse;
    ping(PingRequest) -> PingResponse;
    report(ReportRequest) -> ReportResponse;
    publish_status(PublishStatusRequest) -> PublishStatusResponse;
    confirm_imports(ConfirmImportsRequest) -> ConfirmImportsResponse;
    enrol(EnrolRequest) -> NodeCertificate;
    check_certificate(CheckCertificateRequest) -> CheckCertificateResponse;
    renew_certificate(RenewCertificateRequest) -> NodeCertificate;
}
