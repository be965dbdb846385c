//! [`Client`], with one method for each RPC.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate_proto::v1;
use tonic::Streaming;

use crate::call;
use crate::connect::Connect;
use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::hint::Hint;
use crate::home::Home;
use crate::options::{Options, OptionsError};
use crate::route::Route;
use crate::transport::Connections;

/// A client of a cluster. Clones share connections and the leader hint.
///
/// A connection belongs to the tokio runtime in which it was first used, so use a client in one
/// runtime only.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) hint: Arc<Hint>,
    pub(crate) home: Option<Arc<Home>>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) attempts: AtomicU32,
}

impl Client {
    /// Checks the options and reads the hint file. Makes no connection, and needs no runtime.
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn new(options: Options) -> Result<Client, OptionsError> {
        Client::with(options, None)
    }

    /// A client for a program that runs long and on many machines. It keeps one connection, to any
    /// replica that answers, so that the leader does not have the connections of all. In a long
    /// outage, it waits longer between its attempts. It asks a second replica only after a quarter
    /// of a call's budget, if that is longer than [`Options::hedge_after`]. Allocations, releases and
    /// aborts that follow each other closely share a stream.
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn long_lived(options: Options) -> Result<Client, OptionsError> {
        Client::with(options, Some(Arc::default()))
    }

    fn with(options: Options, home: Option<Arc<Home>>) -> Result<Client, OptionsError> {
        options.check()?;
        let hint = Hint::load(options.hint_file.clone(), &options.endpoints, options.tls.is_some());
        let (tls, timeout) = (options.tls.clone(), options.connect_timeout);
        let connections = Arc::new(Connections::new(Connect { tls, timeout }));
        let (hint, attempts) = (Arc::new(hint), AtomicU32::new(0));
        Ok(Client { shared: Arc::new(Shared { options, hint, home, connections, attempts }) })
    }

    /// A client with the same connections that has pinned another incarnation.
    pub fn with_incarnation(&self, incarnation: String) -> Client {
        self.sharing(Options { incarnation, ..self.shared.options.clone() })
    }

    /// A client with the same connections, for a call that another program has begun and can repeat.
    /// It makes a single attempt, with that program's `traceparent`, `tracestate` and `baggage`.
    /// If that fails or is cancelled, a long-lived client moves to another replica.
    pub fn for_one_attempt(&self, trace: [Option<String>; 3]) -> Client {
        let ([traceparent, tracestate, baggage], own) = (trace, self.shared.options.clone());
        self.sharing(Options { max_attempts: Some(1), traceparent, tracestate, baggage, ..own })
    }

    fn sharing(&self, options: Options) -> Client {
        let Shared { hint, home, connections, .. } = &*self.shared;
        let shared = Shared {
            options,
            hint: hint.clone(),
            home: home.clone(),
            connections: connections.clone(),
            attempts: AtomicU32::new(0),
        };
        Client { shared: Arc::new(shared) }
    }

    /// Number of attempts that this client and its clones have started, including those without a
    /// connection.
    pub fn attempts(&self) -> u32 {
        self.shared.attempts.load(Ordering::Relaxed)
    }

    /// Calls `GetStatus` of one replica, with a single attempt. The endpoint need not be among
    /// those of the options. The leader that it names is only its own view, so it does not change
    /// the leader hint.
    ///
    /// # Errors
    /// [`CallError`], also if the replica cannot be reached within `budget`.
    pub async fn status_of(
        &self,
        endpoint: &Endpoint,
        budget: Duration,
    ) -> Result<v1::GetStatusResponse, CallError> {
        let route = Route::only(endpoint.clone());
        let policy = call::Policy { max_attempts: Some(1), hedge_after: None };
        call::run(&self.shared, v1::GetStatusRequest {}, budget, route, policy)
            .await
            .map(|(_, status)| status)
    }

    /// A client with the same connections that calls only this replica, for the RPCs that each replica answers for itself.
    #[must_use]
    pub fn only(&self, endpoint: &Endpoint) -> OneReplica {
        OneReplica { shared: self.shared.clone(), endpoint: endpoint.clone() }
    }

    /// Receives a backup, part by part. `budget` limits the time until the first part; the others
    /// may take longer.
    ///
    /// # Errors
    /// [`CallError`], if no replica starts to send in time.
    pub async fn backup(&self, budget: Duration) -> Result<Streaming<v1::BackupPart>, CallError> {
        call::any(&self.shared, v1::BackupRequest {}, budget).await
    }

    /// The same for a backup of the settings alone. It has no parts if they have the fingerprint in the request.
    ///
    /// # Errors
    /// [`CallError`], if no replica starts to send in time.
    pub async fn backup_settings(
        &self,
        request: v1::BackupSettingsRequest,
        budget: Duration,
    ) -> Result<Streaming<v1::BackupPart>, CallError> {
        call::any(&self.shared, request, budget).await
    }

    /// Follows the log of changes. `budget` limits the time until the stream begins. When it ends,
    /// call again with the revision of its last header.
    ///
    /// # Errors
    /// [`CallError`], if no replica starts to send in time.
    pub async fn watch(
        &self,
        request: v1::WatchRequest,
        budget: Duration,
    ) -> Result<Streaming<v1::WatchResponse>, CallError> {
        call::any(&self.shared, request, budget).await
    }
}

/// Calls one replica, with a single attempt for each call.
#[derive(Clone, Debug)]
pub struct OneReplica {
    shared: Arc<Shared>,
    endpoint: Endpoint,
}

macro_rules! methods_of_one {
    ($($method:ident($request:ident) -> $response:ident)*) => {
        impl OneReplica {
            $(#[doc = concat!("See [`Client::", stringify!($method), "`].")]
            ///
            /// # Errors
            /// [`CallError`], at the latest when `budget` has passed.
            pub async fn $method(&self, request: v1::$request, budget: Duration) -> Result<v1::$response, CallError> {
                let policy = call::Policy { max_attempts: Some(1), hedge_after: None };
                call::run(&self.shared, request, budget, Route::only(self.endpoint.clone()), policy).await.map(|(_, it)| it)
            })*
        }
    };
}

methods_of_one! {
    inspect(InspectRequest) -> InspectResponse
    set_data_aside(SetDataAsideRequest) -> SetDataAsideResponse
    upload_backup(UploadBackupRequest) -> UploadBackupResponse
    form_cluster(FormClusterRequest) -> FormClusterResponse
}

macro_rules! methods {
    ($($_service:ident $_paths:tt {
        $($_rpc:ident $_name:literal $method:ident($request:ident) -> $response:ident
            { $_repeat:ident, $doc:literal $(, $_caller:ident)? })*
    } streams $_streams:tt)*) => {
        impl Client {
            $($(#[doc = $doc]
            ///
            /// # Errors
            /// [`CallError`], at the latest when `budget` has passed.
            pub async fn $method(
                &self,
                request: v1::$request,
                budget: Duration,
            ) -> Result<v1::$response, CallError> {
                call::any(&self.shared, request, budget).await
            })*)*
        }
    };
}

quorate_proto::public_rpcs!(methods);
