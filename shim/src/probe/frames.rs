//! The Ethernet frames of a probe: ARP for IPv4 (RFC 5227), and neighbour discovery for IPv6 (RFC 4861, RFC 4862).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use quorate_proto::mac::Mac;

const BROADCAST: [u8; 6] = [0xff; 6];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// Without the checksum. Not every driver pads a shorter frame.
const SHORTEST_FRAME: usize = 60;

const TYPE_ARP: [u8; 2] = [0x08, 0x06];
const TYPE_IPV6: [u8; 2] = [0x86, 0xdd];
/// How an ARP packet for IPv4 over Ethernet begins: the two protocols, and the lengths of their addresses.
const ARP_FOR_IPV4: [u8; 6] = [0, 1, 0x08, 0x00, 6, 4];
const ARP_REQUEST: [u8; 2] = [0, 1];

const ICMPV6: u8 = 58;
/// Neighbour discovery has the highest hop limit, which shows that no router has forwarded it.
const HOP_LIMIT: u8 = 255;
const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
/// The flag that lets an advertisement replace what a neighbour has cached.
const OVERRIDE: u8 = 0x20;
/// Type and length of the option with the MAC address of the target.
const TARGET_MAC: [u8; 2] = [2, 1];

/// Asks one device, or all, whether it has an address. It names no sender address, so it changes no neighbour's cache.
pub(super) fn question(own: Mac, address: IpAddr, device: Option<Mac>) -> Vec<u8> {
    let mut frame = match address {
        IpAddr::V4(address) => arp_request(own, Ipv4Addr::UNSPECIFIED, address),
        IpAddr::V6(address) => {
            let [.., a, b, c] = address.octets();
            let solicited = Ipv6Addr::from([0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, a, b, c]);
            let message = [&[SOLICITATION, 0, 0, 0, 0, 0, 0, 0][..], &address.octets()].concat();
            icmpv6(own, Ipv6Addr::UNSPECIFIED, solicited, message)
        }
    };
    if let Some(Mac(destination)) = device {
        frame.splice(..destination.len(), destination);
    }
    frame
}

/// Tells all neighbours that this MAC address has the address now.
pub(super) fn announcement(own: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(own, address, address),
        IpAddr::V6(address) => {
            let start = [ADVERTISEMENT, 0, 0, 0, OVERRIDE, 0, 0, 0];
            let message = [&start[..], &address.octets(), &TARGET_MAC, &own.0].concat();
            icmpv6(own, address, ALL_NODES, message)
        }
    }
}

fn arp_request(own: Mac, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    let header = [&BROADCAST[..], &own.0, &TYPE_ARP, &ARP_FOR_IPV4, &ARP_REQUEST].concat();
    let mut frame = [&header[..], &own.0, &sender.octets(), &[0; 6], &target.octets()].concat();
    frame.resize(SHORTEST_FRAME, 0);
    frame
}

/// The frame of a message to a multicast group. Its checksum is filled in here.
fn icmpv6(own: Mac, source: Ipv6Addr, group: Ipv6Addr, mut message: Vec<u8>) -> Vec<u8> {
    let [.., length] = message.len().to_be_bytes();
    let addresses = [source.octets(), group.octets()].concat();
    let sum = checksum(&[&addresses[..], &[0, length, 0, ICMPV6], &message].concat());
    message.splice(2..4, sum.to_be_bytes());
    let [.., a, b, c, d] = group.octets();
    let ethernet = [&[0x33, 0x33, a, b, c, d][..], &own.0, &TYPE_IPV6].concat();
    [&ethernet[..], &[0x60, 0, 0, 0, 0, length, ICMPV6, HOP_LIMIT], &addresses, &message].concat()
}

/// The Internet checksum of an even number of bytes.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.as_chunks().0.iter().map(|pair| u16::from_be_bytes(*pair));
    !words.fold(0, |sum: u16, word| {
        let (sum, has_carry) = sum.overflowing_add(word);
        sum + u16::from(has_carry)
    })
}

/// A frame that shows that its sender uses an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressInUse {
    pub(super) address: IpAddr,
    pub(super) sender: Mac,
    pub(super) destination: Mac,
}

