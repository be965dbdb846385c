//! What the replicas of a cluster answer, and waiting until they agree.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_proto::v1::{
    GetStatusResponse, ListMembersRequest, ListMembersResponse, PingRequest, TransferLeaderRequest,
};

use super::replica::Replica;
use super::{Cluster, PATIENCE};
use crate::wait::until;

/// For one call that a majority has to answer.
const CALL: Duration = Duration::from_secs(5);
/// For one call that a replica answers by itself.
const STATUS: Duration = Duration::from_secs(1);

/// What all replicas agree on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agreement {
    /// The last log entry that each has applied.
    pub applied_index: u64,
    /// The digest of their state.
    pub digest: String,
}

impl Cluster {
    /// The status of a replica.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn status(&self, i: usize) -> Result<GetStatusResponse> {
        Ok(self.client.status_of(self.endpoint(i), STATUS).await?)
    }

    /// Waits for a leader, and returns its position.
    ///
    /// # Errors
    /// There is none within [`PATIENCE`].
    pub async fn leader(&self) -> Result<usize> {
        until("a leader", PATIENCE, async || {
            // A replica that was cut off or paused may still believe that it leads an older term.
            let mut leaders = Vec::new();
            for i in self.running() {
                let Ok(status) = self.status(i).await else { continue };
                if status.role == "leader" {
                    leaders.push((status.term, i));
                }
            }
            leaders.iter().max().map(|(_, i)| *i).ok_or("no replica leads")
        })
        .await
    }

    /// Moves the leadership to a replica.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn make_leader(&self, i: usize) -> Result<()> {
        let request = TransferLeaderRequest { name: self.endpoint(i).name.clone() };
        until("the leadership to move", PATIENCE, async || {
            self.client.transfer_leader(request.clone(), CALL).await?;
            ensure!(self.leader().await? == i);
            anyhow::Ok(())
        })
        .await
    }

    /// Waits until the cluster accepts writes and every running replica knows a leader.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn ready(&self) -> Result<()> {
        until("a majority", PATIENCE, async || {
            self.client.ping(PingRequest::default(), CALL).await.map(drop)
        })
        .await?;
        for i in self.running() {
            let what = format!("{} to know a leader", self.endpoint(i).name);
            until(&what, PATIENCE, async || {
                let status = self.status(i).await?;
                let header = status.header.unwrap_or_default();
                ensure!(!header.leader.is_empty(), "it knows no leader");
                ensure!(
                    status.members.len() == self.size(),
                    "its members are {:?}",
                    status.members
                );
                ensure!(status.waits_for.is_empty(), "it waits for {}", status.waits_for);
                anyhow::Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until a replica that was started answers.
    ///
    /// # Errors
    /// It has exited, or does not answer within [`PATIENCE`].
    pub async fn wait_for_answer(&mut self, i: usize) -> Result<()> {
        let Replica { endpoint, process, .. } = &mut self.replicas[i];
        let process = process.as_mut().context("it was not started")?;
        let what = format!("{} to answer", endpoint.name);
        let exited = until(&what, PATIENCE, async || {
            if let Some(status) = process.exit_status()? {
                return Ok(Some(status));
            }
            self.client.status_of(endpoint, STATUS).await?;
            anyhow::Ok(None)
        })
        .await?;
        match exited {
            Some(status) => bail!("{} exited at once: {status}", endpoint.name),
            None => Ok(()),
        }
    }

    /// Waits until all running replicas have applied the same entries, and compares their digests.
    ///
    /// # Errors
    /// Their digests differ, which is reported at once; or some lag behind for longer than [`PATIENCE`].
    pub async fn agreement(&self) -> Result<Agreement> {
        let all = until("all replicas to apply the same entries", PATIENCE, async || {
            let mut all = Vec::new();
            for i in self.running() {
                let status = self.status(i).await?;
                all.push(Agreement { applied_index: status.applied_index, digest: status.digest });
            }
            let first = all.first().context("no replica runs")?;
            ensure!(all.iter().all(|other| other.applied_index == first.applied_index), "{all:?}");
            anyhow::Ok(all)
        })
        .await?;
        ensure!(all.iter().all(|other| *other == all[0]), "the replicas' states differ: {all:?}");
        Ok(all[0].clone())
    }

    /// Members and applicants, as the leader lists them.
    ///
    /// # Errors
    /// No leader answers.
    pub async fn members(&self) -> Result<ListMembersResponse> {
        Ok(self.client.list_members(ListMembersRequest {}, CALL).await?)
    }

    /// Waits until a replica asks to be a member.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn wait_for_applicant(&self, i: usize) -> Result<()> {
        let name = &self.endpoint(i).name;
        until(&format!("{name} to apply for membership"), PATIENCE, async || {
            let asks = self.members().await?.applicants;
            ensure!(asks.iter().any(|applicant| applicant.name == *name), "{asks:?}");
            Ok(())
        })
        .await
    }

    /// Waits until a replica is a voter and the only member with its name, and returns its Raft id.
    ///
    /// # Errors
    /// That takes longer than [`PATIENCE`].
    pub async fn voter_id(&self, i: usize) -> Result<u64> {
        let name = &self.endpoint(i).name;
        until(&format!("{name} to become a voter"), PATIENCE, async || {
            let own = self.status(i).await?;
            let members = self.members().await?.members;
            let named: Vec<_> = members.iter().filter(|member| member.name == *name).collect();
            match named.as_slice() {
                [only] if only.voter && only.id == own.id => Ok(only.id),
                others => bail!(
                    "its id is {}, it waits for {:?}, and the members are {others:?}",
                    own.id,
                    own.waits_for
                ),
            }
        })
        .await
    }
}
