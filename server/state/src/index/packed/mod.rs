//! Allocations as packed bytes. A replica may hold a million of them, and as a record of strings
//! each would take a kilobyte, mostly for string headers and hexadecimal identifiers.
//!
//! The bytes begin with the attachment ([`key`]) and sort as attachments do: by node, container,
//! interface, network. Container ids of 64 hexadecimal digits sort after all others.
//!
//! The same bytes are used in memory, in the digest and on disk, so that a start need not convert
//! them. They must never change, which the test `the_bytes_never_change` checks.

mod coding;
pub(crate) mod names;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::identity::{Identity, is_cut};
use triomphe::ThinArc;

use crate::index::packed::coding::{ID_DIGITS, Reader, Writer, half, is_id, write_hex};
use crate::model::record::{Allocation, Assigned, Origin};
use crate::model::types::{AttachmentKey, Netns, NodeKey, Pod, PoolKey, Revision, Route};

const PLAIN: u8 = 1;

const DIGITS: u8 = 2;

/// End of a plain text. A zero byte inside the text is followed by `ESCAPED`.
const END: [u8; 2] = [0, 1];

const ESCAPED: u8 = 0xff;

/// A packed allocation. Clones share the bytes. The indexes hold three clones of each, so this type
/// is a single pointer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed(ThinArc<(), u8>);

/// An address, with the pool that gave it.
pub(crate) struct PoolAddress {
    pub(crate) pool: PoolKey,
    pub(crate) address: IpAddr,
    /// The address with its prefix length.
    pub(crate) network: IpNet,
    /// Its gateway and next hops.
    pub(crate) routers: Vec<IpAddr>,
}

/// An address whose pool is still packed; [`pool`] unpacks it. Equal pools have equal bytes, so that
/// a caller can unpack each pool once; a million times takes seconds.
pub(crate) struct PackedAddress<'a> {
    pub(crate) pool: &'a [u8],
    pub(crate) address: IpAddr,
    /// The address with its prefix length.
    pub(crate) network: IpNet,
    gateway: Option<IpAddr>,
    routes: Vec<Route>,
    routers: Vec<IpAddr>,
}

impl PackedAddress<'_> {
    /// Its gateway and the next hops of its family.
    pub(crate) fn routers(&self) -> impl Iterator<Item = IpAddr> {
        let hops = self.routes.iter().filter_map(|route| route.gw.parse().ok());
        let all = self.gateway.into_iter().chain(hops).chain(self.routers.iter().copied());
        all.filter(|router| router.is_ipv4() == self.address.is_ipv4())
    }
}

impl Packed {
    /// Packs an allocation. Equal allocations have equal bytes.
    pub fn new(allocation: &Allocation) -> Packed {
        let Allocation {
            attachment,
            pod,
            netns,
            boot_id,
            machine_id,
            made,
            latest,
            revision,
            made_wall_ms,
            addresses,
            origin,
            has_returned,
            is_only_in_ledger,
            is_in_doubt,
        } = allocation;
        let key = key(attachment);
        let mut out = Writer(Vec::with_capacity(key.len() + 256));
        out.count(key.len());
        out.0.extend_from_slice(&key);
        // The uid comes first, since pod interfaces are compared by it.
        out.text(&pod.uid);
        out.list(addresses, |out, assigned| {
            let Assigned { address, gateway, pool, routes, routers, dns, kept: _ } = assigned;
            out.address(address.addr()).byte(address.prefix_len());
            out.option(*gateway, |out, gateway| {
                out.address(gateway);
            });
            out.text(&pool.space).text(&pool.name).routes_and_routers(routes, routers).dns(dns);
        });
        out.text(&pod.namespace).text(&pod.name);
        out.text(&netns.path).number(netns.device).number(netns.inode);
        out.text(boot_id).text(machine_id).stamp(*made);
        // Only a repeated ADD has a later stamp, which is rare.
        out.option(Some(*latest).filter(|latest| latest != made), |out, latest| {
            out.stamp(latest);
        });
        out.number(revision.index).number(u64::from(revision.position)).number(*made_wall_ms);
        // Last and without a flag, so that other allocations have the bytes of format version 1.
        let marks = coding::Marks {
            has_returned: *has_returned,
            is_only_in_ledger: *is_only_in_ledger,
            is_in_doubt: *is_in_doubt,
        };
        out.origin(*origin).marks(marks, addresses);
        if let Some(identity) = &pod.identity {
            out.text(identity);
        }
        Packed::from_bytes(&out.0)
    }

    /// Takes bytes that [`as_bytes`](Packed::as_bytes) returned. If they come from a disk, do not
    /// unpack any of them before the digest of the state has been verified.
    pub fn from_bytes(bytes: &[u8]) -> Packed {
        Packed(ThinArc::from_header_and_slice((), bytes))
    }

