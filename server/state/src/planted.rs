//! Planted bugs, to test whether the tests find them. They exist only with the feature
//! `planted-bugs`, which a release build refuses (`docs/develop/decisions/0010-planted-bugs.md`).

use std::sync::OnceLock;

use quorate_proto::identity::{Identity, Origin};

#[cfg(not(debug_assertions))]
compile_error!("the feature `planted-bugs` is for tests: no release has it");

static PLANTED: OnceLock<Bug> = OnceLock::new();

macro_rules! bugs {
    ($($(#[$doc:meta])* $bug:ident = $name:literal,)*) => {
        /// A bug that a test must find.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug { $($(#[$doc])* $bug,)* }

        impl Bug {
            /// All bugs.
            pub const ALL: [Bug; [$($name),*].len()] = [$(Bug::$bug),*];

            /// Name of the bug, for people and tests.
            pub fn name(self) -> &'static str {
                match self { $(Bug::$bug => $name,)* }
            }
        }
    };
}

bugs! {
    /// The plugin prints an address although its ADD timed out.
    AddressOnTimeout = "address-on-timeout",
    /// The leader acknowledges an entry before a majority has it.
    AcknowledgesBeforeCommit = "acknowledges-before-commit",
    /// A DEL or an abort leaves no fence.
    ForgetsFence = "forgets-fence",
    /// Entries are acknowledged before they are synced to disk.
    SkipsFsync = "skips-fsync",
    /// A linearizable read returns the local state of a replica without asking the leader.
    ReadsStale = "reads-stale",
    /// An attachment loses its addresses if its ADD is not repeated within three seconds.
    FreesBySilence = "frees-by-silence",
    /// A replica derives its id from its name, and keeps that id after it has lost its disk.
    ReusesNodeId = "reuses-node-id",
    /// A replica applies some entries with its own wall clock.
    AppliesByOwnClock = "applies-by-own-clock",
    /// A replica votes before it has checked with the others whether its disk is an outdated copy.
    VotesFromOldDisk = "votes-from-old-disk",
    /// The leader does not notice that a replica has lost entries that it had acknowledged.
    LeavesBehind = "leaves-behind",
    /// The pods of a StatefulSet are not expected to return.
    IgnoresNumberedPods = "ignores-numbered-pods",
    /// An address waits for its identity only during the cool-down.
    WaitsBriefly = "waits-briefly",
    /// A pod takes the address that an older pod of its name still has.
    MovesByName = "moves-by-name",
    /// The target pod of a migration gets an address of its own.
    NeverShares = "never-shares",
    /// The end of one launcher pod releases the address of all.
    ReleasesShared = "releases-shared",
    /// No launcher pod keeps the address of an earlier one, or shares it under another name.
    DropsGuestAddress = "drops-guest-address",
    /// The state does not know a node until its agent has checked a handover.
    ForgetsSilentNodes = "forgets-silent-nodes",
    /// Addresses of another plugin are recorded only inside a handover.
    WatchesHandoversOnly = "watches-handovers-only",
    /// An imported address that the cluster has lost starts no recovery.
    LostImportsStartNothing = "lost-imports-start-nothing",
    /// A recovery ignores the record of a launcher pod that has ended while the cluster was lost.
    IgnoresGoneLaunchers = "ignores-gone-launchers",
}

impl Bug {
    /// The bug with this name.
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| bug.name() == name)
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

/// Whether an identity is that of a StatefulSet's pod.
pub(crate) fn is_numbered(identity: &Identity<'_>) -> bool {
    identity.origin == Origin::Numbered
}
