//! A program that was written against `quorate-client` and `quorate-proto` 0.2.0.
//!
//! **Never edit this file.** If it no longer compiles, other people's programs do not either. As the changelog of 0.2.0
//! asks, it builds messages with `..Default::default()`, and ends lists of values with `_ =>`.

#![allow(
    dead_code,
    unreachable_patterns,
    clippy::all,
    clippy::let_underscore_must_use,
    reason = "frozen, and parts of it only have to compile"
)]

use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_client::{
    CallError, Client, Effect, Endpoint, Options, OptionsError, ParseError, Reason, classify,
    error, options,
};
use quorate_proto::identity::Identity;
use quorate_proto::v1::pool_choice::Choice;
use quorate_proto::{limits, space, v1};

const BUDGET: Duration = Duration::from_secs(30);

fn connect(endpoint: &str) -> Result<Client> {
    let parsed: Result<Endpoint, ParseError> = endpoint.parse();
    let Endpoint { name, address } = parsed?;
    let made: Result<Client, OptionsError> = Client::new(Options {
        endpoints: vec![Endpoint { name, address }],
        hint_file: None,
        incarnation: String::new(),
        connect_timeout: options::CONNECT_TIMEOUT,
        hedge_after: Some(options::HEDGE_AFTER),
        attempt_timeout: None,
        max_attempts: None,
        tls: None,
        traceparent: None,
        tracestate: None,
        baggage: None,
    });
    Ok(made?)
}

fn add(pod: &str, boot_ns: u64) -> v1::AllocateRequest {
    let node = v1::Node { cluster: "k".into(), name: "n".into(), ..Default::default() };
    let choice = v1::PoolChoice { choice: Some(Choice::Pool("p".into())), ..Default::default() };
    v1::AllocateRequest {
        attachment: Some(v1::Attachment {
            node: Some(node),
            network: "net".into(),
            container_id: pod.into(),
            ifname: "net1".into(),
            ..Default::default()
        }),
        pod: Some(v1::Pod {
            namespace: "shop".into(),
            name: pod.into(),
            uid: pod.into(),
            ..Default::default()
        }),
        stamp: Some(v1::Stamp { epoch: 1, boot_ns, ..Default::default() }),
        space: space::DEFAULT_SPACE.into(),
        slots: vec![v1::Slot { choices: vec![choice], ..Default::default() }],
        ..Default::default()
    }
}

/// Fills a pool and empties it again. Returns what it would print.
pub(crate) async fn main(endpoint: &str) -> Result<Vec<String>> {
    let (client, mut lines) = (connect(endpoint)?, Vec::new());
    let spec = v1::PoolSpec {
        name: "p".into(),
        cidr: "10.9.0.0/30".into(),
        gateway: "10.9.0.1".into(),
        order: v1::Order::Lowest.into(),
        ..Default::default()
    };
    client
        .create_pool(v1::CreatePoolRequest { spec: Some(spec), ..Default::default() }, BUDGET)
        .await?;

    let allocation =
        client.allocate(add("web-0", 1), BUDGET).await?.allocation.context("no allocation")?;
    match allocation.origin() {
        v1::Origin::Unspecified => {}
        v1::Origin::Imported | v1::Origin::Confirmed => bail!("it is imported"),
        _ => bail!("it has a new origin"),
    }
    lines
        .extend(allocation.addresses.iter().map(|one| format!("{} via {}", one.cidr, one.gateway)));

    let refused = client.allocate(add("web-1", 2), BUDGET).await.err().context("not refused")?;
    let CallError { code, reason, message, metadata, attempts: _, effect, endpoint: _ } = refused;
    match (reason, effect) {
        (Some(Reason::PoolExhausted), Effect::Refused)
            if classify::effect_of(code, reason) == effect =>
        {
            lines.push(format!("full: {} of {}", metadata["allocated"], metadata["capacity"]));
        }
        _ => bail!("{}: {message}", error::name(code)),
    }

    for info in client.list_addresses(Default::default(), BUDGET).await?.addresses {
        let pod = info.allocation.and_then(|allocation| allocation.pod).unwrap_or_default();
        lines.push(format!("{} of {}", info.address, Identity::of(&pod.name, None).name));
    }

    let v1::AllocateRequest { attachment, stamp, .. } = add("web-0", 3);
    let release = v1::ReleaseRequest { attachment, stamp, ..Default::default() };
    lines.push(format!("released {}", client.release(release, BUDGET).await?.released.join(" ")));
    Ok(lines)
}

