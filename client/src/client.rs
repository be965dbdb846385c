//! [`Client`], with one method for each RPC.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate_proto::v1;
use tonic::Streaming;

use crate::call;
use crate::connect::Connect;
use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::hint::Hint;
use crate::options::{Options, OptionsError};
use crate::route::Route;
use crate::transport::Connections;

/// A client of a cluster. Clones share connections and the leader hint.
///
/// A connection belongs to the tokio runtime in which it was first used, so use a client in one
/// runtime only.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) hint: Hint,
    pub(crate) connections: Connections,
    pub(crate) attempts: AtomicU32,
}

impl Client {
    /// Checks the options and reads the hint file. Makes no connection, and needs no runtime.
    ///
    /// # Errors
    /// If the options are invalid.
    pub fn new(options: Options) -> Result<Client, OptionsError> {
        options.check()?;
        let hint = Hint::load(options.hint_file.clone(), &options.endpoints, options.tls.is_some());
        let (tls, timeout) = (options.tls.clone(), options.connect_timeout);
        let connections = Connections::new(Connect { tls, timeout });
        let attempts = AtomicU32::new(0);
        Ok(Client { shared: Arc::new(Shared { options, hint, connections, attempts }) })
    }

    /// Number of attempts that this client and its clones have started, including those without a
    /// connection.
    pub fn attempts(&self) -> u32 {
        self.shared.attempts.load(Ordering::Relaxed)
    }

    /// Calls `GetStatus` of one replica, with a single attempt. The endpoint need not be among
    /// those of the options. The leader that it names is only its own view, so it does not change
    /// the leader hint.
    ///
    /// # Errors
    /// [`CallError`], also if the replica cannot be reached within `budget`.
    pub async fn status_of(
        &self,
        endpoint: &Endpoint,
        budget: Duration,
    ) -> Result<v1::GetStatusResponse, CallError> {
        let route = Route::only(endpoint.clone());
        let policy = call::Policy { max_attempts: Some(1), hedge_after: None };
        call::run(&self.shared, v1::GetStatusRequest {}, budget, route, policy).await
    }
}

impl Client {
    /// Receives a backup, part by part. `budget` limits the time until the first part; the others
    /// may take longer.
    ///
    /// # Errors
    /// [`CallError`], if no replica starts to send in time.
    pub async fn backup(&self, budget: Duration) -> Result<Streaming<v1::BackupPart>, CallError> {
        call::any(&self.shared, v1::BackupRequest {}, budget).await
    }

    /// Follows the log of changes. `budget` limits the time until the stream begins. When it ends,
    /// call again with the revision of its last header.
    ///
    /// # Errors
    /// [`CallError`], if no replica starts to send in time.
    pub async fn watch(
        &self,
        request: v1::WatchRequest,
        budget: Duration,
    ) -> Result<Streaming<v1::WatchResponse>, CallError> {
        call::any(&self.shared, request, budget).await
    }
}

