//! Reason codes of errors, sent in `google.rpc.ErrorInfo` with the domain [`DOMAIN`].
//!
//! The server sets them, the client uses them to decide whether it may retry a call, and the plugin
//! maps them to CNI error codes.

/// The `domain` of every `ErrorInfo` from Quorate.
pub const DOMAIN: &str = "quorate";

/// The reason of an error that a bug in the replica has caused. The call may have had an effect. It is not a [`Reason`],
/// because programs match those exhaustively.
pub const INTERNAL: &str = "INTERNAL";

/// No pool of a slot is for the node and the namespace of an ADD.
///
/// In an `ErrorInfo`, this is the metadata [`CAUSE`] of the reason [`Reason::PoolExhausted`]. A client cannot tell
/// what a reason that it does not know proves, and would retry until its time is up. Messages, metrics and the log of changes
/// have it in place of that reason.
pub const NO_POOL_FITS: &str = "NO_POOL_FITS";
/// The reason of an ADD that the plugin has given up, because a device has answered its probe. No call fails with it.
pub const ADDRESS_ANSWERS: &str = "ADDRESS_ANSWERS";
/// A running pod may already use the address that an ADD would get. The plugin gives up with this reason if it cannot probe.
/// It is also a [`CAUSE`] of the reason [`Reason::Recovering`].
pub const IN_DOUBT: &str = "IN_DOUBT";

/// An operator's call would free addresses under running pods. The [`CAUSE`] of the reason [`Reason::AddressTaken`].
pub const PODS_RUNNING: &str = "PODS_RUNNING";

/// The controller is healing a loss of data, so no command is needed. A [`CAUSE`] of any reason that such a loss can have.
pub const HEALING: &str = "HEALING";

/// The key of the metadata that says more exactly than the reason why a call failed.
pub const CAUSE: &str = "cause";

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident = $text:literal, $applied:ident;)*) => {
        /// Why a call failed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Reason { $($(#[$doc])* $name,)* }

        impl Reason {
            /// All reasons, in the order of this file.
            pub const ALL: &'static [Reason] = &[$(Reason::$name,)*];

            /// The code on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $(Reason::$name => $text,)* }
            }

            /// Whether the call may have had an effect.
            pub const fn effect(self) -> Effect {
                match self { $(Reason::$name => Effect::$applied,)* }
            }

            /// The reason with this code, if it is known.
            pub fn parse(text: &str) -> Option<Reason> {
                match text { $($text => Some(Reason::$name),)* _ => None }
            }
        }
    };
}

/// Whether a failed call may have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing was changed. The cluster refused the request, and would refuse it again.
    Refused,
    /// Nothing was changed, since the request never reached the log. A retry may succeed.
    NotProposed,
    /// Unknown: the request may have been carried out, or may still be.
    Unknown,
}