async fn other_items(
    client: Client,
    endpoint: Endpoint,
    failed: CallError,
) -> Result<(), CallError> {
    let _: v1::GetStatusResponse = client.status_of(&endpoint, BUDGET).await?;
    let _: tonic::Streaming<v1::BackupPart> = client.backup(BUDGET).await?;
    let _: tonic::Streaming<v1::WatchResponse> =
        client.watch(v1::WatchRequest::default(), BUDGET).await?;
    let _: (u32, bool, Effect) =
        (client.attempts(), failed.needs_tls(), classify::effect_of_code(failed.code));
    let _: (bool, bool, Result<(), ParseError>) =
        (endpoint.is_loopback(), endpoint.is_numeric(), endpoint.check());
    let _: (Options, bool) = (Options::new(vec![endpoint]), options::fits_a_header(""));
    let _: [usize; 4] =
        [options::MAX_TRACE_BYTES, limits::MAX_NAME_BYTES, limits::MAX_CLAIMS, limits::MAX_IMPORTS];
    let _: Option<(&str, Effect)> =
        Reason::parse("").map(|reason| (reason.as_str(), reason.effect()));
    let _: [&[Reason]; 2] = [
        Reason::ALL,
        &[
            Reason::InvalidArgument,
            Reason::PoolExhausted,
            Reason::PoolNotFound,
            Reason::PoolExists,
            Reason::PoolInUse,
            Reason::RevisionMismatch,
            Reason::AddressTaken,
            Reason::AddressIsGateway,
            Reason::AddressOutsidePools,
            Reason::Fenced,
            Reason::Superseded,
            Reason::StaleEpoch,
            Reason::NodeRetired,
            Reason::Recovering,
            Reason::NodesSilent,
            Reason::VersionUnsupported,
            Reason::WrongIncarnation,
            Reason::ReservationExists,
            Reason::ReservationNotFound,
            Reason::GatewayInUse,
            Reason::LogTrimmed,
            Reason::AlreadyInitialized,
            Reason::MemberNotFound,
            Reason::WouldLoseMajority,
            Reason::MembersChanging,
            Reason::PermissionDenied,
            Reason::NotInitialized,
            Reason::NoLeader,
            Reason::Overloaded,
            Reason::DiskFull,
            Reason::DeadlineBeforeProposal,
            Reason::ShuttingDown,
            Reason::NoMajority,
            Reason::WrongReplica,
            Reason::StorageFailed,
        ],
    ];
    Ok(())
}

macro_rules! methods {
    ($($method:ident($request:ident) -> $response:ident;)*) => {
        $(async fn $method(client: &Client, request: v1::$request) -> Result<v1::$response, CallError> {
            client.$method(request, BUDGET).await
        })*
    };
}

methods! {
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
    create_pool(CreatePoolRequest) -> CreatePoolResponse;
    update_pool(UpdatePoolRequest) -> UpdatePoolResponse;
    delete_pool(DeletePoolRequest) -> DeletePoolResponse;
    get_pool(GetPoolRequest) -> GetPoolResponse;
    list_pools(ListPoolsRequest) -> ListPoolsResponse;
    list_addresses(ListAddressesRequest) -> ListAddressesResponse;
    get_address(GetAddressRequest) -> GetAddressResponse;
    create_reservation(CreateReservationRequest) -> CreateReservationResponse;
    delete_reservation(DeleteReservationRequest) -> DeleteReservationResponse;
    list_reservations(ListReservationsRequest) -> ListReservationsResponse;
    list_nodes(ListNodesRequest) -> ListNodesResponse;
    list_agents(ListAgentsRequest) -> ListAgentsResponse;
    retire_node(RetireNodeRequest) -> RetireNodeResponse;
    accept_node(AcceptNodeRequest) -> AcceptNodeResponse;
    get_status(GetStatusRequest) -> GetStatusResponse;
    init_cluster(InitClusterRequest) -> InitClusterResponse;
    list_members(ListMembersRequest) -> ListMembersResponse;
    add_member(AddMemberRequest) -> ListMembersResponse;
    remove_member(RemoveMemberRequest) -> ListMembersResponse;
    replace_member(ReplaceMemberRequest) -> ListMembersResponse;
    promote_member(PromoteMemberRequest) -> ListMembersResponse;
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
    excuse_node(ExcuseNodeRequest) -> ExcuseNodeResponse;
    finish_recovery(FinishRecoveryRequest) -> FinishRecoveryResponse;
    upgrade_cluster(UpgradeClusterRequest) -> UpgradeClusterResponse;
    apply_pools(ApplyPoolsRequest) -> ApplyPoolsResponse;
    release_address(ReleaseAddressRequest) -> ReleaseAddressResponse;
    map_pool(MapPoolRequest) -> MapPoolResponse;
    get_pool_trend(GetPoolTrendRequest) -> GetPoolTrendResponse;
    list_events(ListEventsRequest) -> ListEventsResponse;
    explain(ExplainRequest) -> ExplainResponse;
    set_handover(SetHandoverRequest) -> SetHandoverResponse;
    list_handovers(ListHandoversRequest) -> ListHandoversResponse;
    import(ImportRequest) -> ImportResponse;
}
