//! Properties of each RPC that the retry policy needs: how it is sent, whether it may be repeated
//! after an unknown outcome, and where its response names the leader.

use quorate_proto::v1;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};

/// Whether a request may be sent again if the first one may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Yes: it changes nothing. The outcome of a read is never unknown.
    Read,
    /// Yes: a repetition changes nothing, and returns the same response.
    Idempotent,
    /// Like `Idempotent`, but the call is slow: a late answer is no reason to call another replica
    /// too.
    Patient,
    /// No: a repetition could return another response, or undo a change that was made in between.
    Once,
}

/// A request message that identifies its RPC.
pub(crate) trait Rpc: Clone + Send + Sync + 'static {
    type Response: Send;
    const REPEAT: Repeat;

    /// The field `caller`, if the request has one.
    fn caller(&mut self) -> Option<&mut Option<v1::Caller>>;
    fn header(response: &Self::Response) -> Option<&v1::Header>;
    fn send(
        channel: Channel,
        request: Request<Self>,
    ) -> impl Future<Output = Result<Self::Response, Status>> + Send;
}

/// Largest response. A page of addresses has less than 2 MiB.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

macro_rules! rpcs {
    ($client:ident: $($method:ident($request:ident) -> $response:ident, $repeat:ident, $caller:ident;)*) => {
        $(impl Rpc for v1::$request {
            type Response = v1::$response;
            const REPEAT: Repeat = Repeat::$repeat;

            fn caller(&mut self) -> Option<&mut Option<v1::Caller>> {
                rpcs!(@caller self, $caller)
            }

            fn header(response: &v1::$response) -> Option<&v1::Header> {
                response.header.as_ref()
            }

            async fn send(channel: Channel, request: Request<Self>) -> Result<v1::$response, Status> {
                let mut client = $client::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
                client.$method(request).await.map(tonic::Response::into_inner)
            }
        })*
    };
    (@caller $self:ident, caller) => { Some(&mut $self.caller) };
    (@caller $self:ident, none) => { None };
}

use v1::admin_client::AdminClient;
use v1::backups_client::BackupsClient;
use v1::ipam_client::IpamClient;

rpcs! { IpamClient:
    allocate(AllocateRequest) -> AllocateResponse, Idempotent, caller;
    release(ReleaseRequest) -> ReleaseResponse, Idempotent, caller;
    abort(AbortRequest) -> AbortResponse, Idempotent, caller;
    collect(CollectRequest) -> CollectResponse, Idempotent, caller;
    list_attachments(ListAttachmentsRequest) -> ListAttachmentsResponse, Read, caller;
    get_attachment(GetAttachmentRequest) -> GetAttachmentResponse, Read, caller;
    ping(PingRequest) -> PingResponse, Read, caller;
    report(ReportRequest) -> ReportResponse, Read, caller;
    publish_status(PublishStatusRequest) -> PublishStatusResponse, Idempotent, none;
    confirm_imports(ConfirmImportsRequest) -> ConfirmImportsResponse, Patient, caller;
}

// To create a pool or reservation again is safe, since an equal one counts as success. To update or
// delete one again is not: someone else may have changed it in between.
rpcs! { AdminClient:
    create_pool(CreatePoolRequest) -> CreatePoolResponse, Idempotent, none;
    update_pool(UpdatePoolRequest) -> UpdatePoolResponse, Once, none;
    delete_pool(DeletePoolRequest) -> DeletePoolResponse, Once, none;
    get_pool(GetPoolRequest) -> GetPoolResponse, Read, none;
    list_pools(ListPoolsRequest) -> ListPoolsResponse, Read, none;
    list_addresses(ListAddressesRequest) -> ListAddressesResponse, Read, none;
    get_address(GetAddressRequest) -> GetAddressResponse, Read, none;
    create_reservation(CreateReservationRequest) -> CreateReservationResponse, Idempotent, none;
    delete_reservation(DeleteReservationRequest) -> DeleteReservationResponse, Once, none;
    list_reservations(ListReservationsRequest) -> ListReservationsResponse, Read, none;
    list_nodes(ListNodesRequest) -> ListNodesResponse, Read, none;
    list_agents(ListAgentsRequest) -> ListAgentsResponse, Read, none;
    retire_node(RetireNodeRequest) -> RetireNodeResponse, Once, none;
    accept_node(AcceptNodeRequest) -> AcceptNodeResponse, Once, none;
    get_status(GetStatusRequest) -> GetStatusResponse, Read, none;
    init_cluster(InitClusterRequest) -> InitClusterResponse, Once, none;
    list_members(ListMembersRequest) -> ListMembersResponse, Read, none;
    // A repetition continues from the present state.
    add_member(AddMemberRequest) -> ListMembersResponse, Patient, none;
    remove_member(RemoveMemberRequest) -> ListMembersResponse, Once, none;
    replace_member(ReplaceMemberRequest) -> ListMembersResponse, Patient, none;
    promote_member(PromoteMemberRequest) -> ListMembersResponse, Patient, none;
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse, Patient, none;
    excuse_node(ExcuseNodeRequest) -> ExcuseNodeResponse, Idempotent, none;
    finish_recovery(FinishRecoveryRequest) -> FinishRecoveryResponse, Patient, none;
    upgrade_cluster(UpgradeClusterRequest) -> UpgradeClusterResponse, Patient, none;
    apply_pools(ApplyPoolsRequest) -> ApplyPoolsResponse, Once, none;
    release_address(ReleaseAddressRequest) -> ReleaseAddressResponse, Once, none;
    map_pool(MapPoolRequest) -> MapPoolResponse, Read, none;
    get_pool_trend(GetPoolTrendRequest) -> GetPoolTrendResponse, Read, none;
    list_events(ListEventsRequest) -> ListEventsResponse, Read, none;
    explain(ExplainRequest) -> ExplainResponse, Read, none;
    set_handover(SetHandoverRequest) -> SetHandoverResponse, Once, none;
    list_handovers(ListHandoversRequest) -> ListHandoversResponse, Read, none;
    import(ImportRequest) -> ImportResponse, Patient, none;
}

rpcs! { BackupsClient:
    record_backup(RecordBackupRequest) -> RecordBackupResponse, Idempotent, none;
}

macro_rules! streams {
    ($($method:ident($request:ident) -> $part:ident;)*) => {
        $(impl Rpc for v1::$request {
            type Response = Streaming<v1::$part>;
            const REPEAT: Repeat = Repeat::Read;

            fn caller(&mut self) -> Option<&mut Option<v1::Caller>> {
                None
            }

            fn header(_parts: &Self::Response) -> Option<&v1::Header> {
                None
            }

            async fn send(channel: Channel, request: Request<Self>) -> Result<Self::Response, Status> {
                let mut client = AdminClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
                client.$method(request).await.map(tonic::Response::into_inner)
            }
        })*
    };
}

streams! {
    backup(BackupRequest) -> BackupPart;
    watch(WatchRequest) -> WatchResponse;
}
