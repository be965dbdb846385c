//! Versions of the CNI specification.

use strum::{Display, EnumString, IntoStaticStr, VariantNames};

/// A supported version, ordered by age.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Display,
    EnumString,
    IntoStaticStr,
    VariantNames,
)]
pub enum Version {
    /// One address of each family.
    #[strum(serialize = "0.1.0")]
    V0_1_0,
    /// As 0.1.0, and the verb VERSION.
    #[strum(serialize = "0.2.0")]
    V0_2_0,
    /// Lists of addresses, each with its family; routes with attributes.
    #[strum(serialize = "0.3.0")]
    V0_3_0,
    /// As 0.3.0 for an IPAM plugin.
    #[strum(serialize = "0.3.1")]
    V0_3_1,
    /// The verb CHECK.
    #[strum(serialize = "0.4.0")]
    V0_4_0,
    /// Addresses without family.
    #[strum(serialize = "1.0.0")]
    V1_0_0,
    /// The verbs GC and STATUS.
    #[strum(serialize = "1.1.0")]
    V1_1_0,
}

impl Version {
    /// The texts of all of them, oldest first.
    pub const ALL: &[&str] = Version::VARIANTS;

    /// The newest.
    pub const NEWEST: Version = Version::V1_1_0;

    /// Its text in `cniVersion`.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Whether a text is a valid version, supported or not: one to three numbers separated by dots, as in the
    /// reference library.
    pub fn is_one(text: &str) -> bool {
        let mut parts = text.split('.');
        let numbers = parts.by_ref().take(3).all(|part| {
            !part.is_empty() && part.len() <= 9 && part.bytes().all(|b| b.is_ascii_digit())
        });
        numbers && parts.next().is_none()
    }

    /// Parses a supported version. Empty text means 0.1.0, as in the reference library.
    pub fn parse(text: &str) -> Option<Version> {
        if text.is_empty() {
            return Some(Version::V0_1_0);
        }
        text.parse().ok()
    }

    /// Whether results of this version have at most one address of each family.
    pub fn one_address_a_family(self) -> bool {
        self <= Version::V0_2_0
    }
}

#[cfg(test)]
mod tests {
    use super::Version;

    #[test]
    fn every_version_can_be_parsed_and_they_are_sorted() {
        let all: Vec<_> = Version::ALL.iter().map(|text| Version::parse(text).unwrap()).collect();
        assert!(all.is_sorted() && all.iter().map(Version::to_string).eq(Version::ALL.to_vec()));
        assert_eq!(Version::parse(""), Some(Version::V0_1_0));
        for text in ["9.9.9", "1.1", "v1.0.0", " 1.0.0"] {
            assert_eq!(Version::parse(text), None, "{text}");
        }
        for (text, expected) in [
            ("9.9.9", true),
            ("1.1", true),
            ("10", true),
            ("1.0.0.0", false),
            ("v1.0.0", false),
            ("", false),
            ("1..0", false),
            ("1.0.0-rc1", false),
        ] {
            assert_eq!(Version::is_one(text), expected, "{text}");
        }
    }
}
