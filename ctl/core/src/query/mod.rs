//! Reads of the cluster that several verbs need.

pub mod finder;
pub mod forecast;
pub mod pages;
pub mod placement;
pub mod replicas;
pub mod spaces;

use quorate_proto::v1;

use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::duplicate::Duplicates;
use crate::view::node::Node;
use finder::Finder;

/// An agent reports every minute, and 15 s after a failure. One that has not done so for this long is silent.
pub const SILENT_AGENT_MS: u64 = 90_000;

/// All nodes.
pub async fn nodes(session: &Session) -> Result<Vec<Node>> {
    Ok(node_infos(session).await?.into_iter().map(Node::from).collect())
}

/// All nodes, as the cluster sends them.
pub async fn node_infos(session: &Session) -> Result<Vec<v1::NodeInfo>> {
    node_infos_of(session, "").await
}

/// The nodes of a Kubernetes cluster, or of all if its name is empty.
pub async fn nodes_of(session: &Session, cluster: &str) -> Result<Vec<Node>> {
    Ok(node_infos_of(session, cluster).await?.into_iter().map(Node::from).collect())
}

/// The same as the cluster sends them.
pub async fn node_infos_of(session: &Session, cluster: &str) -> Result<Vec<v1::NodeInfo>> {
    let nodes = pages::all(session.budget(), |page_token, left| {
        let request = v1::ListNodesRequest {
            page_size: pages::PAGE_SIZE,
            page_token,
            consistency: session.consistency,
            cluster: cluster.to_owned(),
        };
        async move {
            let answer = session.client.list_nodes(request, left).await;
            let answer = answer.map_err(Error::call("nodes were not listed"))?;
            Ok((answer.nodes, answer.next_page_token))
        }
    });
    nodes.await
}

/// The lists of nodes that controllers have published in the present recovery.
pub async fn node_lists(session: &Session) -> Result<Vec<v1::NodeList>> {
    let lists = pages::all(session.budget(), |after, left| async move {
        let answer = session.client.next_node_list(v1::NextNodeListRequest { after }, left).await;
        let list =
            answer.map_err(Error::call("the controllers' lists of nodes were not read"))?.list;
        let after = list.as_ref().map(|it| it.cluster.clone()).unwrap_or_default();
        Ok((Vec::from_iter(list), after))
    });
    lists.await
}

/// Whether a node is in that Kubernetes cluster. An empty name stands for all.
pub fn is_in(node: &Option<v1::Node>, cluster: &str) -> bool {
    cluster.is_empty() || node.iter().any(|node| node.cluster == cluster)
}

/// The reservations of a space, or of all.
pub async fn reservations(
    session: &Session,
    space: &str,
    every_space: bool,
) -> Result<Vec<v1::Reservation>> {
    let all = pages::all(session.budget(), |page_token, budget| async move {
        let request = v1::ListReservationsRequest {
            space: space.to_owned(),
            consistency: session.consistency,
            page_size: pages::PAGE_SIZE,
            page_token,
            every_space,
        };
        let answer = session.client.list_reservations(request, budget).await;
        let answer = answer.map_err(Error::call("reservations were not listed"))?;
        Ok((answer.reservations, answer.next_page_token))
    });
    all.await
}

/// The registered Kubernetes clusters.
pub async fn registrations(session: &Session) -> Result<Vec<v1::Registration>> {
    let request = v1::ListClustersRequest { consistency: session.consistency };
    let answer = session.client.list_clusters(request, session.budget()).await;
    Ok(answer.map_err(Error::call("Kubernetes clusters were not listed"))?.clusters)
}

/// What the replicas refuse.
pub async fn revocations(session: &Session) -> Result<v1::ListRevocationsResponse> {
    let request = v1::ListRevocationsRequest { consistency: session.consistency };
    let answer = session.client.list_revocations(request, session.budget()).await;
    answer.map_err(Error::call("revocations were not listed"))
}

/// The agents of all nodes, or of one, with their findings.
pub async fn agents(session: &Session, node: Option<&v1::Node>) -> Result<Vec<v1::AgentInfo>> {
    pages::all(session.budget(), |page_token, left| async move {
        let request = v1::ListAgentsRequest {
            page_size: pages::PAGE_SIZE,
            page_token,
            node: node.cloned(),
            findings: true,
            ..Default::default()
        };
        let page = session.client.list_agents(request, left).await;
        let page = page.map_err(Error::call("agents were not listed"))?;
        Ok((page.agents, page.next_page_token))
    })
    .await
}

