//! Power cuts: unsynced data is lost, and the process is killed.

use anyhow::Result;
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::replicas::{Victims, names, none_free, restore};
use crate::lab::world::World;

const LASTS_MS: (u64, u64) = (100, 3_000);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind = |name, about, new| Kind { name, groups: &["power"], about, lasts_ms: LASTS_MS, new };
    vec![
        kind("power-one", "A replica loses power, and its unsynced data.", || {
            Box::new(Cut::of("power-one", Victims::One))
        }),
        kind("power-all", "All replicas lose power, and their unsynced data.", || {
            Box::new(Cut::of("power-all", Victims::All))
        }),
    ]
}

struct Cut {
    name: &'static str,
    victims: Victims,
    cut: Vec<usize>,
}

impl Cut {
    fn of(name: &'static str, victims: Victims) -> Cut {
        Cut { name, victims, cut: Vec::new() }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Cut {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        self.cut = self.victims.reserve(world, self.name, rng).await;
        // The disks come first. Otherwise the kernel could still write data of the killed process.
        for replica in &self.cut {
            world.disks[*replica].mark()?;
            world.disks[*replica].cut_power()?;
        }
        for replica in &self.cut {
            world.cluster.kill(*replica)?;
        }
        Ok(names(world, &self.cut))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.cut.is_empty() {
            return Ok(none_free());
        }
        let mut lost = true;
        for replica in &self.cut {
            world.disks[*replica].mount_again()?;
            lost &= world.disks[*replica].lost_the_unsynced()?;
        }
        restore(world, &self.cut).await?;
        let cut = names(world, &self.cut).join(", ");
        let what = if lost { "unsynced data is lost" } else { "no data was lost" };
        let text = format!("{what}; restarted: {cut}");
        Ok(Evidence { in_force: lost, text })
    }
}
