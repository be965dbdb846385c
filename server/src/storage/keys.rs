//! The encoding of all keys in both databases.
//!
//! Encoded keys sort like the values that they stand for. A string ends with `00 01`, and a zero byte in it becomes `00 FF`,
//! so that `a` sorts before `a\0` and before `ab`. Integers are big-endian. An address is a byte 4 or 6, followed by its
//! bytes. The first byte of a key says which part of the database it belongs to. A change of existing keys is a new disk
//! format and needs a new [`FORMAT`].
//!
//! | log | |
//! | --- | --- |
//! | `00 'f'` | format |
//! | `00 'o'` | id of the replica that owns the log |
//! | `00 'v'`, `00 'c'`, `00 'p'` | vote, committed, purged |
//! | `01 index` | an entry |
//!
//! | state | |
//! | --- | --- |
//! | `00 'f'` | format |
//! | `00 'c'` | last applied log id, membership and digest |
//! | `01 kind …` | a record |
//! | `02 space address !revision !ordinal` | a line of history; the newest of an address comes first |
//! | `03 revision ordinal` | space and address of that line; the oldest of all comes first |
//! | `00 'e'`, `00 't'` | start of the log of changes; the hour that is being counted |
//! | `04 revision ordinal` | summary of the chunk of events that begins there |
//! | `05 revision ordinal` | its events |
//! | `06 space pool slot` | counts of one hour |
//! | `00 'g'` | the times whose events were lost, beside lines |
//! | `00 'a'`, `07 revision ordinal`, `08 revision ordinal` | start, summaries and events of the log of calls |
//!
//! Only old data has lines of history. They are converted when it is opened, and the keys `00 'g'` and `00 'h'` are left unused.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use quorate_state::Key;
use quorate_state::types::{AddressKey, AttachmentKey, NodeKey, PoolKey, Revision};

/// Format version of keys and values in both databases.
pub(super) const FORMAT: u32 = 2;

/// Key of the format version, in both databases.
pub(super) const META_FORMAT: &[u8] = b"\x00f";

pub(super) const LOG_OWNER: &[u8] = b"\x00o";
pub(super) const LOG_VOTE: &[u8] = b"\x00v";
pub(super) const LOG_COMMITTED: &[u8] = b"\x00c";
pub(super) const LOG_PURGED: &[u8] = b"\x00p";

pub(super) const STATE_CHECKPOINT: &[u8] = b"\x00c";
pub(super) const STATE_GAPS: &[u8] = b"\x00g";
pub(super) const STATE_HOUR: &[u8] = b"\x00t";

const ENTRY: u8 = 1;
const RECORD: u8 = 1;
const ALLOCATION: u8 = 3;
const HISTORY: u8 = 2;
const AGE: u8 = 3;
const HOUR: u8 = 6;

/// Bytes that are not a valid key, because the disk is damaged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:02x?} is not a valid key")]
pub struct BadKey(pub Vec<u8>);

/// Key of a log entry.
pub(super) fn entry(index: u64) -> [u8; 9] {
    let mut key = [ENTRY; 9];
    key[1..].copy_from_slice(&index.to_be_bytes());
    key
}

/// Sorts after the last possible entry.
pub(super) const ENTRIES_END: &[u8] = &[ENTRY + 1];

/// Log index in the key of an entry; `None` for other keys.
pub(super) fn entry_index(key: &[u8]) -> Option<u64> {
    let (&first, index) = key.split_first()?;
    let index = <[u8; 8]>::try_from(index).ok()?;
    (first == ENTRY).then(|| u64::from_be_bytes(index))
}

/// Sorts before the first record.
pub(super) const RECORDS: &[u8] = &[RECORD];
/// Sorts after the last possible record.
pub(super) const RECORDS_END: &[u8] = &[RECORD + 1];

/// Key of a record.
pub(super) fn record(key: &Key) -> Vec<u8> {
    let mut out = Out(Vec::with_capacity(if matches!(key, Key::Allocation(_) | Key::Fence(_)) {
        128
    } else {
        32
    }));
    out.byte(RECORD);
    match key {
        Key::Cluster => out.byte(0),
        Key::Pool(pool) => out.byte(1).pool(pool),
        Key::Cursor(pool) => out.byte(2).pool(pool),
        Key::Allocation(attachment) => out.byte(ALLOCATION).attachment(attachment),
        Key::Fence(attachment) => out.byte(4).attachment(attachment),
        Key::Node(node) => out.byte(5).node(node),
        Key::Cooling(address) => out.byte(6).address(&address.space, address.address),
        Key::Reservation(address) => out.byte(7).address(&address.space, address.address),
        Key::Handover(address) => out.byte(8).address(&address.space, address.address),
        Key::Enrolment(node) => out.byte(9).node(node),
        Key::Revocation(subject) => out.byte(10).text(subject),
        Key::Registration(name) => out.byte(11).text(name),
        Key::Labels(node) => out.byte(12).node(node),
        Key::Vacated(first) => out.byte(13).address(&first.space, first.address),
        Key::FormerPool(pool) => out.byte(14).pool(pool),
        Key::CopiedLabels(node) => out.byte(15).node(node),
        Key::Workload(name) => out.byte(16).text(name),
        Key::Namespace(name) => out.byte(17).text(name),
    };
    out.0
}

