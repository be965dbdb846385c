use quorate_proto::v1;

use super::*;

const APPEND: Rpc = Rpc::Raft("quorate.raft.v1.Raft/Append");
const HEALTH_CHECK: Rpc = Rpc::Health("grpc.health.v1.Health/Check");

fn identity(uri: &str) -> Identity {
    uri.parse().unwrap()
}

fn controllers() -> TrustedControllers {
    TrustedControllers { pools: "c".into(), healing: "healer".into() }
}

fn check_node(caller: &Identity, message: &impl Scoped) -> Result<(), Denied> {
    check_scope(caller, message, &controllers(), |cluster, earlier| {
        (cluster, earlier) == ("renamed", "c")
    })
}

fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.append(*name, value.parse().unwrap());
    }
    headers
}

fn judged(rpc: Rpc, connection: &str, set: &[(&'static str, &str)]) -> Result<String, Denied> {
    let caller = check_call(
        rpc,
        Some(Arc::new(identity(connection).into())),
        &headers(set),
        &controllers(),
    )?;
    Ok(caller.unwrap().identity.to_string())
}

#[test]
fn a_call_without_an_identity_is_refused() {
    for rpc in [Rpc::Ping, HEALTH_CHECK, APPEND, Rpc::ListPools] {
        assert_eq!(
            check_call(rpc, None, &HeaderMap::new(), &controllers()),
            Err(Denied::NoIdentity)
        );
    }
    assert_eq!(check_call(Rpc::Enrol, None, &HeaderMap::new(), &controllers()), Ok(None));
    // Forwarded calls have no rate limit.
    assert_eq!(
        check_call(Rpc::Enrol, None, &headers(&[(FORWARDED_BY, "q")]), &controllers()),
        Err(Denied::NoIdentity)
    );
}

#[test]
fn only_replicas_may_call_on_behalf_of_others() {
    let node = "quorate://node/worker-7";
    let peer = "quorate://peer/quorate-1";
    let vouched = [(FORWARDED_BY, "quorate-1"), (CALLER, node)];
    assert_eq!(judged(Rpc::Allocate, peer, &vouched).unwrap(), node);
    // The role of the original caller counts, not that of the replica.
    assert!(matches!(judged(Rpc::CreatePool, peer, &vouched), Err(Denied::Role { .. })));
    assert!(matches!(judged(APPEND, peer, &vouched), Err(Denied::Role { .. })));
    // The replica's own role may not allocate either.
    assert!(matches!(judged(Rpc::Allocate, peer, &[]), Err(Denied::Role { .. })));
    for other in [node, "quorate://node/*", "quorate://admin/root", "quorate://viewer/anna"] {
        for (header, value) in vouched {
            // An RPC that all of them may call.
            let refused = judged(HEALTH_CHECK, other, &[(header, value)]);
            assert_eq!(refused, Err(Denied::Header { caller: identity(other), header }));
        }
    }
}

#[test]
fn a_forwarded_call_names_exactly_one_identity() {
    let peer = "quorate://peer/quorate-1";
    for set in [
        &[(CALLER, "")] as &[_],
        &[(CALLER, "admin")],
        &[(CALLER, "quorate://node/a"), (CALLER, "quorate://admin/b")],
    ] {
        let refused = judged(Rpc::Ping, peer, set);
        assert_eq!(refused, Err(Denied::InvalidCaller { caller: identity(peer) }), "{set:?}");
    }
}

fn attachment(node: Option<&str>) -> Option<v1::Attachment> {
    let node = node.map(|name| v1::Node { cluster: "c".to_owned(), name: name.to_owned() });
    Some(v1::Attachment { node, ..v1::Attachment::default() })
}

fn release(node: Option<&str>) -> v1::ReleaseRequest {
    v1::ReleaseRequest { attachment: attachment(node), ..v1::ReleaseRequest::default() }
}

#[test]
fn a_node_acts_only_for_itself() {
    let worker = identity("quorate://node/worker-7");
    assert_eq!(check_node(&worker, &release(Some("worker-7"))), Ok(()));
    assert_eq!(check_node(&worker, &v1::PingRequest::default()), Ok(()));
    for name in [Some("worker-70"), Some("worker-"), Some("Worker-7"), Some("*"), Some(""), None] {
        let denied = check_node(&worker, &release(name)).unwrap_err();
        let node = name.map(|name| format!("c/{name}")).unwrap_or_default();
        assert_eq!(denied, Denied::OtherNode { caller: worker.clone(), node }, "{name:?}");
    }
    assert!(check_node(&worker, &v1::ReleaseRequest::default()).is_err());
    for free in ["quorate://node/*", "quorate://admin/root"] {
        assert_eq!(check_node(&identity(free), &release(Some("worker-9"))), Ok(()));
        // Without a node, the parser refuses the request.
        assert_eq!(check_node(&identity(free), &release(None)), Ok(()));
    }
}

#[test]
fn a_node_acts_only_in_its_cluster_and_under_its_earlier_names() {
    for (caller, may) in
        [("c/a", true), ("d/a", false), ("d/*", false), ("renamed/a", true), ("renamed/b", false)]
    {
        let checked =
            check_node(&identity(&format!("quorate://node/{caller}")), &release(Some("a")));
        assert_eq!(checked.is_ok(), may, "{caller}");
    }
}

#[test]
fn a_report_is_about_all_nodes_of_its_records() {
    let worker = identity("quorate://node/a");
    let record =
        |node: Option<&str>| v1::Claim { attachment: attachment(node), ..v1::Claim::default() };
    let report = |claims: &[Option<&str>]| v1::ReportRequest {
        node: Some(v1::Node { cluster: "c".to_owned(), name: "a".to_owned() }),
        claims: claims.iter().map(|node| record(*node)).collect(),
        ..v1::ReportRequest::default()
    };
    assert_eq!(check_node(&worker, &report(&[])), Ok(()));
    assert_eq!(check_node(&worker, &report(&[Some("a"), Some("a")])), Ok(()));
    assert!(check_node(&worker, &report(&[Some("a"), Some("b")])).is_err());
    assert!(check_node(&worker, &report(&[None])).is_err());
    assert!(
        check_node(&worker, &v1::ReportRequest { foreign: vec![record(Some("b"))], ..report(&[]) })
            .is_err()
    );
}

#[test]
fn a_refusal_names_the_caller_the_rpc_and_the_allowed_roles() {
    let viewer = identity("quorate://viewer/anna");
    let denied = Denied::Role { caller: viewer, rpc: Rpc::Allocate };
    assert_eq!(
        denied.to_string(),
        "quorate://viewer/anna may not call quorate.v1.Ipam/Allocate; use a certificate with role node or admin"
    );
}

#[test]
fn a_controller_never_prunes_and_names_its_own_cluster() {
    let controller = identity("quorate://controller/c");
    let apply = |prune| v1::ApplyPoolsRequest { prune, ..Default::default() };
    assert_eq!(check_node(&controller, &apply(false)), Ok(()));
    assert!(check_node(&controller, &apply(true)).is_err());
    assert!(check_node(&controller, &v1::ListLabelsRequest::default()).is_err());
    assert!(check_node(&controller, &v1::PublishDeletedNodesRequest::default()).is_err());
}

#[test]
fn each_controller_reads_and_follows_only_the_addresses_of_its_own_pods() {
    use v1::EventKind::{Allocated, Lost, Operation, Refused};
    let (west, of_pools) =
        (identity("quorate://controller/west"), identity("quorate://controller/c"));
    let node = |cluster: &str| Some(v1::Node { cluster: cluster.into(), name: String::new() });
    let list = |node| v1::ListAddressesRequest { node, ..Default::default() };
    assert_eq!(check_node(&west, &list(node("west"))), Ok(()));
    let cooling = v1::ListAddressesRequest { resting: true, ..list(node("west")) };
    let free = v1::ListAddressesRequest { free: true, ..list(node("west")) };
    for request in [list(None), list(node("")), list(node("east")), cooling, free] {
        assert!(check_node(&west, &request).is_err(), "{request:?}");
        assert_eq!(check_node(&of_pools, &request), Ok(()));
    }
    let may_watch = |node, kinds: &[v1::EventKind]| {
        let kinds = kinds.iter().map(|&kind| kind.into()).collect();
        let filter = Some(v1::EventFilter { node, kinds, ..Default::default() });
        check_node(&west, &v1::WatchRequest { filter, ..Default::default() }).is_ok()
    };
    assert!(may_watch(node("west"), &v1::EventKind::OF_OWNERS));
    assert!(!may_watch(node("west"), &[]));
    for other in [None, node(""), node("east")] {
        assert!(!may_watch(other, &[Allocated]));
    }
    for kind in [Lost, Operation, Refused] {
        assert!(!may_watch(node("west"), &[Allocated, kind]));
    }
}

#[test]
fn the_right_to_heal_is_apart_from_that_to_change_pools() {
    for (caller, may) in
        [("controller/healer", true), ("controller/c", false), ("cluster/healer", false)]
    {
        let caller = identity(&format!("quorate://{caller}"));
        assert_eq!(check_node(&caller, &v1::FormClusterRequest::default()).is_ok(), may);
        assert_eq!(check_node(&caller, &v1::ListNodesRequest::default()).is_ok(), may);
    }
}
