//! Partitions of the network.
//!
//! - `shape`: which links a partition cuts.
//! - `flapping`: a partition that repeatedly appears and disappears.

use anyhow::{Context, Result};
use rand::rngs::StdRng;

use self::flapping::Flapping;
use self::shape::{Shape, replicas};
use super::fault::{Evidence, Fault, Kind};
use super::network::{Hosts, described, links, partitioned};
use crate::lab::rules::{Act, Rules};
use crate::lab::world::World;

mod flapping;
mod shape;

/// So long that there are elections and clients give up, and so short that a run has several.
const LASTS_MS: (u64, u64) = (2_000, 8_000);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    vec![
        kind(
            "partition-majority",
            "The replicas are split into two parts, with clients on both sides.",
            || Box::new(Partition::new(Shape::Majority)),
        ),
        kind(
            "partition-leader",
            "The leader is cut off from the other replicas, but not from clients.",
            || Box::new(Partition::new(Shape::Leader)),
        ),
        kind("partition-one", "One replica is cut off from all other hosts.", || {
            Box::new(Partition::new(Shape::One))
        }),
        kind(
            "partition-ring",
            "Each replica reaches another majority. Of three replicas, one reaches both others.",
            || Box::new(Partition::new(Shape::Ring)),
        ),
        kind(
            "partition-bridge",
            "The replicas are split into two parts, and one replica reaches both.",
            || Box::new(Partition::new(Shape::Bridge)),
        ),
        kind(
            "partition-one-way",
            "The links between one replica and the others work in one direction only.",
            || Box::new(Partition::new(Shape::OneWay)),
        ),
        kind(
            "partition-flapping",
            "A partition appears and disappears every few hundred milliseconds.",
            || Box::new(Flapping::default()),
        ),
    ]
}

fn kind(name: &'static str, about: &'static str, new: fn() -> Box<dyn Fault>) -> Kind {
    Kind { name, groups: &["partition"], about, lasts_ms: LASTS_MS, new }
}

/// A partition that stays the same.
struct Partition {
    shape: Shape,
    rules: Option<Rules>,
    /// Whether the leader was known. Otherwise it is not certain that the leader was cut off.
    leader_known: bool,
}

impl Partition {
    fn new(shape: Shape) -> Partition {
        Partition { shape, rules: None, leader_known: false }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Partition {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let hosts = Hosts::of(world).await;
        self.leader_known = hosts.leader.is_some();
        let cut = self.shape.cut(hosts, rng);
        let links = links(world, &cut);
        let concerned = described(&links);
        self.rules = Some(Rules::begin(links, Act::Drop).await?);
        Ok(concerned)
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let rules = self.rules.take().context("it has not begun")?;
        let mut evidence = partitioned(&rules.end().await?, &replicas(world));
        if self.shape == Shape::Leader && !self.leader_known {
            evidence.in_force = false;
            evidence.text += "; the leader was not known";
        }
        Ok(evidence)
    }
}
