//! Types that openraft, the storage and the wire between replicas share.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use openraft::impls::leader_id_std::LeaderId;
use openraft::vote::RaftLeaderId;
use openraft::{AsyncRuntime, EntryPayload, OptionalSend, RaftTypeConfig};
use openraft_rt_tokio::TokioRuntime;
use quorate_state::{Outcome, types::Revision};

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Name, such as `quorate-1`.
    pub name: String,
    /// `HOST:PORT`. The host is resolved again for each connection.
    pub address: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.address)
    }
}

/// The payload of a log entry: a `quorate.storage.v1.Batch`. The leader encodes it once, and the bytes go unchanged to
/// every disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch(pub Bytes);

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "batch of {} bytes", self.0.len())
    }
}

/// The result of applying an entry.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// Log index of the entry.
    pub index: u64,
    /// One outcome per command, in order; empty for entries without commands.
    pub outcomes: Vec<Outcome>,
}

impl Applied {
    /// The revision of the command at that position of the entry.
    pub fn revision(&self, position: usize) -> Revision {
        // An entry holds at most `MAX_BATCH_COMMANDS` commands, far below 2^32.
        Revision { index: self.index, position: u32::try_from(position).unwrap_or(u32::MAX) }
    }
}

/// openraft's type configuration, on any runtime.
pub struct TypeConfig<RT = TokioRuntime>(PhantomData<fn() -> RT>);

impl<RT: AsyncRuntime> RaftTypeConfig for TypeConfig<RT> {
    type D = Batch;
    type R = Applied;
    type NodeId = u64;
    type Node = Member;
    type Term = u64;
    type LeaderId = LeaderId<u64, u64>;
    type Vote = openraft::impls::Vote<LeaderId<u64, u64>>;
    type Membership = openraft::Membership<u64, Member>;
    type MembershipEdit = openraft::ChangeMembers<u64, Member>;
    type Payload = EntryPayload<Batch, Self::Membership>;
    type Entry = openraft::Entry<<LeaderId<u64, u64> as RaftLeaderId>::Committed, Self::Payload>;
    type Responder<T: OptionalSend + 'static> = openraft::impls::ProgressResponder<Self, T>;
    type Batch<T: OptionalSend + 'static> = openraft::impls::InlineBatch<T>;
    type AsyncRuntime = RT;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

// Written by hand, because derived implementations would require the same traits of the runtime.
impl<RT> Clone for TypeConfig<RT> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<RT> Copy for TypeConfig<RT> {}

impl<RT> Default for TypeConfig<RT> {
    fn default() -> Self {
        TypeConfig(PhantomData)
    }
}

impl<RT> fmt::Debug for TypeConfig<RT> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TypeConfig")
    }
}

impl<RT> PartialEq for TypeConfig<RT> {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl<RT> Eq for TypeConfig<RT> {}

impl<RT> PartialOrd for TypeConfig<RT> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<RT> Ord for TypeConfig<RT> {
    fn cmp(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}

/// A log entry.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// Term, leader and index of an entry.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// A vote.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// A membership with the log id that set it.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The part of the log that a snapshot covers.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
/// A moment of the runtime's monotonic clock.
pub type Moment<RT = TokioRuntime> = <RT as AsyncRuntime>::Instant;

/// What a disk is known to hold: a vote of at least this term, and the log up to `last` if its vote is still of this term.
/// (The leader of a later term may have truncated the log.) A disk that holds more compares greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Durable {
    /// Term of the vote.
    pub term: u64,
    /// End of the log.
    pub last: Option<LogId>,
}

impl Durable {
    /// For a disk with that vote and that end of its log.
    pub fn of(vote: Option<Vote>, last: Option<LogId>) -> Durable {
        Durable { term: vote.map_or(0, |vote| vote.leader_id.term), last }
    }
}

impl fmt::Display for Durable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {} with ", self.term)?;
        match self.last {
            None => f.write_str("no log"),
            Some(last) => write!(f, "a log up to {}", last.index),
        }
    }
}
