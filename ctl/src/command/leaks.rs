//! `quoratectl leaks`

use quorate_proto::v1;

use super::{pages, print_note};
use crate::cli::diagnose::LeaksArgs;
use crate::error::{Error, Result};
use crate::output::List;
use crate::session::Session;
use crate::view::leaks::{Gaps, Leak, legend};

pub(super) async fn run(session: &Session, arguments: LeaksArgs) -> Result<()> {
    let agents = agents(session, arguments.node.as_ref()).await?;
    if let (Some(node), []) = (arguments.node, agents.as_slice()) {
        return Err(Error::UnknownNode(node.name));
    }
    let (leaks, gaps) = (Leak::all(&agents), Gaps::of(&agents));
    let mut list = List::new(session.output);
    list.write(&leaks)?;
    list.finish_with(&gaps)?;
    let legend = legend(&leaks).filter(|_| session.output.is_table());
    legend.chain(gaps.notes()).for_each(|note| print_note(&note));
    Ok(())
}

/// The agents of all nodes, or of one, with their findings.
pub(super) async fn agents(
    session: &Session,
    node: Option<&v1::Node>,
) -> Result<Vec<v1::AgentInfo>> {
    pages::all(session.budget(), |page_token, left| async move {
        let request = v1::ListAgentsRequest {
            page_size: pages::PAGE_SIZE,
            page_token,
            node: node.cloned(),
            findings: true,
            duplicates: false,
        };
        let page = session.client.list_agents(request, left).await;
        let page = page.map_err(Error::call("agents were not listed"))?;
        Ok((page.agents, page.next_page_token))
    })
    .await
}
