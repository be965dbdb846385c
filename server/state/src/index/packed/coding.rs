//! Encodes numbers, texts and addresses of a packed allocation. Hexadecimal digits take half a byte
//! each.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::record::{Assigned, Origin};
use crate::model::types::{Dns, Kept, PoolKey, Route, Stamp};

/// Length of a container id that is packed as hexadecimal digits.
pub(super) const ID_DIGITS: usize = 64;

/// Shortest run of hexadecimal digits inside another text that is packed.
const RUN_DIGITS: usize = 12;

/// Length of a UUID with its dashes.
const UUID_LENGTH: usize = 36;

/// Common beginnings of texts. Their positions in this list are stored, so it must never change.
const KNOWN: [&str; 2] = ["default", "/var/run/netns/cni-"];

// A text is stored in parts. Each part begins with a number: the kind of the part in the lowest two
// bits, then `LAST`, then a value that depends on the kind. An empty text is a single zero.
/// One of `KNOWN`. The value is its position, from 1.
const BEGINNING: usize = 0;

/// Plain bytes. The value is their number.
const RAW: usize = 1;

/// Hexadecimal digits. The value is the number of bytes above that of the shortest run.
const RUN: usize = 2;

/// A UUID. The value is 0.
const UUID: usize = 3;

const LAST: u8 = 4;

// No text begins with one of these bytes: they would be heads of a UUID with a value.
const IMPORTED: u8 = 0x0b;

const CONFIRMED: u8 = 0x13;

const RETURNED: u8 = 0x1b;

/// One byte for each address follows.
const KEEPS: u8 = 0x23;

const ONLY_IN_LEDGER: u8 = 0x2b;

const IN_DOUBT: u8 = 0x33;

/// The fields of an allocation that take a byte only if they are set.
#[derive(Clone, Copy)]
pub(super) struct Marks {
    pub(super) has_returned: bool,
    pub(super) is_only_in_ledger: bool,
    pub(super) is_in_doubt: bool,
}

// These functions avoid branches on digits, which are random.

fn is_digit(byte: u8) -> bool {
    (byte.wrapping_sub(b'0') < 10) | (byte.wrapping_sub(b'a') < 6)
}

/// Number of lower-case hexadecimal digits at the beginning of a text.
fn run(text: &[u8]) -> usize {
    text.iter().take_while(|byte| is_digit(**byte)).count()
}

pub(super) fn is_id(container: &str) -> bool {
    container.len() == ID_DIGITS && container.bytes().fold(true, |all, byte| all & is_digit(byte))
}

/// Packs two hexadecimal digits into each byte.
pub(super) fn half(digits: &[u8]) -> impl Iterator<Item = u8> {
    let value = |digit: u8| (digit & 15) + 9 * (digit >> 6);
    digits.as_chunks().0.iter().map(move |&[high, low]| value(high) << 4 | value(low))
}

/// Unpacks the digits that [`half`] has packed.
pub(super) fn write_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let digit = |value: u8| b"0123456789abcdef"[usize::from(value)];
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    for (pair, byte) in out[start..].as_chunks_mut().0.iter_mut().zip(bytes) {
        *pair = [digit(byte >> 4), digit(byte & 15)];
    }
}

/// The digits of the UUID at the beginning of a text, if there is one.
fn uuid(text: &[u8]) -> Option<[u8; 32]> {
    let text = text.get(..UUID_LENGTH)?;
    let groups = [&text[..8], &text[9..13], &text[14..18], &text[19..23], &text[24..]];
    let dashed = [8, 13, 18, 23].iter().all(|at| text[*at] == b'-');
    let right = dashed && groups.iter().all(|group| run(group) == group.len());
    right.then(|| groups.concat().try_into().ok()).flatten()
}

pub(super) struct Writer(pub(super) Vec<u8>);

fn low_bits(number: u64) -> u8 {
    number.to_le_bytes()[0] & 0x7f
}

