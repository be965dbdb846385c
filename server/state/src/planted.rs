//! Planted bugs, to test whether the tests find them. They exist only with the feature
//! `planted-bugs`, which a release build refuses (`docs/develop/decisions/0010-planted-bugs.md`).

#[cfg(all(feature = "planted-bugs", not(debug_assertions)))]
compile_error!("the feature `planted-bugs` is for tests: no release has it");

/// A bug that a test must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
}

impl Bug {
    /// All bugs.
    pub const ALL: [Bug; 20] = [
        Bug::AddressOnTimeout,
        Bug::AcknowledgesBeforeCommit,
        Bug::ForgetsFence,
        Bug::SkipsFsync,
        Bug::ReadsStale,
        Bug::FreesBySilence,
        Bug::ReusesNodeId,
        Bug::AppliesByOwnClock,
        Bug::VotesFromOldDisk,
        Bug::LeavesBehind,
        Bug::IgnoresNumberedPods,
        Bug::WaitsBriefly,
        Bug::MovesByName,
        Bug::NeverShares,
        Bug::ReleasesShared,
        Bug::DropsGuestAddress,
        Bug::ForgetsSilentNodes,
        Bug::WatchesHandoversOnly,
        Bug::LostImportsStartNothing,
        Bug::IgnoresGoneLaunchers,
    ];

    /// Name of the bug, for people and tests.
    pub fn name(self) -> &'static str {
        match self {
            Bug::AddressOnTimeout => "address-on-timeout",
            Bug::AcknowledgesBeforeCommit => "acknowledges-before-commit",
            Bug::ForgetsFence => "forgets-fence",
            Bug::SkipsFsync => "skips-fsync",
            Bug::ReadsStale => "reads-stale",
            Bug::FreesBySilence => "frees-by-silence",
            Bug::ReusesNodeId => "reuses-node-id",
            Bug::AppliesByOwnClock => "applies-by-own-clock",
            Bug::VotesFromOldDisk => "votes-from-old-disk",
            Bug::LeavesBehind => "leaves-behind",
            Bug::IgnoresNumberedPods => "ignores-numbered-pods",
            Bug::WaitsBriefly => "waits-briefly",
            Bug::MovesByName => "moves-by-name",
            Bug::NeverShares => "never-shares",
            Bug::ReleasesShared => "releases-shared",
            Bug::DropsGuestAddress => "drops-guest-address",
            Bug::ForgetsSilentNodes => "forgets-silent-nodes",
            Bug::WatchesHandoversOnly => "watches-handovers-only",
            Bug::LostImportsStartNothing => "lost-imports-start-nothing",
            Bug::IgnoresGoneLaunchers => "ignores-gone-launchers",
        }
    }

    /// The bug with this name.
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| bug.name() == name)
    }
}

/// Whether the bug is planted in this process. Without the feature this is a constant, and the
/// compiler removes the bugs.
#[cfg(not(feature = "planted-bugs"))]
#[inline(always)]
pub const fn is(_bug: Bug) -> bool {
    false
}

#[cfg(feature = "planted-bugs")]
pub use with::{is, plant};

#[cfg(feature = "planted-bugs")]
mod with {
    use std::sync::OnceLock;

    use super::Bug;

    static PLANTED: OnceLock<Bug> = OnceLock::new();

    /// Whether the bug is planted in this process.
    pub fn is(bug: Bug) -> bool {
        PLANTED.get() == Some(&bug)
    }

    /// Plants a bug in this process for good. Returns false if there is one already.
    pub fn plant(bug: Bug) -> bool {
        PLANTED.set(bug).is_ok()
    }
}
