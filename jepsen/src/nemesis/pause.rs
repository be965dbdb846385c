//! Replicas are paused, as in a virtual machine that is migrated.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::wait::until;
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::replicas::{Victims, names, none_free};
use crate::lab::world::World;

/// Up to several election timeouts.
const LASTS_MS: (u64, u64) = (300, 5_000);
/// How long a process may take to stop. A thread that waits for a disk does not stop at once.
const STOPS: Duration = Duration::from_secs(5);

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind = |name, about, new| Kind { name, groups: &["pause"], about, lasts_ms: LASTS_MS, new };
    vec![
        kind("pause-leader", "The leader is paused (SIGSTOP) and resumed.", || {
            Box::new(Pause::of("pause-leader", Victims::Leader))
        }),
        kind("pause-minority", "A minority is paused (SIGSTOP) and resumed.", || {
            Box::new(Pause::of("pause-minority", Victims::Minority))
        }),
        kind("pause-all", "All replicas are paused (SIGSTOP) and resumed.", || {
            Box::new(Pause::of("pause-all", Victims::All))
        }),
    ]
}

struct Pause {
    name: &'static str,
    victims: Victims,
    paused: Vec<usize>,
}

impl Pause {
    fn of(name: &'static str, victims: Victims) -> Pause {
        Pause { name, victims, paused: Vec::new() }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Pause {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        self.paused = self.victims.reserve(world, self.name, rng).await;
        for replica in &self.paused {
            world.cluster.pause(*replica)?;
        }
        for replica in &self.paused {
            wait_until_stopped(world, *replica).await?;
        }
        Ok(names(world, &self.paused))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.paused.is_empty() {
            return Ok(none_free());
        }
        let states = self.paused.iter().map(|replica| state(world, *replica));
        let states = states.collect::<Result<Vec<_>>>();
        for replica in &self.paused {
            world.cluster.resume(*replica)?;
        }
        world.free(&self.paused);
        let states = states?;
        let each = names(world, &self.paused).into_iter().zip(&states);
        let each: Vec<String> = each.map(|(name, state)| format!("{name} {state}")).collect();
        let text = format!("states of the processes before they were resumed: {}", each.join(", "));
        Ok(Evidence { in_force: states.iter().all(|state| *state == 'T'), text })
    }
}

/// Waits until all threads of a paused replica have stopped.
pub(super) async fn wait_until_stopped(world: &World, replica: usize) -> Result<()> {
    let pid = world.cluster.pid(replica).context("it does not run")?;
    until("a process to stop", STOPS, async || {
        for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
            let state = state_in(&std::fs::read_to_string(thread?.path().join("stat"))?)?;
            ensure!(state == 'T', "a thread is in state {state}");
        }
        anyhow::Ok(())
    })
    .await
}

/// The state of a replica's process, as `ps` shows it.
fn state(world: &World, replica: usize) -> Result<char> {
    let pid = world.cluster.pid(replica).context("it does not run")?;
    state_in(&std::fs::read_to_string(format!("/proc/{pid}/stat"))?)
}

/// The third field of `/proc/PID/stat`, after the name in parentheses, which may contain any character.
fn state_in(stat: &str) -> Result<char> {
    let (_, rest) = stat.rsplit_once(") ").context("there is no name in it")?;
    rest.chars().next().context("there is no state in it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_is_found_after_any_name() {
        assert_eq!(state_in("7 (quorate-server) T 1 7 7 0").unwrap(), 'T');
        assert_eq!(state_in("7 (a) T (b) S 1 7 7 0").unwrap(), 'S');
        assert!(state_in("7 quorate").is_err());
    }
}
