//! What cluster versions 1 to 3 decided differently (docs/develop/replication.md#old-data).
//!
//! The log stores requests, not answers. So a log of those versions can only be replayed by the rules of its time. No new
//! command is decided by them, because such a cluster raises itself first.
//!
//! Each place in a live rule that asks `State::replays` is there for that replay alone. The rest is in `rules::replay`.

/// A decision that only the replay of an old log makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Old {
    /// The next hops of a pool's routes go to pods.
    AssignsNextHops,
    /// A stamp counts although its boot has started over under a higher epoch.
    AcceptsEarlierEpochs,
    /// An IPv6 pool cannot have a link-local gateway.
    NoLinkLocalGateways,
    /// No address waits for an identity, and launcher pods share none.
    NoIdentities,
    /// A pool cannot get a wider network.
    NoWidening,
    /// A pool does not keep the time of its last change, or who made it.
    NoPoolChangeRecord,
    /// The addresses of another plugin are recorded only in a handover, and their end leaves no fence.
    WatchesHandoversOnly,
    /// Launcher pods keep no earlier addresses, and count as one only by interfaces of the same name.
    DropsGuestAddresses,
    /// A launcher pod whose name was cut has no identity.
    NoLongVmNames,
    /// A full pool gives away the oldest cooling address, whatever waits for it.
    NoRanks,
    /// The routers of living allocations go to pods.
    AssignsRouters,
    /// Only the addresses that a pool gave keep it from being deleted.
    CountsOnlyGiven,
    /// A node without a machine id collects nothing.
    NeedsMachineId,
    /// A pool does not keep the ranges that ADDs ask for.
    NoAskedRanges,
    /// A skip counts like a report of all that the node has in the backup.
    TrustsSkippedNodes,
    /// The reservation for a conflict names only the container.
    NoPodInConflict,
    /// A wider network gives the first and the broadcast address of a running pod's network.
    AssignsNetworkEnds,
    /// An ADD fails if one pool of its slot does not exist.
    RefusesMissingPools,
    /// A report counts only in a recovery, and gives no address a second owner.
    ReportsOnlyInRecovery,
    /// New pods do not avoid the addresses that a skipped node is likely to use.
    IgnoresUnreported,
    /// A recovery does not know how old its data is.
    NoBasis,
    /// A node gets the lowest subnet without any reservation.
    LowestUnreservedSubnet,
    /// Within pools that name nodes, have labels or have neither, the name decides the order.
    OrdersGroupsByName,
    /// A parent must leave an address beside its gateway, even if it assigns no subnets.
    NoOwnGateways,
    /// A subnet cannot stay with its node under another parent.
    NoMoves,
}

impl Old {
    /// The first cluster version that decides otherwise.
    pub(crate) const fn ended_in(self) -> u32 {
        match self {
            Old::AssignsNextHops
            | Old::AcceptsEarlierEpochs
            | Old::NoLinkLocalGateways
            | Old::NoIdentities
            | Old::NoWidening
            | Old::NoPoolChangeRecord => 2,
            Old::WatchesHandoversOnly
            | Old::DropsGuestAddresses
            | Old::NoLongVmNames
            | Old::NoRanks
            | Old::AssignsRouters
            | Old::CountsOnlyGiven
            | Old::NeedsMachineId
            | Old::NoAskedRanges
            | Old::TrustsSkippedNodes
            | Old::NoPodInConflict => 3,
            Old::AssignsNetworkEnds
            | Old::RefusesMissingPools
            | Old::ReportsOnlyInRecovery
            | Old::IgnoresUnreported
            | Old::NoBasis
            | Old::LowestUnreservedSubnet
            | Old::OrdersGroupsByName
            | Old::NoOwnGateways
            | Old::NoMoves => 4,
        }
    }
}
