//! Runs the real plugin binary against a scripted server.
//!
//! - [`support`]: the server, and a node with a state folder to run the plugin on.
//! - [`contract`]: what needs no server: environment, stdin, versions, error codes.
//! - [`results`]: what ADD requests and prints.
//! - [`outcomes`]: how errors of the service are reported, and what they leave on the node.
//! - [`outage`]: deadlines, the spool and the breaker.
//! - [`files`]: epoch, ledger and spool that are lost, torn or unusable.
//! - [`notices`]: the log, the datagrams to the agent, trace context, and how messages begin.
//! - [`damage`]: every file in every state in which it can be found; [`disks`]: full, read-only.
//! - [`newer_formats`]: files that a newer release left before a rollback.
//! - [`killed`]: a run that is killed at any of its steps.
//! - [`pending_calls`]: what happens between spooling a call and delivering it; [`certificates`]: those of the node.
//! - [`renamed`]: a node that got another name; [`cloned`]: a machine with a copy of a node's disk; [`rewound`]: a
//!   virtual machine that was restored from a snapshot with memory.
//! - [`clusters`]: networks with their own servers; [`reused`]: one container id for two sandboxes.
//! - [`claims`]: the spool of a claim, and what its agent needs to know.
//! - [`stamps`]: which boot each request names, and how far epochs go.
//! - [`pipes`]: pipes where files should be.
//! - [`other_verbs`]: CHECK, GC, STATUS; [`gc_visibility`]: which containers GC considers gone.

#![allow(clippy::unwrap_used, reason = "what a helper of a test cannot do fails the test")]

mod certificates;
mod claims;
mod cloned;
mod clusters;
mod contract;
mod damage;
mod disks;
mod files;
mod gc_visibility;
mod killed;
mod newer_formats;
mod notices;
mod other_verbs;
mod outage;
mod outcomes;
mod pending_calls;
mod pipes;
mod renamed;
mod results;
mod reused;
mod rewound;
mod settings;
mod stamps;
mod support;
