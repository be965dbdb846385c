//! Runs the agent as a process, with a folder as its node and a scripted server.
//!
//! - [`support`]: the node and the server.
//! - [`life`]: start, stop and repairs; [`disk`]: a full disk; [`host`]: folders that change on the
//!   host.
//! - [`node_file`]: when the node file is written; [`incarnation`]: which cluster is pinned.
//! - [`delivery`]: the spool; [`publish`]: the status for the leader.
//! - [`dra`]: the socket for DRANET; [`relay`]: that for the plugin's calls.
//! - [`rest`]: what a node without changes asks of the cluster.
//! - [`commands`]: the other subcommands.
//! - [`reconcile`]: reconciliation and ledger reports, mostly without a process.

#![allow(clippy::unwrap_used, reason = "what a helper of a test cannot do fails the test")]

mod commands;
mod delivery;
mod disk;
mod dra;
mod host;
mod incarnation;
mod life;
mod node_file;
mod publish;
mod reconcile;
mod relay;
mod rest;
mod support;
