//! How replicas and clients both show the limits of a pool.

use std::fmt;

use crate::v1;

/// As in a selector of `kubectl`: `gpu`, or `rack in (r12,r13)`.
impl fmt::Display for v1::LabelValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.values[..] {
            [] => f.write_str(&self.key),
            values => write!(f, "{} in ({})", self.key, values.join(",")),
        }
    }
}
