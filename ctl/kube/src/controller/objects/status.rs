//! The status of a Pool or Reservation. The comments of its fields are the descriptions in the CRDs.

use std::fmt;

use jiff::Timestamp;
use quorate_proto::v1;
use quorate_text::words::excerpt;
use serde::{Deserialize, Serialize};

/// Most characters of a condition's message.
const MAX_MESSAGE: usize = 900;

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
/// What the controller has found in Quorate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    /// The generation of the object that the condition is about.
    pub(super) observed_generation: Option<i64>,
    /// The condition Ready. It is true if Quorate has exactly what the spec says.
    pub(super) conditions: Option<Vec<Condition>>,
    /// What this object stands for in Quorate, and what is deleted with it. It is missing until a spec has been accepted.
    pub(super) declares: Option<Key>,
    /// The addresses, as Quorate has them.
    pub(super) range: Option<String>,
    /// How full the pool is. It is up to 30 seconds old.
    pub(super) usage: Option<Usage>,
    /// Whether the pool assigns no new addresses.
    pub(super) disabled: Option<bool>,
    /// Who has changed the pool last.
    pub(super) changed_by: Option<String>,
}

// Numbers that can exceed 64 bits are texts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct Usage {
    /// Number of addresses that the pool may assign.
    capacity: String,
    /// Number of those that pods have.
    used: u64,
    /// Number of those that are not used, reserved or cooling down.
    free: String,
}

impl From<&v1::PoolUsage> for Usage {
    fn from(usage: &v1::PoolUsage) -> Usage {
        Usage { capacity: usage.capacity.clone(), used: usage.allocated, free: usage.free.clone() }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct Condition {
    /// Always Ready.
    r#type: String,
    /// True, False, or Unknown while the controller cannot tell.
    status: String,
    /// Why, in one word: Applied, Invalid, Refused, Duplicate, Deleting or Waiting.
    reason: String,
    /// Why, and what to do.
    message: String,
    /// The generation of the object that this is about.
    observed_generation: i64,
    /// When the status last changed.
    last_transition_time: String,
}

/// The reason of the condition.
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
    fn ready(&self) -> Option<&Condition> {
        self.conditions.as_ref()?.first()
    }

    /// Reason and message of the condition, if it is about this generation.
    pub(super) fn about(&self, generation: i64) -> Option<(Why, &str)> {
        let ready = self.ready().filter(|ready| ready.observed_generation == generation)?;
        Some((ready.reason.parse().ok()?, &ready.message))
    }

    /// Sets the condition.
    pub(super) fn set(&mut self, generation: i64, why: Why, message: &str) {
        let status = match why {
            Why::Applied => "True",
            Why::Waiting => "Unknown",
            Why::Invalid | Why::Refused | Why::Duplicate | Why::Deleting => "False",
        };
        let since = self.ready().filter(|ready| ready.status == status);
        let since = since.map(|ready| ready.last_transition_time.clone());
        self.observed_generation = Some(generation);
        self.conditions = Some(vec![Condition {
            r#type: "Ready".to_owned(),
            status: status.to_owned(),
            reason: <&str>::from(why).to_owned(),
            message: excerpt(message, MAX_MESSAGE),
            observed_generation: generation,
            last_transition_time: since.unwrap_or_else(|| format!("{:.0}", Timestamp::now())),
        }]);
    }
}