macro_rules! methods {
    ($($(#[$doc:meta])* $method:ident($request:ident) -> $response:ident;)*) => {
        impl Client {
            $($(#[$doc])*
            ///
            /// # Errors
            /// [`CallError`], at the latest when `budget` has passed.
            pub async fn $method(
                &self,
                request: v1::$request,
                budget: Duration,
            ) -> Result<v1::$response, CallError> {
                call::any(&self.shared, request, budget).await
            })*
        }
    };
}

methods! {
    /// Assigns one address for each slot to an attachment (ADD), or none at all. Safe to repeat.
    allocate(AllocateRequest) -> AllocateResponse;
    /// Ends an attachment (DEL). Succeeds even if there is nothing to release.
    release(ReleaseRequest) -> ReleaseResponse;
    /// Undoes an ADD whose outcome the caller does not know.
    abort(AbortRequest) -> AbortResponse;
    /// Releases attachments of a node whose containers no longer exist.
    collect(CollectRequest) -> CollectResponse;
    /// Returns one page of the attachments of a node.
    list_attachments(ListAttachmentsRequest) -> ListAttachmentsResponse;
    /// Returns one attachment.
    get_attachment(GetAttachmentRequest) -> GetAttachmentResponse;
    /// Succeeds if a majority of the replicas is reachable.
    ping(PingRequest) -> PingResponse;
    /// Compares a node's ledger with the addresses that the cluster has assigned to the node.
    report(ReportRequest) -> ReportResponse;
    /// Gives the leader the status of a node's agent.
    publish_status(PublishStatusRequest) -> PublishStatusResponse;
    /// Completes the imported allocations of a node. Safe to repeat.
    confirm_imports(ConfirmImportsRequest) -> ConfirmImportsResponse;
    /// Creates a pool. Succeeds if an equal one exists.
    create_pool(CreatePoolRequest) -> CreatePoolResponse;
    /// Changes the settings of a pool. Not retried after an unknown outcome.
    update_pool(UpdatePoolRequest) -> UpdatePoolResponse;
    /// Deletes a pool that has no addresses in use. Not retried after an unknown outcome.
    delete_pool(DeletePoolRequest) -> DeletePoolResponse;
    /// Returns one pool.
    get_pool(GetPoolRequest) -> GetPoolResponse;
    /// Returns one page of pools.
    list_pools(ListPoolsRequest) -> ListPoolsResponse;
    /// Returns one page of addresses in use.
    list_addresses(ListAddressesRequest) -> ListAddressesResponse;
    /// Returns the status and the history of an address.
    get_address(GetAddressRequest) -> GetAddressResponse;
    /// Creates a reservation. Succeeds if an equal one exists.
    create_reservation(CreateReservationRequest) -> CreateReservationResponse;
    /// Deletes a reservation. Not retried after an unknown outcome.
    delete_reservation(DeleteReservationRequest) -> DeleteReservationResponse;
    /// Returns all reservations of a space.
    list_reservations(ListReservationsRequest) -> ListReservationsResponse;
    /// Returns one page of the nodes that have called or have addresses.
    list_nodes(ListNodesRequest) -> ListNodesResponse;
    /// Returns one page of nodes with the last status of their agents.
    list_agents(ListAgentsRequest) -> ListAgentsResponse;
    /// Releases all addresses of a dead node. Not retried after an unknown outcome.
    retire_node(RetireNodeRequest) -> RetireNodeResponse;
    /// Accepts a new machine as an existing node. Not retried after an unknown outcome.
    accept_node(AcceptNodeRequest) -> AcceptNodeResponse;
    /// Returns the status of one replica: the leader, if it is known.
    get_status(GetStatusRequest) -> GetStatusResponse;
    /// Initializes a cluster, once. Not retried after an unknown outcome.
    init_cluster(InitClusterRequest) -> InitClusterResponse;
    /// Returns the members, and the replicas that ask to join.
    list_members(ListMembersRequest) -> ListMembersResponse;
    /// Adds a replica that asks to join.
    add_member(AddMemberRequest) -> ListMembersResponse;
    /// Removes a member.
    remove_member(RemoveMemberRequest) -> ListMembersResponse;
    /// Replaces a member with a replica that asks to join.
    replace_member(ReplaceMemberRequest) -> ListMembersResponse;
    /// Makes a learner a voter.
    promote_member(PromoteMemberRequest) -> ListMembersResponse;
    /// Transfers the leadership to another voter.
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
    /// Notes that a backup was stored and checked.
    record_backup(RecordBackupRequest) -> RecordBackupResponse;
    /// Makes a recovery stop waiting for a node's report.
    excuse_node(ExcuseNodeRequest) -> ExcuseNodeResponse;
    /// Ends a recovery, if every node has reported.
    finish_recovery(FinishRecoveryRequest) -> FinishRecoveryResponse;
    /// Raises the cluster's version, if all members support it.
    upgrade_cluster(UpgradeClusterRequest) -> UpgradeClusterResponse;
    /// Creates, changes and deletes pools and reservations: all of them or none.
    apply_pools(ApplyPoolsRequest) -> ApplyPoolsResponse;
    /// Ends the attachment that has an address, and fences it.
    release_address(ReleaseAddressRequest) -> ReleaseAddressResponse;
    /// Counts the states of a pool's addresses, block by block.
    map_pool(MapPoolRequest) -> MapPoolResponse;
    /// Returns the hourly counts of a pool.
    get_pool_trend(GetPoolTrendRequest) -> GetPoolTrendResponse;
    /// Returns one page of the log of changes.
    list_events(ListEventsRequest) -> ListEventsResponse;
    /// Returns what an ADD would get from each of its pools, and why. Changes nothing.
    explain(ExplainRequest) -> ExplainResponse;
    /// Begins, changes or ends a handover. Not retried after an unknown outcome.
    set_handover(SetHandoverRequest) -> SetHandoverResponse;
    /// Returns all handovers.
    list_handovers(ListHandoversRequest) -> ListHandoversResponse;
    /// Records addresses that another plugin has given. Safe to repeat.
    import(ImportRequest) -> ImportResponse;
}
