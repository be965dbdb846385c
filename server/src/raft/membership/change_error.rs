//! Why the members of the cluster were not changed.

use crate::raft::replica::ReadError;
use crate::raft::upkeep::divergence::DISPUTED;

/// Why the members were not changed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// Only the leader changes members.
    #[error("this replica is not the leader")]
    NotLeader,
    /// The state of this replica may be wrong, and with it the list of members.
    #[error("{DISPUTED}")]
    Disputed,
    /// Another change has not finished.
    #[error(
        "another membership change is in progress, or is waiting for a majority. Check `quoratectl member list`, then \
         try again"
    )]
    Busy,
    /// No such member.
    #[error("there is no member named {0}; see `quoratectl member list`")]
    NoMember(String),
    /// The member exists, but not with this id.
    #[error("member {name} has id {ids}, not {id}; copy the id from `quoratectl member list`")]
    NoSuchId {
        /// Name of the member.
        name: String,
        /// The id that was given.
        id: u64,
        /// The ids that it has.
        ids: String,
    },
    /// No replica of that name has asked to join.
    #[error(
        "no replica named {0} is asking to join. If it is running, its log says what it is waiting for. If not, start it \
         with an empty data folder, and list the members and itself with --peer"
    )]
    NoApplicant(String),
    /// It has asked to join, but cannot be reached now.
    #[error(
        "replica {name} asked to join {seconds} s ago but does not respond now: it has stopped, or the leader cannot \
         reach it at {address}. Its log says more"
    )]
    ApplicantGone {
        /// Name of the replica.
        name: String,
        /// Address that it gave.
        address: String,
        /// Seconds since its last request.
        seconds: u64,
    },
    /// It could not apply the cluster's log.
    #[error(
        "replica {name} supports cluster version {supports}, but version {version} is needed. Upgrade that replica first"
    )]
    TooOld {
        /// Name of the replica.
        name: String,
        /// The version that is needed.
        version: u32,
        /// The highest version that it supports.
        supports: u32,
    },
    /// A voter cannot take the place of another voter.
    #[error(
        "{0} is already a voter, so this would leave the cluster one voter short. If that is what you want, use \
         `quoratectl member remove` on the old member"
    )]
    AlreadyVoter(String),
    /// Several members have this name.
    #[error(
        "there are several members named {name}, with the ids {ids}. Remove the one that is gone first: `quoratectl \
         member remove {name} --id ID`"
    )]
    Ambiguous {
        /// The name.
        name: String,
        /// Their ids.
        ids: String,
    },
    /// The cluster could not commit anything after the change.
    #[error(
        "only {answering} of the {voters} voters in the new configuration are reachable, which is not a majority. Start \
         the others, or add replicas first"
    )]
    NoMajority {
        /// Voters after the change.
        voters: usize,
        /// Those of them that can be reached.
        answering: usize,
    },
    /// The member has not caught up with the log.
    #[error(
        "{name} still lacks {behind} log entries, and stays a learner until it has them. Try again, or allow more time \
         with --timeout"
    )]
    Behind {
        /// Name of the member.
        name: String,
        /// Entries that it lacks.
        behind: u64,
    },
    /// A learner cannot lead.
    #[error(
        "{0} is a learner, and only a voter can lead. Promote it first: `quoratectl member promote {0}`"
    )]
    NotVoter(String),
    /// No other voter took the leadership over.
    #[error("this replica still leads: no other voter took over in time. Try again")]
    StillLeader,
    /// The member does not respond.
    #[error("{0} does not respond; start it first")]
    Unreachable(String),
    /// Raft refused the change, or did not finish it in time.
    #[error("the members were not changed: {0}")]
    Raft(String),
}

impl From<ReadError> for ChangeError {
    fn from(error: ReadError) -> ChangeError {
        match error {
            ReadError::NotLeader | ReadError::NoMajority | ReadError::NotRaised(_) => {
                ChangeError::NotLeader
            }
            ReadError::Disputed => ChangeError::Disputed,
        }
    }
}
