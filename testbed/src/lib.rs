//! The test cluster: real replicas, plugins and agents as processes on this machine. The end-to-end tests of
//! this crate use it, and so do `quorate-e2e`, `quorate-bench` and `quorate-jepsen`.
//!
//! In reading order:
//! - [`cluster`]: three replicas on loopback, with their disks, certificates and clients.
//! - [`certificates`]: the certificate authority of all tests.
//! - [`plugin`]: the CNI plugin, run as a container runtime runs it.
//! - [`agent`]: the command of an agent that leaves this machine's container runtime alone.
//! - [`worker`]: a node with an agent, and containers; [`cri`]: a container runtime for the agent to ask.
//! - [`dranet`]: the calls of DRANET; [`kubelet`]: the list of pods that the agent needs for claims.
//! - [`kubernetes`]: a fake Kubernetes API, with whereabouts.
//! - [`checker`]: stands in for the agent that a handover waits for.
//! - [`requests`]: the requests of a plugin, for tests that call the service directly.
//! - [`applicant`]: the calls of an agent that enrols.
//! - [`allocated`]: the addresses that are allocated.
//! - [`console`]: a running console; [`demo`]: a cluster to show in it, whose past is played with a [`clock`].
//! - [`http`]: what a probe or a scraper asks.
//! - [`manual`]: keeps the generated parts of the manual up to date.
//! - [`process`], [`ports`], [`binaries`], [`wait`]: what these are made of.
//! - [`latency`], [`program`]: percentiles, output and signals, for the programs that use this crate.

pub mod agent;
pub mod allocated;
pub mod applicant;
pub mod binaries;
pub mod certificates;
pub mod checker;
pub mod clock;
pub mod cluster;
pub mod console;
pub mod cri;
pub mod demo;
pub mod dranet;
pub mod http;
pub mod kubelet;
pub mod kubernetes;
pub mod latency;
pub mod manual;
pub mod plugin;
pub mod ports;
pub mod process;
pub mod program;
pub mod real_cluster;
pub mod requests;
pub mod wait;
pub mod worker;
