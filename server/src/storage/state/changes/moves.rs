//! The addresses that a chunk's events have taken and released, in five bytes each. With them, a million events are
//! undone in milliseconds, without reading the disk.
//!
//! A move is a byte of flags, the hash of its space unless that is the default one, and the address.

use std::net::IpAddr;

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1::{self, EventKind};

const TAKEN: u8 = 1;
const IPV6: u8 = 2;
const HAS_SPACE: u8 = 4;

/// An address has got an owner, or lost one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Move {
    pub space: SpaceHash,
    pub address: IpAddr,
    pub is_taken: bool,
}

pub(super) type SpaceHash = Option<[u8; 4]>;

pub(super) fn hash(space: &str) -> SpaceHash {
    (space != DEFAULT_SPACE).then(|| crc32fast::hash(space.as_bytes()).to_be_bytes())
}

impl Move {
    pub(super) fn of(event: &v1::Event) -> Option<Move> {
        use EventKind::{Aborted, Allocated, Collected, Released, Retired, TakenOver};
        let is_taken = match event.kind() {
            Allocated => true,
            Released | Aborted | TakenOver | Collected | Retired => false,
            EventKind::Unspecified
            | EventKind::Lost
            | EventKind::Refused
            | EventKind::Operation => return None,
        };
        Some(Move { space: hash(&event.space), address: event.address.parse().ok()?, is_taken })
    }

    pub(super) fn append_to(self, bytes: &mut Vec<u8>) {
        let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
        bytes.push(
            flag(TAKEN, self.is_taken)
                | flag(IPV6, self.address.is_ipv6())
                | flag(HAS_SPACE, self.space.is_some()),
        );
        bytes.extend(self.space.iter().flatten());
        match self.address {
            IpAddr::V4(address) => bytes.extend(address.octets()),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
    }
}

pub(super) fn decode(mut bytes: &[u8]) -> impl Iterator<Item = Move> {
    std::iter::from_fn(move || {
        let [flags] = take(&mut bytes)?;
        let space = if flags & HAS_SPACE == 0 { None } else { Some(take(&mut bytes)?) };
        let address = if flags & IPV6 == 0 {
            take::<4>(&mut bytes)?.into()
        } else {
            take::<16>(&mut bytes)?.into()
        };
        Some(Move { space, address, is_taken: flags & TAKEN != 0 })
    })
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}