impl Writer {
    pub(super) fn byte(&mut self, byte: u8) -> &mut Writer {
        self.0.push(byte);
        self
    }

    /// A number with seven bits in each byte, the lowest first.
    pub(super) fn number(&mut self, mut number: u64) -> &mut Writer {
        while number >= 0x80 {
            self.0.push(low_bits(number) | 0x80);
            number >>= 7;
        }
        self.byte(low_bits(number))
    }

    pub(super) fn count(&mut self, count: usize) -> &mut Writer {
        // A length never exceeds 64 bits on the supported machines.
        self.number(u64::try_from(count).unwrap_or(u64::MAX))
    }

    /// Writes the head of a part. Returns its position.
    fn head(&mut self, kind: usize, number: usize) -> Option<usize> {
        let at = self.0.len();
        self.count(number << 3 | kind);
        Some(at)
    }

    fn raw(&mut self, bytes: &[u8]) -> Option<usize> {
        if bytes.is_empty() {
            return None;
        }
        let head = self.head(RAW, bytes.len());
        self.0.extend_from_slice(bytes);
        head
    }

    pub(super) fn text(&mut self, text: &str) -> &mut Writer {
        let known = (1..).zip(KNOWN).find(|(_, known)| text.starts_with(known));
        let (mut raw, mut at, mut last) = (0, 0, None);
        if let Some((number, known)) = known {
            last = self.head(BEGINNING, number);
            (raw, at) = (known.len(), known.len());
        }
        let text = text.as_bytes();
        while at < text.len() {
            let run = run(&text[at..]);
            let even = run & !1;
            // A UUID begins with eight digits and a dash.
            let uuid = if run == 8 { uuid(&text[at..]) } else { None };
            let (kind, number, digits, length) = match &uuid {
                Some(uuid) => (UUID, 0, &uuid[..], UUID_LENGTH),
                None if even >= RUN_DIGITS => {
                    (RUN, (even - RUN_DIGITS) / 2, &text[at..at + even], even)
                }
                None => {
                    at += run.max(1);
                    continue;
                }
            };
            self.raw(&text[raw..at]);
            last = self.head(kind, number);
            self.0.extend(half(digits));
            at += length;
            raw = at;
        }
        match self.raw(&text[raw..]).or(last) {
            Some(head) => self.0[head] |= LAST,
            None => self.0.push(0),
        }
        self
    }

    /// Only marks and a text may follow, since the usual origin takes no byte.
    pub(super) fn origin(&mut self, origin: Origin) -> &mut Writer {
        match origin {
            Origin::Given => self,
            Origin::Imported => self.byte(IMPORTED),
            Origin::Confirmed => self.byte(CONFIRMED),
        }
    }

    /// Most allocations have no marks.
    pub(super) fn marks(&mut self, marks: Marks, addresses: &[Assigned]) -> &mut Writer {
        if marks.has_returned {
            self.byte(RETURNED);
        }
        if marks.is_only_in_ledger {
            self.byte(ONLY_IN_LEDGER);
        }
        if marks.is_in_doubt {
            self.byte(IN_DOUBT);
        }
        if addresses.iter().any(|held| held.kept.is_some()) {
            self.byte(KEEPS).0.extend(addresses.iter().map(|held| match held.kept {
                None => 0,
                Some(Kept::Guest) => 1,
                Some(Kept::Spare) => 2,
            }));
        }
        self
    }

    pub(super) fn stamp(&mut self, stamp: Stamp) -> &mut Writer {
        self.number(stamp.epoch).number(stamp.boot_ns)
    }

    pub(super) fn address(&mut self, address: IpAddr) -> &mut Writer {
        match address {
            IpAddr::V4(v4) => self.byte(4).0.extend_from_slice(&v4.octets()),
            IpAddr::V6(v6) => self.byte(6).0.extend_from_slice(&v6.octets()),
        }
        self
    }

