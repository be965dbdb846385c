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
use quorate_state::planted::{self, Bug};
use tonic::{Code, Request, Response, Status};

use super::ipam::unexpected;
use super::members::view_member;
use super::operations::BackupStream;
use super::route::{Call, Edge};
use super::status;
use crate::codec::{Malformed, command, identity, parse, view};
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
    ($self:ident, $request:ident, $view:ident, $method:ident) => {{
        if $request.get_ref().consistency == i32::from(Consistency::Stale)
            || planted::is(Bug::ReadsStale)
        {
            return $self.$view($request.get_ref()).map(Response::new);
        }
        let local = |message, call| async move {
            $self.linearize(call).await?;
            $self.$view(&message)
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
        self.lead(r, local, to_leader!(create_pool)).await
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
        self.lead(r, local, to_leader!(update_pool)).await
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
        self.lead(r, local, to_leader!(delete_pool)).await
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
        read!(self, r, view_addresses, list_addresses)
    }

    async fn get_address(
        &self,
        r: Request<v1::GetAddressRequest>,
    ) -> Answer<v1::GetAddressResponse> {
        read!(self, r, view_address, get_address)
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
        self.lead(r, local, to_leader!(create_reservation)).await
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
        self.lead(r, local, to_leader!(delete_reservation)).await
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
        self.lead(r, local, to_leader!(retire_node)).await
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
        self.lead(r, local, to_leader!(accept_node)).await
    }

    async fn init_cluster(
        &self,
        request: Request<v1::InitClusterRequest>,
    ) -> Answer<v1::InitClusterResponse> {
        let v1::InitClusterRequest { members: named, fresh } = request.into_inner();
        parse::bounded("members", &named, crate::codec::raft::MAX_MEMBERS)
            .map_err(|e| status::malformed(&e))?;
        let mut members = Vec::with_capacity(named.len());
        for member in named {
            let name =
                parse::name("members.name", &member.name).map_err(|e| status::malformed(&e))?;
            members.push(PeerAddress { name, address: member.address });
        }
        let deadline = Moment::<RT>::now() + INIT_TIMEOUT;
        let found = bootstrap::init(&self.replica, members, fresh, deadline).await;
        let found = found.map_err(bootstrap_failed)?;
        let members = found.iter().map(|(id, member)| view_member(*id, member, true));
        let members = members.collect();
        let (header, ()) = self.read(|_state| ());
        Ok(Response::new(v1::InitClusterResponse { header, members }))
    }

    type BackupStream = BackupStream;

    async fn backup(&self, r: Request<v1::BackupRequest>) -> Answer<BackupStream> {
        let there = |channel, request| async move {
            let answer = AdminClient::new(channel).backup(request).await?;
            Ok(answer.map(|parts| Box::pin(parts) as BackupStream))
        };
        self.lead(r, |_, call| self.make_backup(call), there).await
    }

    async fn excuse_node(
        &self,
        r: Request<v1::ExcuseNodeRequest>,
    ) -> Answer<v1::ExcuseNodeResponse> {
        self.lead(r, |message, call| self.excuse(message, call), to_leader!(excuse_node)).await
    }

    async fn finish_recovery(
        &self,
        r: Request<v1::FinishRecoveryRequest>,
    ) -> Answer<v1::FinishRecoveryResponse> {
        let local = |message, call| Edge::finish_recovery(self, message, call);
        self.lead(r, local, to_leader!(finish_recovery)).await
    }

    async fn upgrade_cluster(
        &self,
        r: Request<v1::UpgradeClusterRequest>,
    ) -> Answer<v1::UpgradeClusterResponse> {
        self.lead(r, |message, call| self.upgrade(message, call), to_leader!(upgrade_cluster)).await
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
        self.lead(r, |message, call| self.add(message, call), to_leader!(add_member)).await
    }

    async fn remove_member(
        &self,
        r: Request<v1::RemoveMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.lead(r, |message, call| self.remove(message, call), to_leader!(remove_member)).await
    }

    async fn replace_member(
        &self,
        r: Request<v1::ReplaceMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.lead(r, |message, call| self.replace(message, call), to_leader!(replace_member)).await
    }

    async fn promote_member(
        &self,
        r: Request<v1::PromoteMemberRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        self.lead(r, |message, call| self.promote(message, call), to_leader!(promote_member)).await
    }

    async fn transfer_leader(
        &self,
        r: Request<v1::TransferLeaderRequest>,
    ) -> Answer<v1::TransferLeaderResponse> {
        self.lead(r, |message, call| self.transfer(message, call), to_leader!(transfer_leader))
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
        let counters = self.replica.machine.read(|state| state.counters(&pool.spec.key));
        Ok((self.header(revision), Some(view::pool(&pool, counters.unwrap_or_default()))))
    }

    /// Refuses a reservation for a name that no pod can have. One that exists from an earlier release stays valid.
    fn check_identity(&self, reservation: &v1::Reservation) -> Result<(), Status> {
        let Err(refused) = identity::check(&reservation.identity) else { return Ok(()) };
        let spec = command::reservation_spec(reservation).map_err(|e| status::malformed(&e))?;
        let exists = self.replica.machine.read(|state| {
            state
                .reservation_of(&spec.space, spec.first)
                .is_some_and(|existing| existing.spec == spec)
        });
        if exists { Ok(()) } else { Err(status::malformed(&refused)) }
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
