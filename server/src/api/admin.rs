//! `quorate.v1.Admin`: the service for people and tools.

use std::time::Duration;

use openraft::Instant as _;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::storage::v1::{
    AcceptNode, PoolKey as PoolKeyMessage, ReservationKey, RetireNode, UpdatePool,
};
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::{self, Consistency, admin_server::Admin};
use quorate_state::Done;
use quorate_state::planted;
use tonic::{Code, Request, Response, Status};

use super::audit::Described as _;
use super::ipam::unexpected;
use super::members::view_member;
use super::operations::BackupStream;
use super::route::{Call, Edge};
use super::watch::WatchStream;
use super::{access, status};
use crate::codec::{Malformed, parse, view};
use crate::raft::membership::bootstrap::{self, BootstrapError};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::types::Moment;

type Answer<T> = Result<Response<T>, Status>;

/// Most time for initializing a cluster.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes the same call on the leader.
macro_rules! to_leader {
    ($method:ident) => {
        |channel, request| async move { AdminClient::new(channel).$method(request).await }
    };
}

/// Answers a read here if the request allows stale data, otherwise on the leader.
macro_rules! read {
    ($self:ident, $request:ident, $view:ident $(.$wait:tt)?, $method:ident) => {{
        let is_stale = $request.get_ref().consistency == i32::from(Consistency::Stale);
        planted!(ReadsStale => let is_stale = true);
        if is_stale {
            return $self.$view($request.get_ref())$(.$wait)?.map(Response::new);
        }
        let local = |message, call| async move {
            $self.linearize(call).await?;
            $self.$view(&message)$(.$wait)?
        };
        $self.lead($request, local, to_leader!($method)).await
    }};
}

#[tonic::async_trait]
impl<RT: Runtime> Admin for Edge<RT> {
    async fn create_pool(
        &self,
        r: Request<v1::CreatePoolRequest>,
    ) -> Answer<v1::CreatePoolResponse> {
        let local = |message: v1::CreatePoolRequest, call| async move {
            let command = Command::CreatePool(message.spec.unwrap_or_default());
            let (header, pool) = self.write_pool(command, call).await?;
            Ok(v1::CreatePoolResponse { header, pool })
        };
        self.change(r, local, to_leader!(create_pool)).await
    }

    async fn update_pool(
        &self,
        r: Request<v1::UpdatePoolRequest>,
    ) -> Answer<v1::UpdatePoolResponse> {
        let local = |message: v1::UpdatePoolRequest, call| async move {
            let (spec, if_revision) = (message.spec, message.if_revision);
            let command = Command::UpdatePool(UpdatePool { spec, if_revision });
            let (header, pool) = self.write_pool(command, call).await?;
            Ok(v1::UpdatePoolResponse { header, pool })
        };
        self.change(r, local, to_leader!(update_pool)).await
    }

    async fn delete_pool(
        &self,
        r: Request<v1::DeletePoolRequest>,
    ) -> Answer<v1::DeletePoolResponse> {
        let local = |message: v1::DeletePoolRequest, call| async move {
            let key = PoolKeyMessage { space: message.space, name: message.name };
            let (revision, _deleted) = self.write(Command::DeletePool(key), call).await?;
            Ok(v1::DeletePoolResponse { header: self.header(revision) })
        };
        self.change(r, local, to_leader!(delete_pool)).await
    }

    async fn get_pool(&self, r: Request<v1::GetPoolRequest>) -> Answer<v1::GetPoolResponse> {
        read!(self, r, view_pool, get_pool)
    }

    async fn list_pools(&self, r: Request<v1::ListPoolsRequest>) -> Answer<v1::ListPoolsResponse> {
        read!(self, r, view_pools, list_pools)
    }

    async fn list_addresses(
        &self,
        r: Request<v1::ListAddressesRequest>,
    ) -> Answer<v1::ListAddressesResponse> {
        read!(self, r, view_addresses.await, list_addresses)
    }

