//! The list of the bugs, and which of them this process has.

use std::sync::OnceLock;

use strum::{EnumString, IntoStaticStr, VariantArray};

#[cfg(not(debug_assertions))]
compile_error!("the feature `planted-bugs` is for tests: no release has it");

static PLANTED: OnceLock<Bug> = OnceLock::new();

/// A bug that a test must find. Its name is that of the variant, as in `skips-fsync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Bug {
    /// The plugin prints an address although its ADD timed out.
    AddressOnTimeout,
    /// The leader acknowledges an entry before a majority has it.
    AcknowledgesBeforeCommit,
    /// A DEL or an abort leaves no fence.
    ForgetsFence,
    /// Entries are acknowledged before they are synced to disk.
    SkipsFsync,
    /// A linearizable read returns the local state of a replica without asking the leader.
    ReadsStale,
    /// An attachment loses its addresses if its ADD is not repeated within three seconds.
    FreesBySilence,
    /// A replica derives its id from its name, and keeps that id after it has lost its disk.
    ReusesNodeId,
    /// A replica applies some entries with its own wall clock.
    AppliesByOwnClock,
    /// A replica votes before it has checked with the others whether its disk is an outdated copy.
    VotesFromOldDisk,
    /// The leader does not notice that a replica has lost entries that it had acknowledged.
    LeavesBehind,
    /// The pods of a StatefulSet are not expected to return.
    IgnoresNumberedPods,
    /// An address waits for its identity only during the cool-down.
    WaitsBriefly,
    /// A pod can ask for an address that waits for another.
    GivesWaitingAddress,
    /// The address of a launcher pod whose name was cut does not wait, although its guest may have migrated.
    ForgetsUnknownGuest,
    /// Such an address does not wait after a loss of data, although the ledger of the target has it.
    IgnoresUnknownGuestOfLedger,
    /// After a migration, the address of the last launcher pod waits for the virtual machine, and not that of the guest.
    WaitsWithSpare,
    /// A settings backup lacks the waits of workloads.
    ForgetsWaits,
    /// A pod takes the address that an older pod of its name still has.
    MovesByName,
    /// The target pod of a migration gets an address of its own.
    NeverShares,
    /// The end of one launcher pod releases the address of all.
    ReleasesShared,
    /// No launcher pod keeps the address of an earlier one, or shares it under another name.
    DropsGuestAddress,
    /// The state does not know a node until its agent has checked a handover.
    ForgetsSilentNodes,
    /// Addresses of another plugin are recorded only inside a handover.
    WatchesHandoversOnly,
    /// An imported address that the cluster has lost starts no recovery.
    LostImportsStartNothing,
    /// A recovery ignores the record of a launcher pod that has ended while the cluster was lost.
    IgnoresGoneLaunchers,
    /// The cluster answers a node that has seen a later time, and begins no recovery.
    IgnoresLaterTime,
    /// Old volumes give the controller their settings, once they have passed the revision and the time of its copy.
    TrustsSettingsOfOldVolumes,
    /// A node is retired without `--force` although it has just reported running pods.
    FreesUnderRunningPods,
    /// The old name of a living machine is retired without `--force`, although only that name has one of its claims.
    FreesClaimsOfOldName,
    /// A retired machine can still renew its certificate.
    RenewsRetired,
    /// A recovery ends although its list of nodes lacks a whole Kubernetes cluster.
    OmitsCluster,
    /// In a recovery, the report of a retired machine counts for its successor.
    TrustsRetiredMachine,
    /// A node's fingerprint is the number of its allocations, so an agent can keep an outdated list.
    OnlyCountsAllocations,
    /// A limited pool leaves its addresses open to inline ranges that overlap it.
    LeavesLimitsOpen,
    /// A pool for some labels fits a node whose labels are not known.
    TakesUnknownLabelsForAny,
    /// The same for a namespace.
    TakesUnknownNamespaceForAny,
    /// A node can get the subnet of another one while that has no pods in it.
    AssignsIdleSubnet,
    /// A deleted node loses a subnet in which its pods still run.
    ReleasesUsedSubnet,
    /// After a restore, a subnet stays with the node that had it in the backup.
    KeepsSubnetsOfBackup,
    /// In a recovery, a subnet does not get back the gateway that its pods use.
    ForgetsOwnGateway,
    /// A range of any node can have the network of a subnet.
    SharesNetworkOfSubnet,
    /// A node that Kubernetes has deleted is retired although it still calls.
    RetiresHeardNode,
    /// A claim is released if its pod has no sandbox, whatever the kubelet lists.
    JudgesClaimsBySandbox,
    /// The list of a kubelet that has restarted without its API server counts as complete.
    TrustsRestartedKubelet,
    /// The release of a claim runs although DRANET has stopped waiting for it.
    RunsAbandonedRelease,
    /// The plugin prints the addresses that old volumes have for a claim, although its ledger has later ones.
    PrintsOutdatedAddress,
    /// The plugin repeats an ADD under the node's new name before the agent has reported the container under it.
    RepeatsAddAfterRename,
    /// A claim's ADD is sent while the abort of an earlier one is still in the spool.
    OvertakesAbort,
    /// A DEL that outlives its agent reads the clock itself.
    StampsLateRelease,
    /// The agent aborts a repeated ADD of a claim whose record was lost.
    AbortsRepeatedAdd,
    /// The agent releases a claim's address although the sandbox of its pod still runs.
    ReleasesUnderRunningPod,
    /// The next pod of a claim gets its addresses while the last one still runs.
    PassesOnClaimInUse,
    /// A wider range gives the broadcast address of a running pod.
    GivesNetworkEnds,
    /// A pod gets the address of a bridge that is a gateway.
    GivesBridgeAddress,
    /// A repeated ADD gets its address although an unrelated pod owns it too.
    GivesDisputedAddress,
    /// Outside a recovery, the cluster does not record a running pod that it lacks.
    IgnoresRunningPods,
    /// While a node is unreported, new pods get the lowest free address.
    AssignsGapsFirst,
    /// A replica gives its cluster up although the other voters are only silent.
    CountsSilentAsLost,
    /// A replica sets the data of its lost cluster aside, and keeps no state for the next one.
    KeepsNoState,
    /// The addresses that the pods of a silent node show are not kept back.
    IgnoresShownAddresses,
    /// An abort ignores that a device has answered the probe.
    IgnoresProbeAnswer,
    /// The reservation of a probe stays after a node has reported the pod that answered.
    KeepsExplainedAnswer,
    /// It stays after the import of a pod that has its address from another plugin.
    KeepsAnswerOfImport,
    /// The plugin does not probe an inherited address, although the older sandbox has never had it on its interface.
    TrustsInheritedAddress,
    /// An address that no pod has had counts as vacated.
    TrustsUnusedAddress,
    /// The plugin says that a pod was alone on its address, although it has skipped the probe.
    TrustsSkippedProbe,
    /// The leader has no doubt after all replicas have started.
    TrustsRestartedCluster,
    /// The addresses of a new pool are not in doubt.
    TrustsNewPool,
    /// Nor are those of a further range in a pool that is in use.
    TrustsNewRange,
    /// No address is in doubt because of an unreported node.
    TrustsUnreportedNode,
    /// An address that a killed ADD has got in doubt returns to its pod without that doubt.
    ForgetsDoubt,
    /// Pods get the addresses that an unreported node probably uses, once the upper half is full.
    AssignsLowerHalf,
    /// An address is not in doubt although its network has it in another space.
    TrustsChangedSpace,
    /// The plugin uses an address that is in doubt, although it has not probed.
    IgnoresDoubt,
    /// A range does not leave out what a deleted pool has kept back.
    ForgetsFormerPools,
    /// A network's exclusions have no effect on the pools that it names.
    IgnoresExclusions,
    /// A network may gain a router whose address a pod has.
    TakesPodAsRouter,
    /// The range of a lost pool assigns what that pool has excluded.
    TrustsStandIn,
    /// The controller goes on without a node that Kubernetes calls ready.
    SkipsReadyNode,
    /// The leader releases the addresses of a tainted node although it hears that node.
    ReleasesHeardNode,
    /// A pod does not wait for its predecessor's address on a node that is switched off.
    PassesPredecessor,
    /// An empty replica forms a cluster of those that answer, even if they are a minority.
    FormsWithMinority,
    /// A cluster does not notice that a caller knows a later incarnation.
    IgnoresLaterIncarnation,
    /// A person forms a cluster although most voters of the old one do not answer.
    IgnoresOldVoters,
    /// A person forms a cluster from the data of several unrelated ones.
    MixesOrigins,
    /// A recovery does not wait for a replica that restarts to set its data aside.
    ForgetsSurvivor,
    /// In a stream, a call gets the answer of its neighbour.
    MixesAnswers,
}

impl Bug {
    /// All bugs.
    pub const ALL: &[Bug] = Bug::VARIANTS;

    /// Name of the bug, for people and tests.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Plants the bug in this process for good. Returns false if there is one already.
    pub fn plant(self) -> bool {
        PLANTED.set(self).is_ok()
    }

    /// Whether the bug is planted in this process.
    pub fn is_planted(self) -> bool {
        PLANTED.get() == Some(&self)
    }
}