/// Reads a frame from the wire. `None` for all but ARP packets with a sender address and neighbour advertisements: the probe
/// of another host does not show that it uses the address.
pub fn read(mut frame: &[u8]) -> Option<AddressInUse> {
    let frame = &mut frame;
    let (destination, sender) = (Mac(take(frame)?), Mac(take(frame)?));
    let address = match take(frame)? {
        TYPE_ARP => IpAddr::V4(arp_sender(frame)?),
        TYPE_IPV6 => IpAddr::V6(advertised(frame)?),
        _ => return None,
    };
    (!address.is_unspecified()).then_some(AddressInUse { address, sender, destination })
}

fn arp_sender(packet: &mut &[u8]) -> Option<Ipv4Addr> {
    let protocols = take(packet)?;
    let _operation_and_sender_mac: [u8; 8] = take(packet)?;
    let sender: [u8; 4] = take(packet)?;
    let _target: [u8; 10] = take(packet)?;
    (protocols == ARP_FOR_IPV4).then_some(sender.into())
}

fn advertised(packet: &mut &[u8]) -> Option<Ipv6Addr> {
    let [version, .., next_header, hop_limit] = take::<8>(packet)?;
    let _source_and_destination: [u8; 32] = take(packet)?;
    let [kind, code, ..] = take::<8>(packet)?;
    let target: [u8; 16] = take(packet)?;
    ((version >> 4, next_header, hop_limit, kind, code) == (6, ICMPV6, HOP_LIMIT, ADVERTISEMENT, 0))
        .then_some(target.into())
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const OWN: Mac = Mac([2, 0, 0, 0, 0, 7]);

    fn addresses() -> [IpAddr; 2] {
        ["10.0.0.5", "fd00::12:3456"].map(|text| text.parse().unwrap())
    }

    #[test]
    fn an_announcement_shows_its_address_and_a_question_does_not() {
        for address in addresses() {
            let found = read(&announcement(OWN, address)).unwrap();
            assert_eq!((found.address, found.sender), (address, OWN));
            assert_eq!(read(&question(OWN, address, None)), None);
        }
    }

    #[test]
    fn the_checksum_is_that_of_the_example_in_rfc_1071() {
        assert_eq!(checksum(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]), !0xddf2);
    }

    #[test]
    fn a_cut_frame_counts_only_if_its_packet_is_whole() {
        for (address, needed) in addresses().into_iter().zip([42, 78]) {
            let frame = announcement(OWN, address);
            for length in 0..=frame.len() {
                assert_eq!(
                    read(&frame[..length]).is_some(),
                    length >= needed,
                    "{address} {length}"
                );
            }
        }
    }

    #[test]
    fn another_protocol_or_a_forwarded_advertisement_does_not_count() {
        let [v4, v6] = addresses();
        for (address, places) in [(v4, 12..20), (v6, 12..15), (v6, 20..22), (v6, 54..56)] {
            for at in places {
                let mut frame = announcement(OWN, address);
                frame[at] ^= 0x10;
                assert_eq!(read(&frame), None, "{address} {at}");
            }
        }
    }

    #[test]
    fn random_and_damaged_frames_name_no_address_that_they_lack() {
        let (mut rng, mut found) = (SmallRng::seed_from_u64(75), 0);
        for round in 0..50_000 {
            let mut frame = announcement(OWN, addresses()[round % 2]);
            if round % 5 == 0 {
                frame = (0..rng.random_range(1..200)).map(|_| rng.random()).collect();
            }
            for _ in 0..rng.random_range(0..4) {
                let at = rng.random_range(0..frame.len());
                frame[at] = rng.random();
            }
            frame.truncate(rng.random_range(0..200));
            let Some(AddressInUse { address, sender, .. }) = read(&frame) else { continue };
            match address {
                IpAddr::V4(address) => assert_eq!(frame[28..32], address.octets()),
                IpAddr::V6(address) => assert_eq!(frame[62..78], address.octets()),
            }
            assert_eq!(frame[6..12], sender.0);
            found += 1;
        }
        assert!(found > 10_000, "only {found} frames were read at all");
    }
}