    async fn get_address(
        &self,
        r: Request<v1::GetAddressRequest>,
    ) -> Answer<v1::GetAddressResponse> {
        read!(self, r, view_address_with_past.await, get_address)
    }

    async fn map_pool(&self, r: Request<v1::MapPoolRequest>) -> Answer<v1::MapPoolResponse> {
        read!(self, r, view_map.await, map_pool)
    }

    async fn get_pool_trend(
        &self,
        r: Request<v1::GetPoolTrendRequest>,
    ) -> Answer<v1::GetPoolTrendResponse> {
        read!(self, r, view_trend.await, get_pool_trend)
    }

    async fn list_events(
        &self,
        r: Request<v1::ListEventsRequest>,
    ) -> Answer<v1::ListEventsResponse> {
        read!(self, r, view_events.await, list_events)
    }

    async fn explain(&self, r: Request<v1::ExplainRequest>) -> Answer<v1::ExplainResponse> {
        read!(self, r, view_explanation, explain)
    }

    type WatchStream = WatchStream;

    async fn watch(&self, r: Request<v1::WatchRequest>) -> Answer<WatchStream> {
        let there = |channel, request| async move {
            let answer = AdminClient::new(channel).watch(request).await?;
            Ok(answer.map(|responses| Box::pin(responses) as WatchStream))
        };
        self.lead(r, |message, call| self.begin_watch(message, call), there).await
    }

    async fn apply_pools(
        &self,
        r: Request<v1::ApplyPoolsRequest>,
    ) -> Answer<v1::ApplyPoolsResponse> {
        let local = |message, call| self.write_declared(message, call);
        if r.get_ref().dry_run {
            return self.lead(r, local, to_leader!(apply_pools)).await;
        }
        self.change(r, local, to_leader!(apply_pools)).await
    }

    async fn set_handover(
        &self,
        r: Request<v1::SetHandoverRequest>,
    ) -> Answer<v1::SetHandoverResponse> {
        let local = |message, call| self.write_handover(message, call);
        self.change(r, local, to_leader!(set_handover)).await
    }

    async fn list_handovers(
        &self,
        r: Request<v1::ListHandoversRequest>,
    ) -> Answer<v1::ListHandoversResponse> {
        read!(self, r, view_handovers, list_handovers)
    }

    async fn import(&self, r: Request<v1::ImportRequest>) -> Answer<v1::ImportResponse> {
        let local = |message, call| self.write_import(message, call);
        if r.get_ref().dry_run {
            return self.lead(r, local, to_leader!(import)).await;
        }
        self.change(r, local, to_leader!(import)).await
    }

    async fn release_address(
        &self,
        r: Request<v1::ReleaseAddressRequest>,
    ) -> Answer<v1::ReleaseAddressResponse> {
        let local = |message, call| self.write_release(message, call);
        self.change(r, local, to_leader!(release_address)).await
    }

    async fn create_reservation(
        &self,
        r: Request<v1::CreateReservationRequest>,
    ) -> Answer<v1::CreateReservationResponse> {
        let local = |message: v1::CreateReservationRequest, call| async move {
            let reservation = message.reservation.unwrap_or_default();
            self.check_identity(&reservation)?;
            let command = Command::CreateReservation(reservation);
            let (revision, done) = self.write(command, call).await?;
            let Done::Reservation(reservation) = done else { return Err(unexpected(&done)) };
            let reservation = Some(view::reservation(&reservation));
            Ok(v1::CreateReservationResponse { header: self.header(revision), reservation })
        };
        self.change(r, local, to_leader!(create_reservation)).await
    }

    async fn delete_reservation(
        &self,
        r: Request<v1::DeleteReservationRequest>,
    ) -> Answer<v1::DeleteReservationResponse> {
        let local = |message: v1::DeleteReservationRequest, call| async move {
            let v1::DeleteReservationRequest { space, first, last } = message;
            let command = Command::DeleteReservation(ReservationKey { space, first, last });
            let (revision, _deleted) = self.write(command, call).await?;
            Ok(v1::DeleteReservationResponse { header: self.header(revision) })
        };
        self.change(r, local, to_leader!(delete_reservation)).await
    }

