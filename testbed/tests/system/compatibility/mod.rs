//! Compatibility with the releases 0.1.0 and 0.2.0.
//!
//! - `formats`: this build opens the data that they left.
//! - `rolling`: it replaces their replicas one by one under load, and they replace it again.
//! - `released`: their replicas and its own in one cluster.
//! - `programs`: plugins, agents and `quoratectl` of one build work with replicas of another.
//! - `client_0_2`: a program that was written against the libraries of 0.2.0.

mod client_0_2;
mod formats;
mod programs;
mod released;
mod rolling;
