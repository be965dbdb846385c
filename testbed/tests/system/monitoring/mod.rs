//! What operators see of a cluster: probes, metrics, alerts and the console.

mod alerts;
mod console;
mod metrics;
mod operator;
