//! Replicas are killed, and restarted when the fault ends.

use anyhow::Result;
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::replicas::{Victims, names, none_free, restore};
use crate::lab::world::World;

/// From so short that no election begins to so long that there is another leader.
const LASTS_MS: (u64, u64) = (50, 4_000);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind = |name, about, new| Kind { name, groups: &["kill"], about, lasts_ms: LASTS_MS, new };
    vec![
        kind("kill-leader", "The leader is killed (SIGKILL) and restarted.", || {
            Box::new(Kill::of("kill-leader", Victims::Leader))
        }),
        kind("kill-minority", "A minority is killed (SIGKILL) and restarted.", || {
            Box::new(Kill::of("kill-minority", Victims::Minority))
        }),
        kind("kill-all", "All replicas are killed (SIGKILL) and restarted.", || {
            Box::new(Kill::of("kill-all", Victims::All))
        }),
    ]
}

struct Kill {
    name: &'static str,
    victims: Victims,
    killed: Vec<usize>,
}

impl Kill {
    fn of(name: &'static str, victims: Victims) -> Kill {
        Kill { name, victims, killed: Vec::new() }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Kill {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        self.killed = self.victims.reserve(world, self.name, rng).await;
        for replica in &self.killed {
            world.cluster.kill(*replica)?;
        }
        Ok(names(world, &self.killed))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.killed.is_empty() {
            return Ok(none_free());
        }
        restore(world, &self.killed).await?;
        let killed = names(world, &self.killed).join(", ");
        Ok(Evidence { in_force: true, text: format!("killed and restarted: {killed}") })
    }
}
