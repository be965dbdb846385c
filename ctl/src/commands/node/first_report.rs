//! Only a leader that has had a node's report can refuse to free the addresses of its running pods. So `retire` and `accept` wait
//! for that after an election.

use std::time::Duration;

use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query::{self, SILENT_AGENT_MS};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::node::full_name;
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the leader has a report of the node, or its agent counts as silent. A recovery waits for the reports by itself.
pub(super) async fn wait_for(session: &Session, cluster: &str, name: &str) -> Result<()> {
    let node = v1::Node { cluster: cluster.to_owned(), name: name.to_owned() };
    if query::is_recovering(session).await? || !has_agent(session, &node).await? {
        return Ok(());
    }
    let Some(left) = time_left(session, &node).await? else { return Ok(()) };
    print_note(&format!(
        "Waiting up to {} s for a report of {}: the leader is new, and does not know yet whether the node runs pods. If you have \
         switched it off, add --force",
        left.as_secs(),
        full_name(cluster, name)
    ));
    let end = Instant::now() + Duration::from_millis(SILENT_AGENT_MS);
    while Instant::now() < end && time_left(session, &node).await?.is_some() {
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn has_agent(session: &Session, node: &v1::Node) -> Result<bool> {
    let agents = query::agents(session, Some(node)).await?;
    Ok(agents.iter().any(|it| it.handovers_checked.is_some() && !it.unreported))
}

/// How long a first report may still take. `None` if it has come, or if the node has nothing to lose.
async fn time_left(session: &Session, node: &v1::Node) -> Result<Option<Duration>> {
    let all = query::node_infos_of(session, &node.cluster).await?;
    let info = all.iter().find(|it| it.node.as_ref() == Some(node));
    let unheard = info.filter(|it| it.attachments > 0 && it.last_machine_id.is_empty());
    Ok(unheard.and_then(|it| SILENT_AGENT_MS.checked_sub(it.silent_ms)).map(Duration::from_millis))
}
