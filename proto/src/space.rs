//! Names of address spaces.

use std::fmt::Display;

/// The space of a request that names none.
pub const DEFAULT_SPACE: &str = "default";

/// Name of the space that a range has to itself if `enable_overlapping_ranges` is false:
/// `own:BASE:CIDR`.
///
/// `base` is the space that the range would be in otherwise; the plugin leaves it empty for the
/// default space. The plugin sends this name, and the state machine builds it to find the addresses
/// of the same range that were assigned under the other setting.
pub fn own_space(base: &str, cidr: impl Display) -> String {
    format!("own:{base}:{cidr}")
}

#[cfg(test)]
mod tests {
    use super::own_space;
    use crate::limits::{MAX_NAME_BYTES, MAX_SPACE_BYTES};

    /// Stored pools and allocations carry these names: they can never change.
    #[test]
    fn own_space_names_its_base_and_its_network() {
        assert_eq!(own_space("blue", "10.0.0.0/24"), "own:blue:10.0.0.0/24");
        assert_eq!(own_space("", "fd00::/64"), "own::fd00::/64");
    }

    #[test]
    fn an_own_space_fits_the_limit_with_the_longest_base_and_network() {
        let base = "n".repeat(MAX_NAME_BYTES);
        let cidr = "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff/128";
        assert!(own_space(&base, cidr).len() <= MAX_SPACE_BYTES);
    }
}
