//! Compatibility: the data of every release opens, and the programs of the last one work beside this build.
//!
//! - `formats`: this build opens the data that the releases left.
//! - `rolling`: it replaces the released replicas one by one under load, and they replace it again.
//! - `enrolled`: the same with agents that renew their certificates, and in the middle of a recovery.
//! - `released`: an upgraded cluster refuses the released replica.
//! - `programs`: plugins, agents and `quoratectl` of one build work with replicas of the other.

mod enrolled;
mod formats;
mod programs;
mod released;
mod rolling;