reasons! {
    /// A field of the request is invalid; metadata `field`, `value`.
    InvalidArgument = "INVALID_ARGUMENT", Refused;
    /// No pool of a slot has a free address; metadata `slot`, `pools`, `allocated`, `capacity`,
    /// `cooling`, and `remedy`, a short text that says what to do. See also [`NO_POOL_FITS`].
    PoolExhausted = "POOL_EXHAUSTED", Refused;
    /// The pool does not exist in the space; metadata `space`, `pool`.
    PoolNotFound = "POOL_NOT_FOUND", Refused;
    /// Another pool has this name; metadata `space`, `pool`.
    PoolExists = "POOL_EXISTS", Refused;
    /// Addresses of the pool are in use, and so it cannot be deleted, or its range cannot be used
    /// with another setting of `enable_overlapping_ranges`; metadata `space`, `pool`, `allocated`.
    PoolInUse = "POOL_IN_USE", Refused;
    /// The pool was changed after the given revision.
    RevisionMismatch = "REVISION_MISMATCH", Refused;
    /// A requested address is in use, or reserved for another pod; metadata `address`, `holder`.
    AddressTaken = "ADDRESS_TAKEN", Refused;
    /// A requested address is a gateway or the next hop of a route; metadata `address`.
    AddressIsGateway = "ADDRESS_IS_GATEWAY", Refused;
    /// No pool of the request has the requested address; metadata `address`, and `ranges`, the
    /// addresses that the pools assign.
    AddressOutsidePools = "ADDRESS_OUTSIDE_POOLS", Refused;
    /// The ADD is older than a DEL or abort of its attachment; metadata `fence`.
    Fenced = "FENCED", Refused;
    /// A newer sandbox of the same pod interface has the addresses; metadata `container_id`. With
    /// the metadata `replaces`, it is an older one that the request did not name in that field.
    Superseded = "SUPERSEDED", Refused;
    /// The node's epoch is out of date; metadata `epoch` is the highest one that the cluster has
    /// seen.
    StaleEpoch = "STALE_EPOCH", Refused;
    /// The node's machine was retired and has not been accepted since; metadata `node`,
    /// `machine_id`, and for a report `incarnation`.
    NodeRetired = "NODE_RETIRED", Refused;
    /// The cluster is recovering: it assigns no new address until every node has reported. See also
    /// [`IN_DOUBT`].
    Recovering = "RECOVERING", Refused;
    /// A recovery cannot end, or a handover cannot go on, since nodes have not reported; metadata
    /// `count`, `nodes`.
    NodesSilent = "NODES_SILENT", Refused;
    /// A replica does not support the cluster's version, or the requested one; metadata `name`.
    VersionUnsupported = "VERSION_UNSUPPORTED", Refused;
    /// The caller has pinned another incarnation; metadata `expected`, `given`.
    WrongIncarnation = "WRONG_INCARNATION", Refused;
    /// The range overlaps an existing reservation.
    ReservationExists = "RESERVATION_EXISTS", Refused;
    /// The reservation does not exist.
    ReservationNotFound = "RESERVATION_NOT_FOUND", Refused;
    /// The address of a new gateway is in use; metadata `address`, `holder`.
    GatewayInUse = "GATEWAY_IN_USE", Refused;
    /// The log of changes does not reach back that far; metadata `revision` and `wall_ms` of its
    /// oldest event. Without them, the events of that time were lost before a recovery.
    LogTrimmed = "LOG_TRIMMED", Refused;
    /// The cluster is already initialized.
    AlreadyInitialized = "ALREADY_INITIALIZED", Refused;
    /// No member has this name, and no replica with this name asks to join; metadata `name`.
    MemberNotFound = "MEMBER_NOT_FOUND", Refused;
    /// After the change, the reachable voters would not be a majority.
    WouldLoseMajority = "WOULD_LOSE_MAJORITY", Refused;
    /// Another change of members is in progress.
    MembersChanging = "MEMBERS_CHANGING", NotProposed;
    /// The certificate of the caller does not allow this; metadata `identity`, `method`. If it
    /// allows nothing any longer, the metadata `certificate` is `revoked`, `replaced` or `expired`.
    PermissionDenied = "PERMISSION_DENIED", Refused;
    /// The cluster is not initialized: run `quoratectl cluster init`.
    NotInitialized = "NOT_INITIALIZED", NotProposed;
    /// No leader is known, or it could not be reached.
    NoLeader = "NO_LEADER", NotProposed;
    /// A queue is full: retry later.
    Overloaded = "OVERLOADED", NotProposed;
    /// A majority of the replicas has a full disk: only reads are served.
    DiskFull = "DISK_FULL", NotProposed;
    /// The call's deadline passed before the request was proposed.
    DeadlineBeforeProposal = "DEADLINE_BEFORE_PROPOSAL", NotProposed;
    /// The replica is shutting down.
    ShuttingDown = "SHUTTING_DOWN", NotProposed;
    /// The request was proposed, but no majority confirmed it in time.
    NoMajority = "NO_MAJORITY", Unknown;
    /// The message was meant for another replica or cluster.
    WrongReplica = "WRONG_REPLICA", NotProposed;
    /// The replica's disk is failing or full.
    StorageFailed = "STORAGE_FAILED", Unknown;
}

impl Reason {
    /// The code for people, given the metadata [`CAUSE`].
    pub fn name(self, cause: Option<&String>) -> &'static str {
        match (self, cause.map(String::as_str)) {
            (Reason::PoolExhausted, Some(NO_POOL_FITS)) => NO_POOL_FITS,
            (Reason::Recovering, Some(IN_DOUBT)) => IN_DOUBT,
            _ => self.as_str(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Reason;

    #[test]
    fn every_reason_is_parsed_from_its_code() {
        for reason in Reason::ALL {
            assert_eq!(Reason::parse(reason.as_str()), Some(*reason));
        }
        assert_eq!(Reason::parse("SOMETHING_ELSE"), None);
    }
}
