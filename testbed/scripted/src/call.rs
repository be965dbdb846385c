//! All methods of the service: a variant of [`Call`] for each, and the conversion of an answer to its response.
#![allow(clippy::needless_update, reason = "some responses contain only a header")]

use std::fmt::Debug;

use quorate_proto::v1;
use tonic::{Request, Response, Status};

use super::{Content, Service};

macro_rules! services {
    ($(impl $service:path { $($more:tt)* } with {
        $($method:ident $variant:ident($request:ident) -> $response:ident;)*
    })*) => {
        /// A call: the method and its request.
        #[derive(Clone, Debug)]
        pub enum Call {
            $($(#[doc = concat!("`", stringify!($method), "`")] $variant(Box<v1::$request>),)*)*
            /// `backup`
            Backup(Box<v1::BackupRequest>),
            /// `watch`
            Watch(Box<v1::WatchRequest>),
        }

        impl Call {
            /// The name of the method, such as `list_pools`.
            pub fn name(&self) -> &'static str {
                match self {
                    $($(Call::$variant(_) => stringify!($method),)*)*
                    Call::Backup(_) => "backup",
                    Call::Watch(_) => "watch",
                }
            }

            /// The request.
            pub fn request(&self) -> &dyn Debug {
                match self {
                    $($(Call::$variant(request) => request,)*)*
                    Call::Backup(request) => request,
                    Call::Watch(request) => request,
                }
            }
        }

        $(#[tonic::async_trait]
        impl $service for Service {
            $($more)*

            $(async fn $method(
                &self,
                request: Request<v1::$request>,
            ) -> Result<Response<v1::$response>, Status> {
                let (metadata, _, request) = request.into_parts();
                let response = match self.ask(&metadata, Call::$variant(Box::new(request))).await? {
                    Content::Header(header) => {
                        v1::$response { header: Some(header), ..v1::$response::default() }
                    }
                    Content::Response(response) => match response.downcast::<v1::$response>() {
                        Ok(response) => *response,
                        Err(_other) => return Err(mistaken(stringify!($response))),
                    },
                };
                Ok(Response::new(response))
            })*
        })*
    };
}

services! {
    impl v1::ipam_server::Ipam {} with {
        allocate Allocate(AllocateRequest) -> AllocateResponse;
        release Release(ReleaseRequest) -> ReleaseResponse;
        abort Abort(AbortRequest) -> AbortResponse;
        collect Collect(CollectRequest) -> CollectResponse;
        list_attachments ListAttachments(ListAttachmentsRequest) -> ListAttachmentsResponse;
        get_attachment GetAttachment(GetAttachmentRequest) -> GetAttachmentResponse;
        ping Ping(PingRequest) -> PingResponse;
        report Report(ReportRequest) -> ReportResponse;
        publish_status PublishStatus(PublishStatusRequest) -> PublishStatusResponse;
        confirm_imports ConfirmImports(ConfirmImportsRequest) -> ConfirmImportsResponse;
    }

    impl v1::admin_server::Admin {
        type BackupStream = Parts<v1::BackupPart>;
        type WatchStream = Parts<v1::WatchResponse>;

        async fn backup(
            &self,
            request: Request<v1::BackupRequest>,
        ) -> Result<Response<Self::BackupStream>, Status> {
            let (metadata, _, request) = request.into_parts();
            parts(self.ask(&metadata, Call::Backup(Box::new(request))).await?)
        }

        async fn watch(
            &self,
            request: Request<v1::WatchRequest>,
        ) -> Result<Response<Self::WatchStream>, Status> {
            let (metadata, _, request) = request.into_parts();
            parts(self.ask(&metadata, Call::Watch(Box::new(request))).await?)
        }
    } with {
        create_pool CreatePool(CreatePoolRequest) -> CreatePoolResponse;
        update_pool UpdatePool(UpdatePoolRequest) -> UpdatePoolResponse;
        delete_pool DeletePool(DeletePoolRequest) -> DeletePoolResponse;
        get_pool GetPool(GetPoolRequest) -> GetPoolResponse;
        list_pools ListPools(ListPoolsRequest) -> ListPoolsResponse;
        list_addresses ListAddresses(ListAddressesRequest) -> ListAddressesResponse;
        get_address GetAddress(GetAddressRequest) -> GetAddressResponse;
        create_reservation CreateReservation(CreateReservationRequest) -> CreateReservationResponse;
        delete_reservation DeleteReservation(DeleteReservationRequest) -> DeleteReservationResponse;
        list_reservations ListReservations(ListReservationsRequest) -> ListReservationsResponse;
        list_nodes ListNodes(ListNodesRequest) -> ListNodesResponse;
        list_agents ListAgents(ListAgentsRequest) -> ListAgentsResponse;
        retire_node RetireNode(RetireNodeRequest) -> RetireNodeResponse;
        accept_node AcceptNode(AcceptNodeRequest) -> AcceptNodeResponse;
        get_status GetStatus(GetStatusRequest) -> GetStatusResponse;
        init_cluster InitCluster(InitClusterRequest) -> InitClusterResponse;
        list_members ListMembers(ListMembersRequest) -> ListMembersResponse;
        add_member AddMember(AddMemberRequest) -> ListMembersResponse;
        remove_member RemoveMember(RemoveMemberRequest) -> ListMembersResponse;
        replace_member ReplaceMember(ReplaceMemberRequest) -> ListMembersResponse;
        promote_member PromoteMember(PromoteMemberRequest) -> ListMembersResponse;
        transfer_leader TransferLeader(TransferLeaderRequest) -> TransferLeaderResponse;
        excuse_node ExcuseNode(ExcuseNodeRequest) -> ExcuseNodeResponse;
        finish_recovery FinishRecovery(FinishRecoveryRequest) -> FinishRecoveryResponse;
        upgrade_cluster UpgradeCluster(UpgradeClusterRequest) -> UpgradeClusterResponse;
        apply_pools ApplyPools(ApplyPoolsRequest) -> ApplyPoolsResponse;
        release_address ReleaseAddress(ReleaseAddressRequest) -> ReleaseAddressResponse;
        map_pool MapPool(MapPoolRequest) -> MapPoolResponse;
        get_pool_trend GetPoolTrend(GetPoolTrendRequest) -> GetPoolTrendResponse;
        list_events ListEvents(ListEventsRequest) -> ListEventsResponse;
        explain Explain(ExplainRequest) -> ExplainResponse;
        set_handover SetHandover(SetHandoverRequest) -> SetHandoverResponse;
        list_handovers ListHandovers(ListHandoversRequest) -> ListHandoversResponse;
        import Import(ImportRequest) -> ImportResponse;
    }
}

type Parts<T> = tokio_stream::Iter<std::vec::IntoIter<Result<T, Status>>>;

/// The answer of a script as a stream.
fn parts<T: 'static>(content: Content) -> Result<Response<Parts<T>>, Status> {
    let parts = match content {
        Content::Header(_) => Vec::new(),
        Content::Response(parts) => {
            *parts.downcast::<Vec<_>>().map_err(|_other| mistaken("the parts of a stream"))?
        }
    };
    Ok(Response::new(tokio_stream::iter(parts)))
}

/// Error for a script that answers with the response of another method.
fn mistaken(expected: &str) -> Status {
    Status::internal(format!("the script of this test must answer with {expected}"))
}

impl Call {
    /// The caller field of the request. Only requests of nodes have one.
    pub fn caller(&self) -> Option<&v1::Caller> {
        match self {
            Call::Allocate(request) => request.caller.as_ref(),
            Call::Release(request) => request.caller.as_ref(),
            Call::Abort(request) => request.caller.as_ref(),
            Call::Collect(request) => request.caller.as_ref(),
            Call::ListAttachments(request) => request.caller.as_ref(),
            Call::GetAttachment(request) => request.caller.as_ref(),
            Call::Ping(request) => request.caller.as_ref(),
            Call::Report(request) => request.caller.as_ref(),
            Call::ConfirmImports(request) => request.caller.as_ref(),
            _ => None,
        }
    }
}