/// Asks the leader: a replica that is joining does not know it yet.
pub async fn is_recovering(session: &Session) -> Result<bool> {
    Ok(first_node(session, "").await?.recovering)
}

/// Why the cluster may not know all pods, so that a pool which looks empty need not be.
pub async fn why_pods_may_be_unknown(session: &Session) -> Result<Option<String>> {
    if is_recovering(session).await? {
        return Ok(Some("the cluster is recovering. The recovery must end first".to_owned()));
    }
    let unreported =
        node_infos(session).await?.into_iter().filter(|it| it.unreported && !it.retired);
    let nodes = Vec::from_iter(unreported.filter_map(|it| it.node));
    let names = crate::replicas::names(&nodes);
    Ok((!nodes.is_empty()).then(|| {
        format!("a recovery went on without {names}. Each such node must report, or be retired")
    }))
}

/// The shortest list of a Kubernetes cluster's nodes, for the rest of the answer. The roles of that cluster may read it.
pub async fn first_node(session: &Session, cluster: &str) -> Result<v1::ListNodesResponse> {
    let one =
        v1::ListNodesRequest { cluster: cluster.to_owned(), page_size: 1, ..Default::default() };
    let asked = session.client.list_nodes(one, session.budget()).await;
    asked.map_err(Error::call("the state of the cluster was not read"))
}

/// The newest `most` events since a time, as one page.
pub async fn newest_events(
    session: &Session,
    filter: v1::EventFilter,
    since_wall_ms: u64,
    most: usize,
) -> Result<v1::ListEventsResponse> {
    let mut request = v1::ListEventsRequest {
        filter: Some(filter),
        since_wall_ms,
        consistency: session.consistency,
        page_size: most.try_into().unwrap_or(u32::MAX).min(pages::PAGE_SIZE),
        ..Default::default()
    };
    let mut events = Vec::new();
    loop {
        let page = session.client.list_events(request.clone(), session.budget()).await;
        let mut page = page.map_err(Error::call("the log of changes was not read"))?;
        events.append(&mut page.events);
        if events.len() >= most
            || !pages::turn(&mut request.page_token, page.next_page_token.clone())?
        {
            events.truncate(most);
            return Ok(v1::ListEventsResponse { events, ..page });
        }
    }
}

/// The first `most` addresses that a request finds in all spaces.
pub async fn addresses(
    session: &Session,
    request: v1::ListAddressesRequest,
    most: usize,
) -> Result<Vec<v1::AddressInfo>> {
    let (mut finder, mut found) = (Finder::new(session, request, most).await?, Vec::new());
    while let Some(lines) = finder.next().await? {
        found.extend(lines);
    }
    Ok(found)
}

/// The handovers that are open.
pub async fn handovers(session: &Session) -> Result<Vec<v1::Handover>> {
    Ok(all_handovers(session).await?.handovers)
}

/// The handovers that are open, and the ranges that were given back.
pub async fn all_handovers(session: &Session) -> Result<v1::ListHandoversResponse> {
    let request = v1::ListHandoversRequest { consistency: session.consistency };
    let answer = session.client.list_handovers(request, session.budget()).await;
    answer.map_err(Error::call("handovers were not listed"))
}

/// Whether a handover is that of a way back. The rest of its progress is for the takeover alone.
pub(crate) fn is_way_back(handover: &v1::Handover) -> bool {
    let progress = serde_json::from_str::<serde_json::Value>(&handover.progress);
    progress.is_ok_and(|progress| progress["back"] == true)
}

/// The addresses that several pods use.
pub async fn duplicates(session: &Session) -> Result<Duplicates> {
    let request = v1::ListAgentsRequest { page_size: 1, duplicates: true, ..Default::default() };
    let answer = session.client.list_agents(request, session.budget()).await;
    let answer = answer.map_err(Error::call("duplicates were not listed"))?;
    Ok(Duplicates { listed: answer.duplicates, count: answer.duplicate_count })
}
