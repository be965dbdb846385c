//! Checks that a node runs no pods, before the operator is asked to confirm that it is dead.

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::session::Session;
use quorate_proto::v1;
use quorate_proto::v1::list_agents_request::Rehearsed;

/// Fails if the leader would refuse that call because pods run. `what` begins the error.
pub(super) async fn rehearse(session: &Session, call: Rehearsed, what: String) -> Result<()> {
    let request =
        v1::ListAgentsRequest { page_size: 1, rehearsed: Some(call), ..Default::default() };
    session.client.list_agents(request, session.budget()).await.map(drop).map_err(Error::call(what))
}