/// The encoded attachment in the key of an allocation; `None` for other keys.
pub(super) fn of_allocation(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(&[RECORD, ALLOCATION])
}

/// Decodes the key of a record.
pub fn parse_record(bytes: &[u8]) -> Result<Key, BadKey> {
    let read = |input: &mut In<'_>| {
        if input.byte()? != RECORD {
            return None;
        }
        Some(match input.byte()? {
            0 => Key::Cluster,
            1 => Key::Pool(input.pool()?),
            2 => Key::Cursor(input.pool()?),
            ALLOCATION => Key::Allocation(input.attachment()?),
            4 => Key::Fence(input.attachment()?),
            5 => Key::Node(input.node()?),
            6 => Key::Cooling(input.address()?),
            7 => Key::Reservation(input.address()?),
            8 => Key::Handover(input.address()?),
            9 => Key::Enrolment(input.node()?),
            10 => Key::Revocation(input.text()?),
            11 => Key::Registration(input.text()?),
            12 => Key::Labels(input.node()?),
            13 => Key::Vacated(input.address()?),
            14 => Key::FormerPool(input.pool()?),
            15 => Key::CopiedLabels(input.node()?),
            16 => Key::Workload(input.text()?),
            17 => Key::Namespace(input.text()?),
            _ => return None,
        })
    };
    whole(bytes, read)
}

/// The position of an event in the log of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Line {
    /// Revision of its command.
    pub revision: Revision,
    /// Position among the events of that revision.
    pub ordinal: u32,
}

/// Common prefix of the keys of [`history`].
pub(super) const HISTORIES: &[u8] = &[HISTORY];

/// Key of a line of history.
pub(super) fn history(space: &str, address: IpAddr, line: Line) -> Vec<u8> {
    let mut out = Out(history_of(space, address));
    out.0.extend_from_slice(&(!line.revision.index).to_be_bytes());
    out.0.extend_from_slice(&(!line.revision.position).to_be_bytes());
    out.0.extend_from_slice(&(!line.ordinal).to_be_bytes());
    out.0
}

/// Common prefix of the history keys of an address.
pub(super) fn history_of(space: &str, address: IpAddr) -> Vec<u8> {
    let mut out = Out(vec![HISTORY]);
    out.address(space, address);
    out.0
}

/// Decodes a key of [`history`].
pub(super) fn parse_history(bytes: &[u8]) -> Result<Line, BadKey> {
    let read = |input: &mut In<'_>| {
        if input.byte()? != HISTORY {
            return None;
        }
        input.address()?;
        let line = input.line()?;
        let Revision { index, position } = line.revision;
        let revision = Revision { index: !index, position: !position };
        Some(Line { revision, ordinal: !line.ordinal })
    };
    whole(bytes, read)
}

/// Sorts before the first key of [`age`].
pub(super) const AGES: &[u8] = &[AGE];

/// Key that finds a line of history by its age.
pub(super) fn age(line: Line) -> Vec<u8> {
    of_line(AGE, line)
}

fn of_line(part: u8, line: Line) -> Vec<u8> {
    let mut out = Out(vec![part]);
    out.0.extend_from_slice(&line.revision.index.to_be_bytes());
    out.0.extend_from_slice(&line.revision.position.to_be_bytes());
    out.0.extend_from_slice(&line.ordinal.to_be_bytes());
    out.0
}

/// Decodes a key of [`age`].
pub(super) fn parse_age(bytes: &[u8]) -> Result<Line, BadKey> {
    whole(bytes, |input| if input.byte()? == AGE { input.line() } else { None })
}

/// The value of a key of [`age`]: the address that the line belongs to.
#[cfg(test)]
pub(super) fn age_value(space: &str, address: IpAddr) -> Vec<u8> {
    let mut out = Out(Vec::new());
    out.address(space, address);
    out.0
}

/// Decodes the value under a key of [`age`].
pub(super) fn parse_age_value(bytes: &[u8]) -> Result<AddressKey, BadKey> {
    whole(bytes, |input| input.address())
}

/// One of the two logs of events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum EventLog {
    /// The log of changes.
    #[default]
    Changes,
    /// A copy of the operators' calls in it.
    Calls,
}

