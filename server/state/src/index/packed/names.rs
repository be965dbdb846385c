//! Finds allocations by the names of their pods and nodes, without unpacking them.

use xxhash_rust::xxh3::xxh3_64;

use crate::index::packed::{Packed, field_length, plain, text};

/// The bits of a [`Tag`] that the names of cluster, node, namespace and pod have.
const BITS: [u32; 4] = [0, 0xffc0_0000, 0x003f_c000, 0x0000_3fff];

/// Some bits of the hashes of an allocation's names. A search compares tags, and reads only the
/// allocations that may fit. Ordered indexes would need many times the memory, and slow ADDs down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tag(u32);

impl Tag {
    fn of(names: [&[u8]; 4]) -> Tag {
        let hash = |name| u32::try_from(xxh3_64(name) >> 32).unwrap_or_default();
        Tag(names.into_iter().zip(BITS).map(|(name, bits)| hash(name) & bits).sum())
    }
}

/// The names that a search asks for.
#[derive(Debug)]
pub(crate) struct Pattern {
    /// Packed; empty for any name.
    names: [Vec<u8>; 4],
    tag: Tag,
    bits: u32,
}

impl Pattern {
    /// An empty name fits every name.
    pub(crate) fn new(wanted @ [cluster, node, namespace, pod]: [&str; 4]) -> Pattern {
        let mut names = [Vec::new(), Vec::new(), text(namespace), text(pod)];
        plain(&mut names[0], cluster);
        plain(&mut names[1], node);
        let mut bits = 0;
        for (at, name) in wanted.into_iter().enumerate() {
            if name.is_empty() {
                names[at].clear();
            } else {
                bits |= BITS[at];
            }
        }
        Pattern { tag: Tag::of(names.each_ref().map(Vec::as_slice)), names, bits }
    }

    /// False if no allocation with this tag fits.
    pub(crate) fn may_fit(&self, tag: Tag) -> bool {
        (tag.0 ^ self.tag.0) & self.bits == 0
    }

    pub(crate) fn fits(&self, allocation: &Packed) -> bool {
        let mut pairs = self.names.iter().zip(allocation.names().unwrap_or_default());
        pairs.all(|(wanted, name)| wanted.is_empty() || wanted == name)
    }
}

impl Packed {
    pub(crate) fn tag(&self) -> Tag {
        Tag::of(self.names().unwrap_or_default())
    }

    /// Namespace and name of the pod. `None` if the bytes are invalid.
    pub(crate) fn pod_name(&self) -> Option<[String; 2]> {
        let mut bytes = self.read_addresses(|_address| {})?;
        Some([bytes.text()?, bytes.text()?])
    }

    /// When the allocation was made. `None` if the bytes are invalid.
    pub(crate) fn made_wall_ms(&self) -> Option<u64> {
        let mut bytes = self.read_addresses(|_address| {})?;
        let _pod = (bytes.skip_text()?, bytes.skip_text()?);
        let _netns = (bytes.skip_text()?, bytes.number()?, bytes.number()?);
        let _boot_machine_made = (bytes.skip_text()?, bytes.skip_text()?, bytes.stamp()?);
        if bytes.flag()? {
            bytes.stamp()?;
        }
        let _revision = (bytes.number()?, bytes.number()?);
        bytes.number()
    }

    /// The packed names of cluster, node, namespace and pod.
    fn names(&self) -> Option<[&[u8]; 4]> {
        let (cluster, rest) = self.key().split_at(field_length(self.key()));
        let mut bytes = self.read_addresses(|_address| {})?;
        let mut next = || {
            let before = bytes.0;
            bytes.skip_text().map(|_| &before[..before.len() - bytes.0.len()])
        };
        Some([cluster, &rest[..field_length(rest)], next()?, next()?])
    }
}
