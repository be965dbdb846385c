//! Delays packets, and counts how their order changes.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use nfq::{Message, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The most packets that are delayed at a time. Further ones pass at once.
const MOST: usize = 8_192;

/// How packets are delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// All packets, for a random time in this range. Their order stays the same.
    All(Duration, Duration),
    /// So many of a thousand, for a random time in this range. The others overtake them.
    Some(u32, Duration, Duration),
}

/// What happened to packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Packets that arrived.
    pub seen: u64,
    /// Packets that were delayed.
    pub held: u64,
    /// Packets that were overtaken by a later one of the same link.
    pub overtaken: u64,
    /// Packets that were not delayed, because there were too many.
    pub hurried: u64,
}

/// The packets that one fault delays.
pub(super) struct Held {
    manner: Manner,
    rng: StdRng,
    mark: u32,
    /// By the time at which they are due, and then by the order in which they arrived.
    packets: BTreeMap<(Instant, u64), Message>,
    links: BTreeMap<Interfaces, Last>,
    counts: Counts,
}

/// The numbers of the bridge's interfaces through which a packet comes in and goes out.
type Interfaces = (u32, u32);

/// The state of a link.
struct Last {
    /// When the last delayed packet is due.
    due: Instant,
    /// The latest packet, by arrival, that was released.
    newest: u64,
}

impl Held {
    /// Starts without packets. Released packets get `mark`, so that the rule of this queue ignores them.
    pub(super) fn new(manner: Manner, seed: u64, mark: u32) -> Held {
        Held {
            manner,
            rng: StdRng::seed_from_u64(seed),
            mark,
            packets: BTreeMap::new(),
            links: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// Accepts a packet, and determines when it is due.
    pub(super) fn add(&mut self, packet: Message) {
        let now = Instant::now();
        self.counts.seen += 1;
        let link = self.links.entry(interfaces(&packet)).or_insert(Last { due: now, newest: 0 });
        let mut due = match self.manner {
            Manner::All(least, most) => link.due.max(now + self.rng.random_range(least..=most)),
            Manner::Some(share, least, most) => {
                let time = self.rng.random_range(least..=most);
                if self.rng.random_ratio(share, 1_000) { now + time } else { now }
            }
        };
        if due > now && self.packets.len() >= MOST {
            self.counts.hurried += 1;
            due = now;
        }
        if due > now {
            self.counts.held += 1;
            link.due = due;
        }
        self.packets.insert((due, self.counts.seen), packet);
    }

    /// Releases the packets that are due, or all.
    ///
    /// # Errors
    /// `pass` failed.
    pub(super) fn release(
        &mut self,
        all: bool,
        mut pass: impl FnMut(Message) -> io::Result<()>,
    ) -> io::Result<()> {
        let now = Instant::now();
        while let Some(first) = self.packets.first_entry() {
            if !all && first.key().0 > now {
                break;
            }
            let ((_, came), mut packet) = first.remove_entry();
            if let Some(link) = self.links.get_mut(&interfaces(&packet)) {
                self.counts.overtaken += u64::from(came < link.newest);
                link.newest = link.newest.max(came);
            }
            packet.set_nfmark(packet.get_nfmark() | self.mark);
            // It passes the rules again, since another fault may delay it too.
            packet.set_verdict(Verdict::Repeat);
            pass(packet)?;
        }
        Ok(())
    }

    /// The time until the next packet is due.
    pub(super) fn next_in(&self) -> Option<Duration> {
        let ((due, _), _) = self.packets.first_key_value()?;
        Some(due.saturating_duration_since(Instant::now()))
    }

    /// The counts so far.
    pub(super) fn counts(&self) -> Counts {
        self.counts
    }
}

fn interfaces(packet: &Message) -> Interfaces {
    (packet.get_physindev(), packet.get_physoutdev())
}
