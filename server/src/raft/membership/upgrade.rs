//! Raises the version of the cluster, once all members support it
//! (docs/develop/replication.md#versions).

use std::time::Duration;

use futures::future::join_all;
use quorate_proto::raft::v1::IdentifyRequest;
use quorate_proto::storage::v1::command;

use super::change_error::ChangeError;
use super::members::{self, ChangeLock};
use crate::raft::replica::Replica;
use crate::raft::transport::peers::Purpose;
use crate::runtime::Runtime;
use crate::types::{Member, Moment};

/// How long a member may take to say which version it supports.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the command that raises the version to `wanted`, or, if that is 0, to the highest that all members support.
/// Keep the lock until the command is committed: a new member might support less.
pub async fn prepare<RT: Runtime>(
    replica: &Replica<RT>,
    wanted: u32,
    deadline: Moment<RT>,
) -> Result<(command::Command, ChangeLock), ChangeError> {
    let lock = members::lock_changes(replica, deadline).await?;
    let membership = replica.membership();
    let supported = join_all(membership.nodes().map(|(_, member)| supports(replica, member))).await;
    let mut version = if wanted == 0 { replica.supports } else { wanted };
    for ((_, member), supports) in membership.nodes().zip(supported) {
        let name = member.name.clone();
        let supports = supports.ok_or_else(|| ChangeError::Unreachable(name.clone()))?;
        if wanted == 0 {
            version = version.min(supports);
        } else if supports < wanted {
            return Err(ChangeError::TooOld { name, version: wanted, supports });
        }
    }
    Ok((command::Command::RaiseVersion(version), lock))
}

/// The highest cluster version that a member supports; `None` if it does not answer.
pub(super) async fn supports<RT: Runtime>(replica: &Replica<RT>, member: &Member) -> Option<u32> {
    if member.name == replica.identity.name {
        return Some(replica.supports);
    }
    let mut client = replica.peers.raft(&member.name, &member.address, Purpose::Control).ok()?;
    let request = IdentifyRequest { name: replica.identity.name.clone() };
    let response = RT::timeout(RESPONSE_TIMEOUT, client.identify(request)).await.ok()?;
    Some(response.ok()?.into_inner().supports)
}
