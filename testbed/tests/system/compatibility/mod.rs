//! Compatibility with all releases.
//!
//! - `formats`: this build opens the data that they left.
//! - `rolling`: it replaces their replicas one by one under load, and they replace it again.
//! - `enrolled`: the same with agents that renew their certificates, and in the middle of a recovery.
//! - `released`: their replicas and its own in one cluster.
//! - `programs`: plugins, agents and `quoratectl` of one build work with replicas of another.
//! - `client_0_2`, `client_0_3`: programs that were written against the libraries of those releases.

mod client_0_2;
mod client_0_3;
mod enrolled;
mod formats;
mod programs;
mod released;
mod rolling;
