//! What replicas and clients both need to know about the definition of a pool.

use std::fmt;

use crate::v1;

impl v1::PoolSpec {
    /// The lowest cluster version that knows all its settings. Replicas of earlier releases would ignore some.
    pub fn needed_version(&self) -> u32 {
        if self.selection.iter().any(|it| *it != v1::Selection::default())
            || !self.moved_from.is_empty()
        {
            4
        } else if self.placement.iter().any(|it| *it != v1::Placement::default()) {
            3
        } else if self.disabled() {
            2
        } else {
            1
        }
    }
}

/// As in a selector of `kubectl`: `gpu`, or `rack in (r12,r13)`.
impl fmt::Display for v1::LabelValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.values[..] {
            [] => f.write_str(&self.key),
            values => write!(f, "{} in ({})", self.key, values.join(",")),
        }
    }
}
