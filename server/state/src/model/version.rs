//! Rules that depend on the cluster's version (docs/develop/replication.md#versions).
//!
//! During a rolling upgrade, two releases apply the same log and must decide alike. A decision that
//! differs from an earlier release is a [`Rule`], and `apply` follows it only if `State::follows`
//! returns true.

/// The highest cluster version that this build supports. Raise it in a release that changes a
/// decision of `apply` or adds a field to a command. Such a change must not be used before all
/// members run that release.
pub const VERSION: u32 = 4;

/// A decision that later cluster versions make differently from version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The next hops of a pool's routes are not handed out, like its gateway. Example: a pool with
    /// the route `0.0.0.0/0,10.82.0.1` does not give 10.82.0.1 to a pod.
    KeepsNextHops,
    /// A stamp whose epoch is below the first one of its boot is out of date, unless it comes from
    /// a spool. Example: a virtual machine was restored from a snapshot with its memory. Its boot
    /// continues at an earlier time, and requests that it sent before the restore must not count as
    /// new.
    EndsEarlierEpochs,
    /// An IPv6 pool may have a link-local gateway such as fe80::1, which lies outside its network.
    LinkLocalGateways,
    /// A released address waits for an identity that is expected to return, and the launcher pods
    /// of a virtual machine may share addresses. Example: `db-0` has its address again after a
    /// restart.
    Identities,
    /// A pool with a name of its own can get a network that contains its present one.
    WidensPools,
    /// A pool keeps the time of its last change, and who made it.
    RecordsPoolChanges,
    /// The cluster records the addresses of another plugin wherever it could give them itself, and
    /// not only in a handover. A confirmation fences what it replaces, so that a lost imported
    /// address can be told from one that has ended.
    WatchesForeign,
    /// The launcher pods of a virtual machine count as one whatever their interfaces are called,
    /// and own the addresses of the earlier ones. Example: after a migration from a pod with
    /// 10.0.0.7 to one with 10.0.0.8, the guest still uses 10.0.0.7, and no other pod gets it.
    KeepsGuestAddresses,
    /// A launcher pod whose name was cut can have a configured identity.
    NamesLongVms,
    /// A full pool gives away cooling addresses by their [`Rank`](crate::model::record::Rank).
    RanksCooling,
    /// No pod gets a gateway or next hop of a living allocation.
    KeepsRouters,
    /// A pool is in use while any address that it hands out is, whichever pool gave that.
    CountsCoveredAddresses,
    /// An allocation without a machine id belongs to the machine that has its boot id.
    KnowsMachineByBoot,
    /// A pool keeps the ranges that ADDs ask for.
    RecordsRanges,
    /// The pods of a node that a recovery has skipped may have ended, and other pods may have their
    /// addresses. Example: a virtual machine has stopped since the backup, and a pod has got its
    /// address. The machine's next launcher pod gets another one.
    DoubtsSkippedNodes,
    /// The reservation for a conflict in a recovery names the pod, and not only its container.
    NamesPodInConflict,
    /// A wider network does not give the first and the broadcast address of a running pod's network.
    /// Example: while a pod has 10.5.0.1/29, no pod gets 10.5.0.7/28, which it could not reach.
    KeepsNetworkEnds,
    /// A pool that does not exist is skipped if its slot has another pool or a range.
    SkipsMissingPools,
    /// What a machine reports as running gets an owner, beside any other, and also outside a recovery.
    /// Example: an operator retires the wrong node. Its next report protects its pods again.
    RecordsReports,
    /// While a skipped node has not reported, new pods get the addresses that it is least likely to use.
    AvoidsUnreported,
    /// A recovery knows how old its data is, and can be closed in favour of newer data.
    KnowsBasis,
    /// A reservation keeps back its own addresses only, and not a whole subnet. A new node gets an unused subnet first, and
    /// a node uses the subnet that it has before it takes one of a parent alike.
    FindsRoomForSubnets,
    /// The more specific pool of a group comes first. Example: that for `shop` in the east, before that for all in the east.
    PrefersSpecificPools,
    /// A parent that assigns no subnets may leave no address beside its gateway, since each subnet can have another gateway.
    AllowsOwnGateways,
    /// A pool can move to another network. Its old one stays as a disabled pool.
    MovesPools,
    /// An address for which a device has answered a probe is reserved for no pod.
    KeepsBackAnswered,
}

impl Rule {
    /// The first cluster version with this rule.
    pub const fn since(self) -> u32 {
        match self {
            Rule::KeepsNextHops
            | Rule::EndsEarlierEpochs
            | Rule::LinkLocalGateways
            | Rule::Identities
            | Rule::WidensPools
            | Rule::RecordsPoolChanges => 2,
            Rule::WatchesForeign
            | Rule::KeepsGuestAddresses
            | Rule::NamesLongVms
            | Rule::RanksCooling
            | Rule::KeepsRouters
            | Rule::CountsCoveredAddresses
            | Rule::KnowsMachineByBoot
            | Rule::RecordsRanges
            | Rule::DoubtsSkippedNodes
            | Rule::NamesPodInConflict => 3,
            Rule::KeepsNetworkEnds
            | Rule::SkipsMissingPools
            | Rule::RecordsReports
            | Rule::AvoidsUnreported
            | Rule::KnowsBasis
            | Rule::FindsRoomForSubnets
            | Rule::PrefersSpecificPools
            | Rule::AllowsOwnGateways
            | Rule::MovesPools
            | Rule::KeepsBackAnswered => 4,
        }
    }
}