    pub(super) fn option<T>(
        &mut self,
        value: Option<T>,
        some: impl FnOnce(&mut Writer, T),
    ) -> &mut Writer {
        self.byte(u8::from(value.is_some()));
        if let Some(value) = value {
            some(self, value);
        }
        self
    }

    pub(super) fn list<T>(
        &mut self,
        list: &[T],
        mut each: impl FnMut(&mut Writer, &T),
    ) -> &mut Writer {
        self.count(list.len());
        for item in list {
            each(self, item);
        }
        self
    }

    fn texts(&mut self, texts: &[String]) -> &mut Writer {
        self.list(texts, |out, text| {
            out.text(text);
        })
    }

    /// The format has one list for both. A router comes last, as a route without a destination.
    pub(super) fn routes_and_routers(
        &mut self,
        routes: &[Route],
        routers: &[IpAddr],
    ) -> &mut Writer {
        self.count(routes.len() + routers.len());
        routes.iter().for_each(|route| self.route(route));
        for router in routers {
            self.route(&Route { gw: router.to_string(), ..Route::default() });
        }
        self
    }

    fn route(&mut self, route: &Route) {
        let Route { dst, gw, mtu, advmss, priority, table, scope } = route;
        self.text(dst).text(gw);
        for small in [mtu, advmss, priority, table, scope] {
            self.option(*small, |out, small| {
                out.number(u64::from(small));
            });
        }
    }

    pub(super) fn dns(&mut self, dns: &Dns) -> &mut Writer {
        self.option(Some(dns).filter(|dns| **dns != Dns::default()), |out, dns| {
            let Dns { nameservers, domain, search, options } = dns;
            out.texts(nameservers).text(domain).texts(search).texts(options);
        })
    }
}

pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        self.take(1).map(|byte| byte[0])
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        self.byte().map(|flag| flag != 0)
    }

    pub(super) fn number(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte & 0x80 == 0 {
                return Some(number);
            }
            shift += 7;
        }
    }

    pub(super) fn count(&mut self) -> Option<usize> {
        usize::try_from(self.number()?).ok()
    }

    /// The kind and bytes of the next part of a text, and whether it is the last one.
    fn part(&mut self) -> Option<(usize, &'a [u8], bool)> {
        let head = self.count()?;
        let (kind, number, last) = (head & 3, head >> 3, head & usize::from(LAST) != 0);
        Some(match kind {
            BEGINNING if head == 0 => (RAW, &[], true),
            BEGINNING => (RAW, KNOWN.get(number.checked_sub(1)?)?.as_bytes(), last),
            RAW => (kind, self.take(number)?, last),
            RUN => (kind, self.take(number.checked_add(RUN_DIGITS / 2)?)?, last),
            _ => (kind, self.take(16)?, last),
        })
    }

    pub(super) fn text(&mut self) -> Option<String> {
        let mut text = Vec::new();
        loop {
            let (kind, bytes, last) = self.part()?;
            match kind {
                RAW => text.extend_from_slice(bytes),
                RUN => write_hex(&mut text, bytes),
                _ => {
                    text.reserve(UUID_LENGTH);
                    for group in [0..4, 4..6, 6..8, 8..10, 10..16] {
                        text.extend((group.start > 0).then_some(b'-'));
                        write_hex(&mut text, bytes.get(group)?);
                    }
                }
            }
            if last {
                return String::from_utf8(text).ok();
            }
        }
    }

    /// Skips a text. Returns whether it is empty.
    pub(super) fn skip_text(&mut self) -> Option<bool> {
        let mut empty = true;
        loop {
            let (_, bytes, last) = self.part()?;
            empty &= bytes.is_empty();
            if last {
                return Some(empty);
            }
        }
    }

    pub(super) fn origin(&mut self) -> Origin {
        let (origin, rest) = match self.0 {
            [IMPORTED, rest @ ..] => (Origin::Imported, rest),
            [CONFIRMED, rest @ ..] => (Origin::Confirmed, rest),
            all => (Origin::Given, all),
        };
        self.0 = rest;
        origin
    }

    /// Marks the addresses that are kept, and returns the other marks.
    pub(super) fn marks(&mut self, addresses: &mut [Assigned]) -> Option<Marks> {
        let has_returned = self.skip(RETURNED);
        let is_only_in_ledger = self.skip(ONLY_IN_LEDGER);
        let is_in_doubt = self.skip(IN_DOUBT);
        if self.skip(KEEPS) {
            for held in addresses {
                held.kept =
                    *[None, Some(Kept::Guest), Some(Kept::Spare)].get(usize::from(self.byte()?))?;
            }
        }
        Some(Marks { has_returned, is_only_in_ledger, is_in_doubt })
    }

    /// Skips the next byte if it is this one.
    fn skip(&mut self, byte: u8) -> bool {
        self.0.strip_prefix(&[byte]).map(|rest| self.0 = rest).is_some()
    }

    pub(super) fn stamp(&mut self) -> Option<Stamp> {
        Some(Stamp { epoch: self.number()?, boot_ns: self.number()? })
    }

    pub(super) fn address(&mut self) -> Option<IpAddr> {
        if self.byte()? == 4 {
            <[u8; 4]>::try_from(self.take(4)?).ok().map(IpAddr::from)
        } else {
            <[u8; 16]>::try_from(self.take(16)?).ok().map(IpAddr::from)
        }
    }

    /// An address with its prefix length, and its gateway.
    pub(super) fn network(&mut self) -> Option<(IpNet, Option<IpAddr>)> {
        let address = self.address()?;
        let address = IpNet::new(address, self.byte()?).ok()?;
        Some((address, if self.flag()? { Some(self.address()?) } else { None }))
    }

    pub(super) fn pool(&mut self) -> Option<PoolKey> {
        Some(PoolKey { space: self.text()?, name: self.text()? })
    }

    pub(super) fn addresses(&mut self) -> Option<Vec<Assigned>> {
        self.list(|bytes| {
            let (address, gateway) = bytes.network()?;
            let pool = bytes.pool()?;
            let (routes, routers) = bytes.routes_and_routers()?;
            let dns = bytes.dns()?;
            Some(Assigned { address, gateway, pool, routes, routers, dns, kept: None })
        })
    }

    pub(super) fn list<T>(
        &mut self,
        mut each: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<Vec<T>> {
        (0..self.count()?).map(|_| each(self)).collect()
    }

    fn texts(&mut self) -> Option<Vec<String>> {
        self.list(Reader::text)
    }

    pub(super) fn routes_and_routers(&mut self) -> Option<(Vec<Route>, Vec<IpAddr>)> {
        let mut routes = self.routes()?;
        let routers = routes.extract_if(.., |route| route.dst.is_empty());
        let routers = routers.map(|route| route.gw.parse().ok()).collect::<Option<_>>()?;
        Some((routes, routers))
    }

    fn routes(&mut self) -> Option<Vec<Route>> {
        self.list(|bytes| {
            let (dst, gw) = (bytes.text()?, bytes.text()?);
            let mut small = || -> Option<Option<u32>> {
                if bytes.flag()? {
                    u32::try_from(bytes.number()?).ok().map(Some)
                } else {
                    Some(None)
                }
            };
            Some(Route {
                dst,
                gw,
                mtu: small()?,
                advmss: small()?,
                priority: small()?,
                table: small()?,
                scope: small()?,
            })
        })
    }

    pub(super) fn dns(&mut self) -> Option<Dns> {
        if !self.flag()? {
            return Some(Dns::default());
        }
        Some(Dns {
            nameservers: self.texts()?,
            domain: self.text()?,
            search: self.texts()?,
            options: self.texts()?,
        })
    }
}
