//! The members of the cluster.

use openraft::async_runtime::WatchReceiver;
use quorate_proto::v1;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::raft::membership::members;
use crate::raft::replica::{Leading, Replica};
use crate::runtime::Runtime;
use crate::types::Member;

impl Handler for v1::ListMembersRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        Ok(list(edge))
    }
}

impl Handler for v1::AddMemberRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.name).flag("learner", self.learner))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let added = members::add(&edge.replica, &self.name, self.learner, call.deadline);
        added.await.map_err(status::change)?;
        Ok(list(edge))
    }
}

impl Handler for v1::RemoveMemberRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.name).list("id", (self.id != 0).then_some(self.id)))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let id = (self.id != 0).then_some(self.id);
        let removed = members::remove(&edge.replica, &self.name, id, call.deadline);
        removed.await.map_err(status::change)?;
        Ok(list(edge))
    }
}

impl Handler for v1::ReplaceMemberRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.old).field("new", &self.new))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let v1::ReplaceMemberRequest { old, new } = self;
        let replaced = members::replace(&edge.replica, &old, &new, call.deadline);
        replaced.await.map_err(status::change)?;
        Ok(list(edge))
    }
}

impl Handler for v1::PromoteMemberRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.name))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let promoted = members::promote(&edge.replica, &self.name, call.deadline);
        promoted.await.map_err(status::change)?;
        Ok(list(edge))
    }
}

impl Handler for v1::TransferLeaderRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.name))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let leader = members::transfer_leader(&edge.replica, &self.name);
        let leader = leader.await.map_err(status::change)?;
        Ok(v1::TransferLeaderResponse { header: edge.present_header(), leader })
    }
}

fn list<RT: Runtime>(edge: &Edge<RT>) -> v1::ListMembersResponse {
    let header = edge.present_header();
    let membership = edge.replica.membership();
    // A replica that has just become a member is still remembered as an applicant.
    let mut applicants = edge.replica.changes.applicants.list();
    applicants.retain(|applicant| membership.get_node(&applicant.id).is_none());
    v1::ListMembersResponse {
        header,
        members: view_members(&edge.replica),
        leader: edge.replica.identity.name.clone(),
        applicants: applicants
            .into_iter()
            .map(|applicant| v1::Applicant {
                id: applicant.id,
                name: applicant.member.name,
                address: applicant.member.address,
            })
            .collect(),
        changing: membership.get_joint_config().len() > 1,
    }
}

/// The members. On the leader also with their progress.
pub(super) fn view_members<RT: Runtime>(replica: &Replica<RT>) -> Vec<v1::Member> {
    let metrics = replica.raft.metrics().borrow_watched().clone();
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let matched = |id: &u64| {
        let matched = metrics.replication.as_ref()?.get(id)?.as_ref();
        Some(matched.map_or(0, |log_id| log_id.index))
    };
    let leads = replica.leading() == Leading::Here;
    let own = replica.identity.id;
    let answers = |id: &u64| leads.then(|| *id == own || replica.answered_lately(*id));
    let view = |(id, member): (&u64, &Member)| v1::Member {
        matched: matched(id),
        answers: answers(id),
        ..view_member(*id, member, voters.contains(id))
    };
    membership.nodes().map(view).collect()
}

/// A member without progress.
pub(super) fn view_member(id: u64, member: &Member, voter: bool) -> v1::Member {
    let (name, address) = (member.name.clone(), member.address.clone());
    v1::Member { id, name, address, voter, matched: None, answers: None }
}