impl EventLog {
    /// Key of its start.
    pub(super) fn head(self) -> &'static [u8] {
        if self == EventLog::Changes { b"\x00e" } else { b"\x00a" }
    }

    /// Common prefix of the keys of [`EventLog::summary`].
    pub(super) fn summaries(self) -> [u8; 1] {
        if self == EventLog::Changes { [4] } else { [7] }
    }

    /// Key of the summary of a chunk.
    pub(super) fn summary(self, first: Line) -> Vec<u8> {
        of_line(self.summaries()[0], first)
    }

    /// Decodes a key of [`EventLog::summary`].
    pub(super) fn parse_summary(self, bytes: &[u8]) -> Result<Line, BadKey> {
        whole(bytes, |input| if [input.byte()?] == self.summaries() { input.line() } else { None })
    }

    /// Key of the events of a chunk.
    pub(super) fn chunk(self, first: Line) -> Vec<u8> {
        of_line(if self == EventLog::Changes { 5 } else { 8 }, first)
    }
}

/// Common prefix of the keys of a pool's hours.
pub(super) fn hours_of(pool: &PoolKey) -> Vec<u8> {
    let mut out = Out(vec![HOUR]);
    out.pool(pool);
    out.0
}

/// Key of the counts of a pool in one hour.
pub(super) fn hour(pool: &PoolKey, slot: u64) -> Vec<u8> {
    [&hours_of(pool)[..], &slot.to_be_bytes()].concat()
}

struct Out(Vec<u8>);

impl Out {
    fn byte(&mut self, byte: u8) -> &mut Out {
        self.0.push(byte);
        self
    }

    fn text(&mut self, text: &str) -> &mut Out {
        for part in text.as_bytes().split_inclusive(|byte| *byte == 0) {
            self.0.extend_from_slice(part);
            if part.ends_with(&[0]) {
                self.0.push(0xff);
            }
        }
        self.0.extend_from_slice(&[0, 1]);
        self
    }

    fn pool(&mut self, pool: &PoolKey) -> &mut Out {
        self.text(&pool.space).text(&pool.name)
    }

    fn node(&mut self, node: &NodeKey) -> &mut Out {
        self.text(&node.cluster).text(&node.name)
    }

    fn attachment(&mut self, key: &AttachmentKey) -> &mut Out {
        self.node(&key.node).text(&key.container_id).text(&key.ifname).text(&key.network)
    }

    fn address(&mut self, space: &str, address: IpAddr) -> &mut Out {
        self.text(space);
        match address {
            IpAddr::V4(v4) => {
                self.0.push(4);
                self.0.extend_from_slice(&v4.octets());
            }
            IpAddr::V6(v6) => {
                self.0.push(6);
                self.0.extend_from_slice(&v6.octets());
            }
        }
        self
    }
}

/// Reads a key from the front. `None` means that it is not valid.
struct In<'a>(&'a [u8]);

impl In<'_> {
    fn byte(&mut self) -> Option<u8> {
        let (&first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(first)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*array)
    }

    fn text(&mut self) -> Option<String> {
        let mut text = Vec::new();
        loop {
            let (part, rest) = self.0.split_at(self.0.iter().position(|byte| *byte == 0)?);
            text.extend_from_slice(part);
            self.0 = rest;
            match self.array()? {
                [_, 0xff] => text.push(0),
                [_, 1] => return String::from_utf8(text).ok(),
                _ => return None,
            }
        }
    }

    fn pool(&mut self) -> Option<PoolKey> {
        Some(PoolKey { space: self.text()?, name: self.text()? })
    }

    fn node(&mut self) -> Option<NodeKey> {
        Some(NodeKey { cluster: self.text()?, name: self.text()? })
    }

    fn attachment(&mut self) -> Option<AttachmentKey> {
        Some(AttachmentKey {
            node: self.node()?,
            container_id: self.text()?,
            ifname: self.text()?,
            network: self.text()?,
        })
    }

    fn address(&mut self) -> Option<AddressKey> {
        let space = self.text()?;
        let address = match self.byte()? {
            4 => IpAddr::V4(Ipv4Addr::from(self.array::<4>()?)),
            6 => IpAddr::V6(Ipv6Addr::from(self.array::<16>()?)),
            _ => return None,
        };
        Some(AddressKey { space, address })
    }

    fn line(&mut self) -> Option<Line> {
        let index = u64::from_be_bytes(self.array()?);
        let position = u32::from_be_bytes(self.array()?);
        let ordinal = u32::from_be_bytes(self.array()?);
        Some(Line { revision: Revision { index, position }, ordinal })
    }
}

/// Decodes a key. Fails if `read` leaves some of its bytes.
fn whole<T>(bytes: &[u8], read: impl FnOnce(&mut In<'_>) -> Option<T>) -> Result<T, BadKey> {
    let mut input = In(bytes);
    match read(&mut input) {
        Some(value) if input.0.is_empty() => Ok(value),
        _ => Err(BadKey(bytes.to_vec())),
    }
}

#[cfg(test)]
#[path = "keys_tests.rs"]
mod tests;
