//! Takes the blocks of a map back to a past time, by undoing the events since then.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::v1;

use super::Search;
use super::chunk::Chunk;
use super::moves::{self, Move, SpaceHash};
use crate::storage::LoadError;

/// The search for samples ends after it has decoded this many chunks, or remembers this many addresses.
const MAX_CHUNKS: usize = 256;
const MAX_ADDRESSES: usize = 65_536;

/// The owners in a block of addresses.
#[derive(Clone, Debug)]
pub struct BlockOwners {
    /// The block.
    pub cidr: IpNet,
    /// Their number. A shared address counts for each owner.
    pub count: i64,
    /// One of them.
    pub sample: Option<v1::Event>,
}

/// Blocks of equal size that follow each other.
struct Blocks<'a> {
    space: SpaceHash,
    all: &'a mut [BlockOwners],
}

impl Blocks<'_> {
    fn of(&mut self, one: Move) -> Option<&mut BlockOwners> {
        let first = self.all.first().filter(|_| one.space == self.space)?.cidr;
        let offset = match (one.address, first.addr()) {
            (IpAddr::V4(address), IpAddr::V4(first)) => {
                address.to_bits().checked_sub(first.to_bits())?.into()
            }
            (IpAddr::V6(address), IpAddr::V6(first)) => {
                address.to_bits().checked_sub(first.to_bits())?
            }
            _ => return None,
        };
        let index = u128::checked_shr(offset, (first.max_prefix_len() - first.prefix_len()).into());
        self.all.get_mut(usize::try_from(index.unwrap_or(0)).ok()?)
    }

    fn without_sample(&mut self, one: Move) -> Option<&mut BlockOwners> {
        self.of(one).filter(|block| block.count > 0 && block.sample.is_none())
    }

    /// Who releases an address that was not `taken` since the past time had it then.
    fn take_samples(&mut self, events: Vec<v1::Event>, taken: &mut BTreeSet<IpAddr>) {
        for event in events {
            let Some(one) = Move::of(&event) else { continue };
            let Some(block) = self.without_sample(one) else { continue };
            if one.is_taken {
                taken.insert(one.address);
            } else if !taken.contains(&one.address) {
                let v1::Event { address, attachment, pod, .. } = event;
                block.sample = Some(v1::Event { address, attachment, pod, ..v1::Event::default() });
            }
        }
    }
}

impl Search<'_> {
    /// Turns the present counts into those of a past time, and looks for the samples that are missing. Blocks.
    pub fn rewind(
        &self,
        space: &str,
        at_ms: u64,
        all: &mut [BlockOwners],
    ) -> Result<(), LoadError> {
        let mut blocks = Blocks { space: moves::hash(space), all };
        let chunks: Vec<&Chunk> = self.chunks().collect();
        let events = |chunk| self.events(chunk);
        // The last event of that time is where undoing ends, even if a clock went back before it.
        let ends_in = chunks.iter().rposition(|chunk| chunk.summary.earliest_wall_ms <= at_ms);
        let (earlier, later) = chunks.split_at(ends_in.map_or(0, |at| at + 1));
        let mut first = earlier.last().copied().map(events).transpose()?.unwrap_or_default();
        first
            .drain(..first.iter().rposition(|event| event.wall_ms <= at_ms).map_or(0, |at| at + 1));
        let of_later = later.iter().flat_map(|chunk| moves::decode(&chunk.summary.moves));
        for one in first.iter().filter_map(Move::of).chain(of_later) {
            if let Some(block) = blocks.of(one) {
                block.count -= if one.is_taken { 1 } else { -1 };
            }
        }
        let (mut taken, mut decoded) = (BTreeSet::new(), 0);
        blocks.take_samples(first, &mut taken);
        for chunk in later {
            let wanted = moves::decode(&chunk.summary.moves)
                .filter(|one| blocks.without_sample(*one).is_some());
            let wanted: Vec<Move> = wanted.filter(|one| !taken.contains(&one.address)).collect();
            if wanted.iter().all(|one| one.is_taken) {
                taken.extend(wanted.iter().map(|one| one.address));
            } else {
                blocks.take_samples(events(chunk)?, &mut taken);
                decoded += 1;
            }
            if decoded >= MAX_CHUNKS || taken.len() >= MAX_ADDRESSES {
                break;
            }
        }
        Ok(())
    }
}