    /// The bytes to store.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0.slice
    }

    /// Unpacks the allocation.
    pub fn unpack(&self) -> Arc<Allocation> {
        Arc::new(self.read().expect("these bytes were written by `new`, which `read` follows"))
    }

    /// The attachment that owns it.
    pub(crate) fn attachment(&self) -> AttachmentKey {
        attachment(self.key()).unwrap_or_default()
    }

    /// Whether this allocation belongs to the attachment with these fields. In `texts`, each field
    /// ends with `00 01`, and a zero byte inside a field is followed by `ff`.
    pub fn is_of(&self, mut texts: &[u8]) -> bool {
        let mut key = self.key();
        while !key.is_empty() {
            let (field, others) = key.split_at(field_length(key));
            let rest = match field {
                [PLAIN, text @ ..] => texts.strip_prefix(text),
                [DIGITS, id @ ..] => {
                    let mut text = Vec::with_capacity(ID_DIGITS + END.len());
                    write_hex(&mut text, id);
                    text.extend(END);
                    texts.strip_prefix(&text[..])
                }
                _ => None,
            };
            let Some(rest) = rest else { return false };
            (key, texts) = (others, rest);
        }
        texts.is_empty()
    }

    /// The addresses, each with its pool. `None` if the bytes are invalid.
    pub(crate) fn pool_addresses(&self) -> Option<Vec<PoolAddress>> {
        let mut pool_addresses = Vec::new();
        self.each_address(|one| {
            let (address, network, routers) = (one.address, one.network, one.routers().collect());
            pool_addresses.push(pool(one.pool).map(|pool| PoolAddress {
                pool,
                address,
                network,
                routers,
            }));
        })?;
        pool_addresses.into_iter().collect()
    }

    /// Calls `each` with every address. `None` if the bytes are invalid.
    pub(crate) fn each_address<'a>(&'a self, each: impl FnMut(PackedAddress<'a>)) -> Option<()> {
        self.read_addresses(each).map(drop)
    }

    /// Unpacks the allocation only if its pod may be expected to return. `None` also if the bytes are invalid.
    pub(crate) fn unpack_returning(&self) -> Option<Allocation> {
        let mut bytes = self.read_addresses(|_address| {})?;
        bytes.skip_text()?;
        let name = bytes.text()?;
        if Identity::of(&name, None).returns() || is_cut(&name) {
            return self.read();
        }
        // Skips the rest as `new` writes it. A configured identity would follow.
        bytes.skip_text().and(bytes.number()).and(bytes.number())?;
        bytes.skip_text().and(bytes.skip_text()).and(bytes.stamp())?;
        if bytes.flag()? {
            bytes.stamp()?;
        }
        bytes.number().and(bytes.number()).and(bytes.number())?;
        (!bytes.0.is_empty()).then(|| self.read())?
    }

    /// As [`Packed::each_address`]. Returns the bytes after the addresses.
    fn read_addresses<'a>(&'a self, mut each: impl FnMut(PackedAddress<'a>)) -> Option<Reader<'a>> {
        let mut bytes = Reader(self.as_bytes());
        let length = bytes.count()?;
        bytes.take(length)?;
        bytes.skip_text()?;
        for _ in 0..bytes.count()? {
            let (address, gateway) = bytes.network()?;
            let before = bytes.0;
            bytes.skip_text()?;
            bytes.skip_text()?;
            let pool = &before[..before.len() - bytes.0.len()];
            let (routes, routers) = bytes.routes_and_routers()?;
            bytes.dns()?;
            each(PackedAddress {
                pool,
                address: address.addr(),
                network: address,
                gateway,
                routes,
                routers,
            });
        }
        Some(bytes)
    }

    /// Whether another plugin gave the addresses. False also if the bytes are invalid.
    pub(crate) fn is_foreign(&self) -> bool {
        self.read().is_some_and(|allocation| allocation.origin != Origin::Given)
    }

    /// Whether these are exactly the bytes that [`Packed::new`] would produce.
    pub(crate) fn is_whole(&self) -> bool {
        self.read().is_some_and(|allocation| Packed::new(&allocation) == *self)
    }

    /// The bytes of the attachment, as [`key`] returns them.
    pub(crate) fn key(&self) -> &[u8] {
        let mut bytes = Reader(self.as_bytes());
        bytes.count().and_then(|length| bytes.take(length)).unwrap_or_default()
    }

    /// The pod's uid and the fields of the attachment, which identify the pod interface. `None` if
    /// there is no uid.
    pub(crate) fn pod(&self) -> Option<(&[u8], Fields<'_>)> {
        let mut bytes = Reader(self.as_bytes());
        let length = bytes.count()?;
        let key = bytes.take(length)?;
        let before = bytes.0;
        let uid = bytes.skip_text()?;
        (!uid).then(|| (&before[..before.len() - bytes.0.len()], Fields::of(key)))
    }

    fn read(&self) -> Option<Allocation> {
        let mut bytes = Reader(self.as_bytes());
        let length = bytes.count()?;
        let attachment = attachment(bytes.take(length)?)?;
        let (uid, mut addresses) = (bytes.text()?, bytes.addresses()?);
        let (namespace, name) = (bytes.text()?, bytes.text()?);
        let netns = Netns { path: bytes.text()?, device: bytes.number()?, inode: bytes.number()? };
        let (boot_id, machine_id) = (bytes.text()?, bytes.text()?);
        let made = bytes.stamp()?;
        let latest = if bytes.flag()? { bytes.stamp()? } else { made };
        let revision =
            Revision { index: bytes.number()?, position: u32::try_from(bytes.number()?).ok()? };
        let made_wall_ms = bytes.number()?;
        let origin = bytes.origin();
        let coding::Marks { has_returned, is_only_in_ledger, is_in_doubt } =
            bytes.marks(&mut addresses)?;
        let identity = if bytes.0.is_empty() { None } else { Some(bytes.text()?) };
        let pod = Pod { namespace, name, uid, identity };
        Some(Allocation {
            attachment,
            pod,
            netns,
            boot_id,
            machine_id,
            made,
            latest,
            revision,
            made_wall_ms,
            addresses,
            origin,
            has_returned,
            is_only_in_ledger,
            is_in_doubt,
        })
    }
}

