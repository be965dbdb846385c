//! Sets of addresses, in which both families can occur.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// The addresses from one to another of the same family, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The lowest address.
    pub first: IpAddr,
    /// The highest address.
    pub last: IpAddr,
}

impl Span {
    /// Whether it has an address.
    pub fn contains(self, ip: IpAddr) -> bool {
        (self.first..=self.last).contains(&ip)
    }

    /// Whether two spans have an address in common.
    pub fn overlaps(self, other: Span) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    /// One less than the number of its addresses, which may be 2^128.
    fn width(self) -> u128 {
        number(self.last) - number(self.first)
    }
}

impl From<IpAddr> for Span {
    fn from(ip: IpAddr) -> Span {
        Span { first: ip, last: ip }
    }
}

impl From<IpNet> for Span {
    fn from(net: IpNet) -> Span {
        Span { first: net.network(), last: net.broadcast() }
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.first, self.last)
    }
}

/// A set of addresses, as sorted spans that do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressSet(Vec<Span>);

impl AddressSet {
    /// The union of addresses, networks or spans. A span that ends before it begins is empty.
    pub fn of(parts: impl IntoIterator<Item: Into<Span>>) -> AddressSet {
        let spans = parts.into_iter().map(Into::into).filter(|span: &Span| span.first <= span.last);
        let mut spans: Vec<Span> = spans.collect();
        spans.sort_unstable();
        spans.dedup_by(|next, kept| {
            let touches = next.first <= step(kept.last, 1).unwrap_or(kept.last);
            if touches {
                kept.last = kept.last.max(next.last);
            }
            touches
        });
        AddressSet(spans)
    }

    /// The union of sets.
    pub fn union(sets: impl IntoIterator<Item = AddressSet>) -> AddressSet {
        AddressSet::of(sets.into_iter().flat_map(|set| set.0))
    }

    /// Its spans in ascending order, IPv4 first.
    pub fn spans(&self) -> &[Span] {
        &self.0
    }

    /// Whether it has no address.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of addresses, at most `u128::MAX`.
    pub fn count(&self) -> u128 {
        self.0.iter().fold(0, |sum, span| sum.saturating_add(span.width()).saturating_add(1))
    }

    /// The address that has `below` others below it.
    pub fn nth(&self, mut below: u128) -> Option<IpAddr> {
        for span in &self.0 {
            if below <= span.width() {
                return Some(address(span.first, number(span.first) + below));
            }
            below -= span.width() + 1;
        }
        None
    }

    /// Whether it has an address.
    pub fn contains(&self, ip: IpAddr) -> bool {
        self.overlaps(ip.into())
    }

    /// Whether it has any address of a span.
    pub fn overlaps(&self, span: Span) -> bool {
        self.overlapping(span).next().is_some()
    }

    fn overlapping(&self, other: Span) -> impl Iterator<Item = &Span> {
        let start = self.0.partition_point(|span| span.last < other.first);
        self.0[start..].iter().take_while(move |span| span.first <= other.last)
    }

    /// The addresses that are in both sets.
    pub fn within(&self, other: &AddressSet) -> AddressSet {
        AddressSet::of(self.0.iter().flat_map(|&ours| {
            other.overlapping(ours).map(move |theirs| Span {
                first: ours.first.max(theirs.first),
                last: ours.last.min(theirs.last),
            })
        }))
    }

    /// The addresses that the other set lacks.
    pub fn without(&self, other: &AddressSet) -> AddressSet {
        let mut left = Vec::new();
        for &span in &self.0 {
            let mut next = Some(span.first);
            for hole in other.overlapping(span) {
                left.extend(next.zip(step(hole.first, -1)));
                next = step(hole.last, 1);
            }
            left.extend(next.zip(Some(span.last)));
        }
        AddressSet::of(left.into_iter().map(|(first, last)| Span { first, last }))
    }

    /// The fewest networks with exactly these addresses.
    pub fn nets(&self) -> Vec<IpNet> {
        let mut nets = Vec::new();
        for span in &self.0 {
            let mut next = Some(span.first);
            while let Some(first) = next.filter(|next| *next <= span.last) {
                let fits = |net: &IpNet| net.network() == first && net.broadcast() <= span.last;
                let mut net = IpNet::from(first);
                while let Some(wider) = net.supernet().filter(fits) {
                    net = wider;
                }
                nets.push(net);
                next = step(net.broadcast(), 1);
            }
        }
        nets
    }
}

/// An address as a number.
pub fn number(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

/// The address with this number in the family of `like`, or its highest one if the number is too large.
pub fn address(like: IpAddr, number: u128) -> IpAddr {
    match like {
        IpAddr::V4(_) => u32::try_from(number).map_or(Ipv4Addr::BROADCAST, Ipv4Addr::from).into(),
        IpAddr::V6(_) => Ipv6Addr::from(number).into(),
    }
}

/// The address that is `by` higher. `None` beyond the ends of its family.
pub fn step(ip: IpAddr, by: i32) -> Option<IpAddr> {
    Some(match ip {
        IpAddr::V4(ip) => Ipv4Addr::from(ip.to_bits().checked_add_signed(by)?).into(),
        IpAddr::V6(ip) => Ipv6Addr::from(ip.to_bits().checked_add_signed(by.into())?).into(),
    })
}

/// A network without its all-zeros and all-ones addresses. `None` if it has no others.
pub fn hosts(net: IpNet) -> Option<Span> {
    let (first, last) = (step(net.network(), 1)?, step(net.broadcast(), -1)?);
    (first <= last).then_some(Span { first, last })
}

#[cfg(test)]
mod tests {
    use super::{AddressSet, IpAddr, step};

    #[test]
    fn sets_agree_with_bit_masks_at_the_ends_of_both_families() {
        let last_v6 = "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffd";
        for halves in [["0.0.0.0", "0.0.0.3"], ["255.255.255.253", "::"], ["::", last_v6]] {
            let halves = halves.map(|first| first.parse::<IpAddr>().unwrap());
            let all: Vec<_> =
                (0..6).map(|at| step(halves[usize::from(at > 2)], at % 3).unwrap()).collect();
            let members = |mask: u8| {
                Vec::from_iter((0..6).filter(|bit| mask >> bit & 1 == 1).map(|bit| all[bit]))
            };
            let set = |mask: u8| AddressSet::of(members(mask));
            for one in 0..64 {
                assert_eq!(set(one).count(), u128::from(one.count_ones()));
                assert_eq!(Vec::from_iter((0..7).filter_map(|n| set(one).nth(n))), members(one));
                assert_eq!(
                    Vec::from_iter(all.iter().copied().filter(|ip| set(one).contains(*ip))),
                    members(one)
                );
                assert_eq!(AddressSet::of(set(one).nets()), set(one));
                for other in 0..64 {
                    assert_eq!(set(one).without(&set(other)), set(one & !other));
                    assert_eq!(set(one).within(&set(other)), set(one & other));
                    assert_eq!(AddressSet::union([set(one), set(other)]), set(one | other));
                }
            }
        }
    }
}
