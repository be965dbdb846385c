//! The status of a Pool, Reservation or UndeclaredRange. The comments of its fields are the descriptions in the CRDs.

use std::fmt;

use quorate_proto::v1;
use serde::{Deserialize, Serialize};

use crate::controller::conditions::{Conditions, Fact, READY};

/// What identifies a pool or reservation in Quorate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Key {
    /// Its address space.
    pub(super) space: String,
    /// The name of a pool, or the first address of a reservation.
    pub(super) name: String,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.space, self.name)
    }
}

// Missing values are written as null, which removes them in a merge patch.
/// What the controller has found in Quorate. Ready is true if Quorate has exactly what the spec says. A pool also has the
/// conditions Assigning, Full, OutOfSubnets and Moving.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(in crate::controller) struct Status {
    #[serde(flatten)]
    pub(super) common: Conditions,
    /// What this object stands for in Quorate, and what is deleted with it. It is missing until a spec has been accepted.
    pub(super) declares: Option<Key>,
    /// The addresses, as Quorate has them.
    pub(super) range: Option<String>,
    /// How full the pool is. It is up to 30 seconds old, and missing while Quorate does not know.
    pub(super) usage: Option<Usage>,
    /// Whether the pool assigns no new addresses.
    pub(super) disabled: Option<bool>,
    /// Who has changed the pool last.
    pub(super) changed_by: Option<String>,
    /// The first 100 pods that still have an address of the network from which the pool has moved.
    pub(super) pods_to_restart: Option<Vec<String>>,
    /// What has made it: Network, Probe, Recovery, Move or Quoratectl.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) origin: Option<String>,
}

// Numbers that can exceed 64 bits are texts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Usage {
    /// Number of addresses that the pool may assign.
    capacity: String,
    /// Number of those that pods have. During a move, those of the old network count too.
    pub(super) used: u64,
    /// Number of those that are not used, reserved or cooling down.
    free: String,
    /// For a pool with perNode: how many subnets it has assigned, and how many it has room for.
    subnets: Option<String>,
}

impl Usage {
    pub(super) fn of(pool: &v1::PoolStatus) -> Option<Usage> {
        let v1::PoolUsage { capacity, allocated, free, .. } = pool.usage.clone()?;
        let subnets = pool.subnets.map(|it| format!("{}/{}", it.assigned, it.capacity));
        Some(Usage { capacity, used: allocated, free, subnets })
    }
}

/// The reason of the condition Ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::EnumString)]
pub(super) enum Why {
    /// Quorate has what the spec says.
    Applied,
    /// The spec cannot be read.
    Invalid,
    /// Quorate does not take it.
    Refused,
    /// Another object declares the same.
    Duplicate,
    /// The object is deleted, and waits.
    Deleting,
    /// The controller cannot tell yet.
    Waiting,
}

impl Status {
    /// Reason and message of the condition Ready, if it is about this generation.
    pub(super) fn about(&self, generation: i64) -> Option<(Why, &str)> {
        let ready =
            self.common.get(READY).filter(|ready| ready.observed_generation == generation)?;
        Some((ready.reason.parse().ok()?, &ready.message))
    }

    /// Sets that condition.
    pub(super) fn set(&mut self, generation: i64, why: Why, message: &str) {
        let holds = (why != Why::Waiting).then_some(why == Why::Applied);
        self.common.set(generation, Fact::new(READY, holds, why.into(), message));
    }
}
