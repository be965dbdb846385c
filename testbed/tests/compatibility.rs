//! Compatibility with the releases 0.1.0 and 0.2.0.
//!
//! - `formats`: this build opens the data that they left.
//! - `rolling`: it replaces their replicas one by one under load, and they replace it again.
//! - `programs`: plugins, agents and `quoratectl` of one build work with replicas of another.
//! - `client_0_2`: a program that was written against the libraries of 0.2.0.

#[path = "compatibility/client_0_2.rs"]
mod client_0_2;
#[path = "compatibility/formats.rs"]
mod formats;
#[path = "compatibility/programs.rs"]
mod programs;
#[path = "compatibility/rolling.rs"]
mod rolling;
