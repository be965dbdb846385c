//! Links that delay, lose, duplicate or reorder packets, each direction separately.
//!
//! - `extent`: which links a fault affects.

use std::time::Duration;

use anyhow::{Context, Result};
use rand::RngExt;
use rand::rngs::StdRng;

use self::extent::Extent;
use super::fault::{Evidence, Fault, Kind};
use super::network::{Hosts, counted, described, links};
use crate::lab::held::{Counts, Manner};
use crate::lab::link::Link;
use crate::lab::queue::Delay;
use crate::lab::rules::{Act, Rules};
use crate::lab::world::World;

mod extent;

/// So long that TCP notices.
const LASTS_MS: (u64, u64) = (4_000, 10_000);

/// The delay of packets on a slow link, and the most that is added at random, in milliseconds. Together they reach from
/// about a heartbeat to more than an election timeout.
const DELAY_MS: std::ops::RangeInclusive<u64> = 10..=150;
const JITTER_MS: std::ops::RangeInclusive<u64> = 1..=100;

/// How many of a thousand packets are lost. That is enough for every fault to lose some, and TCP still works.
const LOST: std::ops::RangeInclusive<u32> = 100..=300;

/// How many of a thousand packets are duplicated.
const REPEATED: std::ops::RangeInclusive<u32> = 100..=500;

/// How many of a thousand packets are delayed so that others overtake them, and for how long, in milliseconds. Even if
/// there are only heartbeats, some packets are overtaken.
const REORDERED: std::ops::RangeInclusive<u32> = 100..=500;
const HELD_MS: (u64, u64) = (5, 120);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    vec![
        kind("link-slow", "Some links delay packets by 10 to 250 milliseconds.", || {
            Box::new(LinkFault::new(Effect::Slow))
        }),
        kind("link-lossy", "Some links lose packets.", || Box::new(LinkFault::new(Effect::Lossy))),
        kind("link-duplicating", "Some links duplicate packets.", || {
            Box::new(LinkFault::new(Effect::Duplicating))
        }),
        kind("link-reordering", "Some links reorder packets.", || {
            Box::new(LinkFault::new(Effect::Reordering))
        }),
    ]
}

fn kind(name: &'static str, about: &'static str, new: fn() -> Box<dyn Fault>) -> Kind {
    Kind { name, groups: &["link"], about, lasts_ms: LASTS_MS, new }
}

/// What a fault does to packets.
#[derive(Clone, Copy, Debug)]
enum Effect {
    Slow,
    Lossy,
    Duplicating,
    Reordering,
}

/// A fault of links.
struct LinkFault {
    effect: Effect,
    means: Option<Means>,
}

/// How a fault is implemented.
enum Means {
    Rules(Rules),
    Delay(Delay),
}

impl LinkFault {
    fn new(effect: Effect) -> LinkFault {
        LinkFault { effect, means: None }
    }
}

impl Effect {
    async fn begin(self, links: Vec<Link>, rng: &mut StdRng) -> Result<Means> {
        let ms = Duration::from_millis;
        Ok(match self {
            Effect::Slow => {
                let least = rng.random_range(DELAY_MS);
                let most = least + rng.random_range(JITTER_MS);
                let manner = Manner::All(ms(least), ms(most));
                Means::Delay(Delay::begin(&links, manner, rng.random()).await?)
            }
            Effect::Reordering => {
                let (least, most) = HELD_MS;
                let manner = Manner::Some(rng.random_range(REORDERED), ms(least), ms(most));
                Means::Delay(Delay::begin(&links, manner, rng.random()).await?)
            }
            Effect::Lossy => {
                let act = Act::DropSome(rng.random_range(LOST));
                Means::Rules(Rules::begin(links, act).await?)
            }
            Effect::Duplicating => {
                let act = Act::Copy(rng.random_range(REPEATED));
                Means::Rules(Rules::begin(links, act).await?)
            }
        })
    }

    fn verb(self) -> &'static str {
        match self {
            Effect::Slow => "delayed",
            Effect::Lossy => "lost",
            Effect::Duplicating => "duplicated",
            Effect::Reordering => "overtaken",
        }
    }

    /// The evidence of a delay.
    fn evidence(self, counts: Counts) -> Evidence {
        let packets = match self {
            Effect::Reordering => counts.overtaken,
            Effect::Slow | Effect::Lossy | Effect::Duplicating => counts.held,
        };
        let Counts { seen, hurried, .. } = counts;
        let mut text = format!("{packets} of {seen} packets {}", self.verb());
        if hurried > 0 {
            text += &format!(", {hurried} passed at once, since there were too many");
        }
        Evidence { in_force: packets > 0, text }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for LinkFault {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let pairs = Extent::random(rng).pairs(Hosts::of(world).await, rng);
        let links = links(world, &pairs);
        let concerned = described(&links);
        self.means = Some(self.effect.begin(links, rng).await?);
        Ok(concerned)
    }

    async fn end(&mut self, _world: &mut World) -> Result<Evidence> {
        Ok(match self.means.take().context("it has not begun")? {
            Means::Rules(rules) => counted(self.effect.verb(), &rules.end().await?),
            Means::Delay(delay) => self.effect.evidence(delay.end().await?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reordering_is_in_force_only_if_packets_were_overtaken() {
        let counts = Counts { seen: 9, held: 4, overtaken: 0, hurried: 1 };
        assert!(!Effect::Reordering.evidence(counts).in_force);
        let slow = Effect::Slow.evidence(counts);
        assert!(slow.in_force);
        assert_eq!(
            slow.text,
            "4 of 9 packets delayed, 1 passed at once, since there were too many"
        );
    }
}
