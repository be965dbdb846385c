//! Sets of addresses of one family.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::foreign::{address, number};

/// A set of addresses, as sorted inclusive intervals that do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Spans(Vec<(u128, u128)>);

impl Spans {
    pub(crate) fn new(spans: impl IntoIterator<Item = (u128, u128)>) -> Spans {
        let mut spans: Vec<_> = spans.into_iter().collect();
        spans.sort_unstable();
        spans.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1.saturating_add(1);
            if touches {
                kept.1 = kept.1.max(next.1);
            }
            touches
        });
        Spans(spans)
    }

    pub(crate) fn of_nets(nets: &[IpNet]) -> Spans {
        Spans::new(nets.iter().map(|net| (number(net.network()), number(net.broadcast()))))
    }

    pub(crate) fn of_addresses(addresses: impl IntoIterator<Item = IpAddr>) -> Spans {
        Spans::new(addresses.into_iter().map(number).map(|one| (one, one)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of addresses, at most `u128::MAX`.
    pub(crate) fn count(&self) -> u128 {
        self.0
            .iter()
            .fold(0, |sum, (first, last)| sum.saturating_add(last - first).saturating_add(1))
    }

    /// The address that has `below` others below it.
    pub(crate) fn nth(&self, mut below: u128) -> Option<u128> {
        for (first, last) in &self.0 {
            if below <= last - first {
                return Some(first + below);
            }
            below -= last - first + 1;
        }
        None
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        self.touching(number(address), number(address)).next().is_some()
    }

    fn touching(&self, first: u128, last: u128) -> impl Iterator<Item = &(u128, u128)> {
        let start = self.0.partition_point(|span| span.1 < first);
        self.0[start..].iter().take_while(move |span| span.0 <= last)
    }

    pub(crate) fn within(&self, other: &Spans) -> Spans {
        Spans::new(self.0.iter().flat_map(|&(first, last)| {
            other.touching(first, last).map(move |span| (span.0.max(first), span.1.min(last)))
        }))
    }

    pub(crate) fn without(&self, other: &Spans) -> Spans {
        let mut left = Vec::new();
        for &(first, last) in &self.0 {
            let mut next = Some(first);
            for hole in other.touching(first, last) {
                left.extend(next.filter(|next| *next < hole.0).map(|next| (next, hole.0 - 1)));
                next = hole.1.checked_add(1);
            }
            left.extend(next.filter(|next| *next <= last).map(|next| (next, last)));
        }
        Spans(left)
    }

    /// The fewest networks with exactly these addresses, in the family of `like`.
    pub(crate) fn nets(&self, like: IpNet) -> Vec<IpNet> {
        let mut nets = Vec::new();
        for &(first, last) in &self.0 {
            let mut next = Some(first);
            while let Some(first) = next.filter(|next| *next <= last) {
                let fits =
                    |net: &IpNet| number(net.network()) == first && number(net.broadcast()) <= last;
                let mut net = IpNet::from(address(like, first));
                while let Some(wider) = net.supernet().filter(fits) {
                    net = wider;
                }
                nets.push(net);
                next = number(net.broadcast()).checked_add(1);
            }
        }
        nets
    }
}

#[cfg(test)]
mod tests {
    use super::Spans;

    #[test]
    fn sets_agree_with_bit_masks_at_both_ends_of_the_addresses() {
        for base in [0, u128::MAX - 5] {
            let set = |mask: u8| {
                Spans::new(
                    (0..6)
                        .filter(|bit| mask >> bit & 1 == 1)
                        .map(|bit: u128| (base + bit, base + bit)),
                )
            };
            for one in 0..64 {
                assert_eq!(set(one).count(), u128::from(one.count_ones()));
                assert_eq!(Spans::of_nets(&set(one).nets("::/0".parse().unwrap())), set(one));
                for other in 0..64 {
                    assert_eq!(set(one).without(&set(other)), set(one & !other));
                    assert_eq!(set(one).within(&set(other)), set(one & other));
                }
            }
        }
    }
}
