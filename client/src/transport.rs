//! Keeps connections for later calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_streams::Sender;
use tokio::sync::OnceCell;
use tonic::transport::Channel;

use crate::connect::Connect;
use crate::endpoint::Endpoint;

/// Most connections. Responses can name leaders at addresses that are not configured, so there has
/// to be a limit.
const MAX_CONNECTIONS: usize = 64;

type Cell = Arc<OnceCell<Connection>>;

/// A connection to a replica.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) channel: Channel,
    pub(crate) streams: Sender,
}

/// One connection for each endpoint. It is opened when it is first used, and shared by all calls.
#[derive(Debug)]
pub(crate) struct Connections {
    connect: Connect,
    /// Endpoints that have answered as a replica.
    proven: Mutex<BTreeSet<Endpoint>>,
    /// Connections by name and address: with TLS, a connection also depends on the expected name.
    by_endpoint: Mutex<BTreeMap<Endpoint, Cell>>,
}

impl Connections {
    pub(crate) fn new(connect: Connect) -> Connections {
        Connections { connect, proven: Mutex::default(), by_endpoint: Mutex::default() }
    }

    /// The connection to an endpoint. Concurrent calls wait for the first one to connect; if it
    /// fails or is cancelled, the next one tries.
    pub(crate) async fn get(
        &self,
        endpoint: &Endpoint,
    ) -> Result<Connection, tonic::transport::Error> {
        let cell = {
            let mut cells = self.lock();
            if cells.len() >= MAX_CONNECTIONS && !cells.contains_key(endpoint) {
                cells.clear();
            }
            cells.entry(endpoint.clone()).or_default().clone()
        };
        let open = async || {
            let channel = self.connect.channel(endpoint).await?;
            Ok(Connection { channel, streams: Sender::default() })
        };
        cell.get_or_try_init(open).await.cloned()
    }

    /// Records that an endpoint has answered as a replica.
    pub(crate) fn prove(&self, endpoint: &Endpoint) {
        let mut proven = self.proven.lock().unwrap_or_else(PoisonError::into_inner);
        if proven.len() < MAX_CONNECTIONS && !proven.contains(endpoint) {
            proven.insert(endpoint.clone());
        }
    }

    pub(crate) fn is_proven(&self, endpoint: &Endpoint) -> bool {
        self.proven.lock().unwrap_or_else(PoisonError::into_inner).contains(endpoint)
    }

    /// Removes a connection that does not answer. Calls that are still waiting on it keep it until
    /// they end.
    pub(crate) fn forget(&self, endpoint: &Endpoint) {
        drop(self.lock().remove(endpoint));
    }

    /// Removes the connections to all other endpoints, as [`Connections::forget`] does.
    pub(crate) fn keep_only(&self, kept: Option<Endpoint>) {
        self.lock().retain(|endpoint, _| Some(endpoint) == kept.as_ref());
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<Endpoint, Cell>> {
        // No code panics while it holds the lock, so the value is always complete.
        self.by_endpoint.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
