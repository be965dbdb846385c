//! A member of the cluster.

use quorate_proto::v1;
use serde::Serialize;

/// A member, as the cluster's membership has it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Name of the replica.
    pub name: String,
    /// Where its peers reach it.
    pub address: String,
    /// Its id in Raft.
    pub id: u64,
    /// Whether it votes; if not, it is a learner.
    pub voter: bool,
    /// The id as text: jq and JavaScript round numbers beyond 2^53, as nearly all ids are.
    id_text: String,
}

impl From<v1::Member> for Member {
    fn from(member: v1::Member) -> Member {
        Member {
            name: member.name,
            address: member.address,
            id: member.id,
            voter: member.voter,
            id_text: member.id.to_string(),
        }
    }
}