    async fn list_reservations(
        &self,
        r: Request<v1::ListReservationsRequest>,
    ) -> Answer<v1::ListReservationsResponse> {
        read!(self, r, view_reservations, list_reservations)
    }

    async fn get_status(
        &self,
        _request: Request<v1::GetStatusRequest>,
    ) -> Answer<v1::GetStatusResponse> {
        Ok(Response::new(self.view_status()))
    }

    async fn list_nodes(&self, r: Request<v1::ListNodesRequest>) -> Answer<v1::ListNodesResponse> {
        read!(self, r, view_nodes, list_nodes)
    }

    async fn list_agents(
        &self,
        r: Request<v1::ListAgentsRequest>,
    ) -> Answer<v1::ListAgentsResponse> {
        let local = |message, call| async move {
            self.linearize(call).await?;
            self.view_agents(&message)
        };
        self.lead(r, local, to_leader!(list_agents)).await
    }

    async fn retire_node(
        &self,
        r: Request<v1::RetireNodeRequest>,
    ) -> Answer<v1::RetireNodeResponse> {
        let local = |message: v1::RetireNodeRequest, call| async move {
            let v1::RetireNodeRequest { node, machine_id } = message;
            let key = parse::node("node", &node).map_err(|e| status::malformed(&e))?;
            let command = Command::RetireNode(RetireNode { node, machine_id });
            let (revision, done) = self.write(command, call).await?;
            let Done::Retired(released) = done else { return Err(unexpected(&done)) };
            self.agents.forget(&key);
            let released = released.iter().map(view::attachment).collect();
            Ok(v1::RetireNodeResponse { header: self.header(revision), released })
        };
        self.change(r, local, to_leader!(retire_node)).await
    }

    async fn accept_node(
        &self,
        r: Request<v1::AcceptNodeRequest>,
    ) -> Answer<v1::AcceptNodeResponse> {
        let local = |message: v1::AcceptNodeRequest, call| async move {
            let v1::AcceptNodeRequest { node, machine_id } = message;
            let command = Command::AcceptNode(AcceptNode { node, machine_id });
            let (revision, done) = self.write(command, call).await?;
            let Done::Accepted(accepted) = done else { return Err(unexpected(&done)) };
            Ok(v1::AcceptNodeResponse { header: self.header(revision), accepted })
        };
        self.change(r, local, to_leader!(accept_node)).await
    }

    async fn init_cluster(
        &self,
        request: Request<v1::InitClusterRequest>,
    ) -> Answer<v1::InitClusterResponse> {
        let call = Call { deadline: Moment::<RT>::now() + INIT_TIMEOUT };
        let (actor, description) = (access::actor(&request), request.get_ref().describe());
        let handler = Box::pin(self.initialize(request.into_inner(), call));
        self.recorded(actor, description, call, handler).await.map(Response::new)
    }

    type BackupStream = BackupStream;

    async fn backup(&self, r: Request<v1::BackupRequest>) -> Answer<BackupStream> {
        let there = |channel, request| async move {
            let answer = AdminClient::new(channel).backup(request).await?;
            Ok(answer.map(|parts| Box::pin(parts) as BackupStream))
        };
        self.change(r, |_, call| self.make_backup(call), there).await
    }

    async fn excuse_node(
        &self,
        r: Request<v1::ExcuseNodeRequest>,
    ) -> Answer<v1::ExcuseNodeResponse> {
        self.change(r, |message, call| self.excuse(message, call), to_leader!(excuse_node)).await
    }

    async fn finish_recovery(
        &self,
        r: Request<v1::FinishRecoveryRequest>,
    ) -> Answer<v1::FinishRecoveryResponse> {
        let local = |message, call| Edge::finish_recovery(self, message, call);
        self.change(r, local, to_leader!(finish_recovery)).await
    }