/// Packs a single text. Equal texts have equal bytes.
pub(crate) fn text(text: &str) -> Vec<u8> {
    let mut out = Writer(Vec::new());
    out.text(text);
    out.0
}

/// Unpacks a pool from the bytes that [`Packed::each_address`] passes.
pub(crate) fn pool(bytes: &[u8]) -> Option<PoolKey> {
    Reader(bytes).pool()
}

/// Packs an attachment. The bytes of one attachment are never a prefix of another one's.
/// Attachments of the same node, or of the same container interface, share a prefix; see
/// [`Fields`].
pub(crate) fn key(attachment: &AttachmentKey) -> Vec<u8> {
    let AttachmentKey { node, container_id, ifname, network } = attachment;
    let mut out = Vec::with_capacity(96);
    plain(&mut out, &node.cluster);
    plain(&mut out, &node.name);
    if is_id(container_id) {
        out.push(DIGITS);
        out.extend(half(container_id.as_bytes()));
    } else {
        plain(&mut out, container_id);
    }
    plain(&mut out, ifname);
    plain(&mut out, network);
    out
}

fn plain(out: &mut Vec<u8>, text: &str) {
    out.push(PLAIN);
    for part in text.split_inclusive('\0').map(str::as_bytes) {
        out.extend_from_slice(part);
        if part.ends_with(&[0]) {
            out.push(ESCAPED);
        }
    }
    out.extend(END);
}

/// The parts of a packed attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fields<'a> {
    pub(crate) node: &'a [u8],
    pub(crate) container: &'a [u8],
    pub(crate) ifname: &'a [u8],
    pub(crate) network: &'a [u8],
}

impl<'a> Fields<'a> {
    pub(crate) fn of(key: &'a [u8]) -> Fields<'a> {
        let mut at = 0;
        let mut ends = [0; 5];
        for end in &mut ends {
            at += field_length(&key[at..]);
            *end = at;
        }
        let [_, node, container, ifname, network] = ends;
        Fields {
            node: &key[..node],
            container: &key[node..container],
            ifname: &key[container..ifname],
            network: &key[ifname..network],
        }
    }
}

fn field_length(bytes: &[u8]) -> usize {
    if bytes.first() == Some(&DIGITS) {
        return bytes.len().min(1 + ID_DIGITS / 2);
    }
    let mut at = 0;
    while let Some(zero) = bytes.get(at..).and_then(|rest| rest.iter().position(|b| *b == 0)) {
        at += zero + END.len();
        if bytes.get(at - 1) == Some(&END[1]) {
            return at;
        }
    }
    bytes.len()
}

fn attachment(mut key: &[u8]) -> Option<AttachmentKey> {
    let mut field = || {
        let (field, rest) = key.split_at(field_length(key));
        key = rest;
        match field {
            [PLAIN, text @ .., 0, 1] if !text.contains(&0) => String::from_utf8(text.to_vec()).ok(),
            [PLAIN, text @ .., 0, 1] => {
                let mut bytes = Vec::with_capacity(text.len());
                let mut text = text.iter();
                while let Some(byte) = text.next() {
                    bytes.push(*byte);
                    if *byte == 0 {
                        text.next();
                    }
                }
                String::from_utf8(bytes).ok()
            }
            [DIGITS, id @ ..] => {
                let mut text = Vec::with_capacity(ID_DIGITS);
                write_hex(&mut text, id);
                String::from_utf8(text).ok()
            }
            _ => None,
        }
    };
    let node = NodeKey { cluster: field()?, name: field()? };
    Some(AttachmentKey { node, container_id: field()?, ifname: field()?, network: field()? })
}
