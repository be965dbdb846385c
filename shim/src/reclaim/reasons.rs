//! Why an attachment is released or kept: a name for metrics and JSON, and a text for people.

use serde::Serialize;
use strum::{EnumIter, IntoEnumIterator, IntoStaticStr};

/// What to do with an attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Keep its addresses.
    Keep(Keep),
    /// Release its addresses.
    Release(Release),
}

impl Verdict {
    /// Whether it is released because listings lack it. If that holds for many at once, the listings may be wrong.
    pub fn depends_on_listings(self) -> bool {
        matches!(self, Verdict::Release(Release::Gone | Release::PodGone))
    }
}

/// Why an attachment is released.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr, EnumIter,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Release {
    /// It was created before the last reboot, and no container survives one.
    EarlierBoot,
    /// The runtime does not list its sandbox, and its network namespace is gone.
    Gone,
    /// An operator confirmed that its container is gone.
    Operator,
    /// It belongs to a claim whose pod has ended.
    PodGone,
}

/// Why an attachment is kept.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr, EnumIter,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Keep {
    /// It belongs to another node.
    OtherNode,
    /// It was created on another machine with this node's name. An operator has to state whether that machine is
    /// gone.
    OtherMachine,
    /// It was created before the last reboot, under another name of this node. If this machine is a clone, that name
    /// may belong to the original, which may still run.
    OtherName,
    /// Its boot id was not recorded.
    BootUnknown,
    /// Its sandbox may still be starting.
    Young,
    /// There is no container runtime on this node.
    NoRuntime,
    /// A container runtime did not answer.
    ListingFailed,
    /// The runtime lists its sandbox, in any state.
    Known,
    /// Its network namespace exists.
    NetnsAlive,
    /// There is a plain file at the path of its namespace. Other processes may see the namespace mounted there.
    NetnsCovered,
    /// Its namespace was never seen, or the folder is not visible to this process.
    NetnsUnknown,
    /// The path of its namespace contains a process id or a link that may resolve differently for this process.
    NetnsElsewhere,
    /// Its addresses were requested without a sandbox, so neither a listing nor a namespace shows when they are no
    /// longer used.
    NoSandbox,
    /// The namespace of a running sandbox is not visible, so a missing one proves nothing.
    Blind,
    /// No live namespace was seen in the same folder, so a missing one proves nothing there.
    PlaceUnproved,
    /// Another container of this node may use its address.
    InUse,
    /// Too many attachments look gone at once. It is released once listings have agreed for long enough.
    Guarded,
    /// Another plugin gave its addresses, and the agent has not looked for its container yet.
    Imported,
    /// It belongs to a claim whose pod does not run, but is listed by the kubelet or a runtime.
    PodListed,
    /// It belongs to a claim, and the kubelet's list of pods is missing or incomplete.
    PodsUnknown,
    /// It was created in another boot, and this disk has come from other hardware. The original may still run.
    OtherHardware,
}

impl Keep {
    /// All of them, for metrics.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::iter()
    }

    /// Its name in metrics and JSON.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// For people.
    pub const fn text(self) -> &'static str {
        match self {
            Keep::OtherNode => "belongs to another node",
            Keep::OtherMachine => {
                "created on another machine with this node's name, or before a reboot without a machine id. If its \
                 container is gone, run `quoratectl address release --force`. For all of them, run `quoratectl node \
                 accept` with the id of this machine, if it has one"
            }
            Keep::OtherName => {
                "created before the last reboot under a different node name. If that name does not belong to a \
                 machine that this one was cloned from, run `quoratectl node retire` on it"
            }
            Keep::OtherHardware => {
                "created in another boot, and this disk was first used on other hardware, where it may still run. If \
                 that machine is gone for good, delete the file `hardware` in the state folder"
            }
            Keep::BootUnknown => {
                "created in an unknown boot, so the agent cannot tell whether its container still exists"
            }
            Keep::Young => "too new: its sandbox may still be starting",
            Keep::NoRuntime => "no container runtime was found on this node",
            Keep::ListingFailed => "a container runtime did not answer",
            Keep::Known => "the container runtime lists its sandbox",
            Keep::NetnsAlive => "its network namespace exists",
            Keep::NetnsCovered => {
                "its network namespace may be mounted where the agent cannot see it"
            }
            Keep::NetnsUnknown => {
                "the agent cannot tell whether its network namespace still exists"
            }
            Keep::NetnsElsewhere => {
                "its network namespace is recorded by a process id, and the agent does not see the host's \
                 processes"
            }
            Keep::NoSandbox => {
                "requested without a pod sandbox, so the agent cannot tell whether it is still used: released \
                 by its DEL, after a reboot, or with `quorate-agent reconcile --gone CONTAINER`"
            }
            Keep::Blind => "the agent cannot see the network namespaces of running sandboxes",
            Keep::PlaceUnproved => {
                "its network namespace looks gone, but the agent has not yet seen a live one in the same \
                 folder, and may not see the host's mounts"
            }
            Keep::InUse => {
                "its container is gone, but a running container on this node may use the same address, for \
                 example after the machine was restored from a snapshot. The address is released when that \
                 container ends"
            }
            Keep::Guarded => {
                "more than half of the node's attachments look gone at once: waiting for later checks to \
                 confirm it"
            }
            Keep::Imported => "imported from another plugin, and not yet confirmed by the agent",
            Keep::PodListed => {
                "the pod of its claim does not run, but the kubelet lists a pod of that name, or the runtime a stopped \
                 sandbox. If the pod has finished, delete it"
            }
            Keep::PodsUnknown => {
                "the pod of its claim may still exist: the kubelet does not answer, or does not list all running pods"
            }
        }
    }

    /// Whether an operator may release the attachment by stating that its container is gone. Not if something shows
    /// that it exists or belongs elsewhere.
    pub const fn is_uncertain(self) -> bool {
        match self {
            Keep::NetnsCovered
            | Keep::NetnsUnknown
            | Keep::NetnsElsewhere
            | Keep::NoSandbox
            | Keep::Blind
            | Keep::PlaceUnproved
            | Keep::PodsUnknown
            | Keep::Guarded => true,
            Keep::OtherNode
            | Keep::OtherMachine
            | Keep::OtherName
            | Keep::OtherHardware
            | Keep::BootUnknown
            | Keep::Young
            | Keep::NoRuntime
            | Keep::ListingFailed
            | Keep::Known
            | Keep::NetnsAlive
            | Keep::Imported
            | Keep::PodListed
            | Keep::InUse => false,
        }
    }
}

impl Release {
    /// All of them, for metrics.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::iter()
    }

    /// Its name in metrics and JSON.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// For people.
    pub const fn text(self) -> &'static str {
        match self {
            Release::EarlierBoot => "created before the last reboot",
            Release::Gone => {
                "the container runtime does not list it, and its network namespace is gone"
            }
            Release::Operator => "an operator confirmed that its container is gone",
            Release::PodGone => "the pod of its claim has ended",
        }
    }
}
