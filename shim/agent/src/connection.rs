//! The connection to the cluster that the parts of the agent share. A handshake for each call would
//! cost the replicas far more than the calls.
//!
//! But the agent's health stands for that of the plugin, which needs a handshake without the agent. So the
//! connection is replaced now and then, and whenever a new one might fail.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::Options;
use quorate_shim::client::NodeClient;
use quorate_shim::clock::Instant;
use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Error, Session, client_options};
use quorate_tls::Moment;

use crate::delivery::jittered;

/// Longest use of a connection. A replica that has restarted has its share of the agents again by then.
const LIFE: Duration = Duration::from_secs(600);
/// Time limit of a handshake. Giving up early would waste the work of a busy replica.
pub(crate) const CONNECT: Duration = Duration::from_secs(2);

/// See the module.
#[derive(Debug, Default)]
pub struct Connection(Mutex<Option<Kept>>);

#[derive(Debug)]
struct Kept {
    client: NodeClient,
    /// The node file that it was made for.
    node: NodeFile,
    until: Instant,
    /// The end of a certificate whose dates only a handshake checks.
    expires: Option<Moment>,
}

impl Kept {
    fn new(node: NodeFile) -> Result<Kept, Error> {
        let options = Options { connect_timeout: CONNECT, ..client_options(&node)? };
        let expires =
            options.tls.as_ref().filter(|tls| !tls.is_enrolled()).map(|tls| tls.expires());
        let (client, until) = (NodeClient::long_lived(options)?, Instant::now() + jittered(LIFE));
        Ok(Kept { client, node, until, expires })
    }

    fn serves(&self, node: &NodeFile) -> bool {
        self.node == *node
            && Instant::now() < self.until
            && self.expires.is_none_or(|end| Moment::now() <= end)
    }
}

impl Connection {
    /// Opens a session that may take this long.
    ///
    /// # Errors
    /// As [`Session::open`].
    pub fn session(&self, node: NodeFile, budget: Duration) -> Result<Session, Error> {
        let client = self.client(&node)?.with_incarnation(node.incarnation.clone());
        let mut session = Session::with_client(node, &CallContext::begin(budget), client)?;
        // A failed call of the agent must not open the breaker for the plugin.
        session.has_full_time = false;
        Ok(session)
    }

    /// The client for that node file. It has pinned no incarnation.
    pub(crate) fn client(&self, node: &NodeFile) -> Result<NodeClient, Error> {
        let (node, mut kept) =
            (NodeFile { incarnation: String::new(), ..node.clone() }, self.lock());
        let next =
            kept.take().filter(|kept| kept.serves(&node)).map_or_else(|| Kept::new(node), Ok)?;
        Ok(kept.insert(next).client.clone())
    }

    /// Makes the next session use a new connection.
    pub fn replace(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
