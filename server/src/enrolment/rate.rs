//! Limits the attempts to enrol, which need no certificate.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::handshake_limits::group;

/// Most attempts in a second at one replica.
const IN_ALL: u32 = 300;
/// The same from one address, which a whole cluster may share behind NAT.
const PER_SOURCE: u32 = 50;

/// The attempts that were admitted in the present second.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    since: Option<Instant>,
    in_all: u32,
    by_source: HashMap<Option<IpAddr>, u32>,
}

impl Attempts {
    /// Refused attempts do not count, so that one source cannot use up the share of the others.
    pub(crate) fn admit(&mut self, from: Option<IpAddr>, now: Instant) -> bool {
        if self.since.is_none_or(|since| now >= since + Duration::from_secs(1)) {
            *self = Attempts { since: Some(now), ..Attempts::default() };
        }
        if self.in_all == IN_ALL {
            return false;
        }
        let of_source = self.by_source.entry(from.map(group)).or_default();
        if *of_source == PER_SOURCE {
            return false;
        }
        *of_source += 1;
        self.in_all += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_from_one_address_leaves_room_for_others() {
        let (mut attempts, start) = (Attempts::default(), Instant::now());
        let from = |i: u32| Some(IpAddr::from(i.to_be_bytes()));
        assert_eq!((0..9_000).filter(|_| attempts.admit(from(0), start)).count(), 50);
        assert_eq!((1..9_000).filter(|i| attempts.admit(from(*i), start)).count(), 250);
        assert_eq!(attempts.by_source.len(), 251);
        assert!(attempts.admit(from(0), start + Duration::from_secs(1)));
    }
}
