//! The real plugin and agent with real replicas.

mod agent;
mod cases;
mod doubt;
mod end_to_end;
mod identities;
mod probes;
mod relay;
mod stored_pools;
mod usable_addresses;
mod wire;
