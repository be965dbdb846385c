//! The socket on which the plugin gives its calls to the agent. Agents are killed and hang in the middle of such calls.

use std::sync::Arc;
use std::time::Duration;

use quorate_agent::relay;
use quorate_shim::relay::wire::{MAX_BYTES, Socket};
use rand::RngExt as _;

use super::Node;
use crate::runtime::world::{self, chance};

/// Percentage of the calls in which an agent is interrupted, if the plan does that.
const INTERRUPTED: u32 = 3;

pub(super) const PASSED_ON: &str = "relay: the agent passes a call on";
pub(super) const BYPASSED: &str =
    "relay: the plugin calls the replicas after its agent has taken the call";
const KILLED: &str = "relay: an agent is killed in a call";
const HANGS: &str = "relay: an agent hangs in a call";
/// What a campaign must have seen of these calls.
pub(crate) const STEPS: [&str; 4] = [PASSED_ON, BYPASSED, KILLED, HANGS];

impl Node {
    /// The plugin's end of a new connection. `None` if the agent does not run.
    pub(super) fn connect_to_relay(&self) -> Option<Box<dyn Socket>> {
        let ((near, far), running) = (tokio::io::duplex(2 * MAX_BYTES), self.agent()?);
        let (agent, call) = (running.agent.clone(), Arc::new(()));
        if self.cluster().plan().interrupts_relays && chance(INTERRUPTED) {
            let (node, call) = (self.clone(), Arc::downgrade(&call));
            self.add_place(async move {
                world::sleep(node.time_of_a_call()).await;
                if call.strong_count() > 0 {
                    node.interrupt_agent().await;
                }
            });
        }
        running.spawn(async move {
            relay::serve(&agent, far).await;
            drop(call);
        });
        Some(Box::new(near))
    }

    /// A time that ends somewhere in the messages and syncs of a call.
    fn time_of_a_call(&self) -> Duration {
        let plan = self.cluster().plan();
        let round_us = 3 * plan.delay_us.1 + plan.sync_us.1;
        Duration::from_micros(world::rng(|rng| rng.random_range(0..=round_us)))
    }

    async fn interrupt_agent(&self) {
        if chance(50) {
            self.note(KILLED);
            self.restart_agent().await;
        } else {
            self.note(HANGS);
            let lasts = Duration::from_millis(world::rng(|rng| rng.random_range(0..=600)));
            // The hang must also end if the node goes down meanwhile.
            let node = self.clone();
            world::spawn(0, async move {
                node.hang_agent(lasts).await;
            });
            world::sleep(lasts).await;
        }
    }
}