    async fn upgrade_cluster(
        &self,
        r: Request<v1::UpgradeClusterRequest>,
    ) -> Answer<v1::UpgradeClusterResponse> {
        self.change(r, |message, call| self.upgrade(message, call), to_leader!(upgrade_cluster))
            .await
    }

    async fn list_members(
        &self,
        r: Request<v1::ListMembersRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.lead(r, |_, call| self.show_members(call), to_leader!(list_members)).await
    }

    async fn add_member(
        &self,
        r: Request<v1::AddMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.change(r, |message, call| self.add(message, call), to_leader!(add_member)).await
    }

    async fn remove_member(
        &self,
        r: Request<v1::RemoveMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.change(r, |message, call| self.remove(message, call), to_leader!(remove_member)).await
    }

    async fn replace_member(
        &self,
        r: Request<v1::ReplaceMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.change(r, |message, call| self.replace(message, call), to_leader!(replace_member))
            .await
    }

    async fn promote_member(
        &self,
        r: Request<v1::PromoteMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.change(r, |message, call| self.promote(message, call), to_leader!(promote_member))
            .await
    }

    async fn transfer_leader(
        &self,
        r: Request<v1::TransferLeaderRequest>,
    ) -> Answer<v1::TransferLeaderResponse> {
        self.change(r, |message, call| self.transfer(message, call), to_leader!(transfer_leader))
            .await
    }
}

impl<RT: Runtime> Edge<RT> {
    async fn write_pool(
        &self,
        command: Command,
        call: Call<RT>,
    ) -> Result<(Option<v1::Header>, Option<v1::PoolStatus>), Status> {
        let (revision, done) = self.write(command, call).await?;
        let Done::Pool(pool) = done else { return Err(unexpected(&done)) };
        let pool = self.replica.machine.read(|state| view::pool(state, &pool));
        Ok((self.header(revision), Some(pool)))
    }

    async fn initialize(
        &self,
        request: v1::InitClusterRequest,
        call: Call<RT>,
    ) -> Result<v1::InitClusterResponse, Status> {
        let v1::InitClusterRequest { members: named, fresh } = request;
        parse::bounded("members", &named, crate::codec::raft::MAX_MEMBERS)
            .map_err(|e| status::malformed(&e))?;
        let mut members = Vec::with_capacity(named.len());
        for member in named {
            let name =
                parse::name("members.name", &member.name).map_err(|e| status::malformed(&e))?;
            members.push(PeerAddress { name, address: member.address });
        }
        let found = bootstrap::init(&self.replica, members, fresh, call.deadline).await;
        let found = found.map_err(bootstrap_failed)?;
        let members = found.iter().map(|(id, member)| view_member(*id, member, true));
        let members = members.collect();
        let (header, ()) = self.read(|_state| ());
        Ok(v1::InitClusterResponse { header, members })
    }
}

fn bootstrap_failed(error: BootstrapError) -> Status {
    match &error {
        BootstrapError::AlreadyInitialized { .. } => {
            status::refused(Code::AlreadyExists, Reason::AlreadyInitialized, &error)
        }
        BootstrapError::NoMembers
        | BootstrapError::Duplicate(_)
        | BootstrapError::WrongName { .. } => {
            status::malformed(&Malformed::new("members", "", error.to_string()))
        }
        BootstrapError::Certificate { .. } => {
            status::malformed(&Malformed::new("members.name", "", error.to_string()))
        }
        BootstrapError::Address(_) => {
            status::malformed(&Malformed::new("members.address", "", error.to_string()))
        }
        BootstrapError::Unreachable { .. } => {
            status::refused(Code::Unavailable, Reason::NotInitialized, &error)
        }
        BootstrapError::Raft(_) | BootstrapError::NoLeader => {
            status::refused(Code::Unavailable, Reason::NoLeader, &error)
        }
    }
}
