//! The node agent: the work on a node that outlives a single call of the plugin.
//!
//! In reading order:
//! - [`settings`]: the command line; [`mod@error`]: errors and exit codes.
//! - [`run`]: starts and stops the daemon; [`agent`]: state that its parts share; [`lock`]: allows
//!   one agent per node.
//! - [`upkeep`]: keeps the plugin ([`install`]) and the node file ([`nodefile`], [`endpoints`]) in
//!   place, and notices [`folders`] that were replaced on the host; [`uninstall_when_empty`]:
//!   removes them once the node holds no addresses.
//! - [`enrolment`]: gets and renews the node's own [`certificate`].
//! - [`delivery`]: delivers the spool and checks the [`connection`] to the cluster; [`incarnation`]:
//!   pins the cluster's incarnation.
//! - [`reconcile_loop`]: runs [`report`] (compares the ledger with the cluster) and [`reconcile`]
//!   (releases the addresses of containers that no longer exist). `retirement`: remembers that this machine was retired.
//! - [`relay`]: passes the calls of the plugin on over that connection.
//! - [`dra`]: gives addresses to the devices of DRANET; `socket_file`: the file of a socket.
//! - [`notices`]: notifications from the plugin; [`metrics`], [`health`], [`http`]: the agent's own
//!   status; [`publish`]: sends it to the leader.
//! - [`host`]: how the simulation runs the agent.
//! - [`command`]: the other subcommands.
//!
//! The agent does not use the Kubernetes API. It reads and writes the node file, the spool and the
//! ledger with the code of the plugin (`quorate-shim`), so the two cannot disagree.

pub mod agent;
pub mod certificate;
mod check;
pub mod command;
pub mod connection;
pub mod delivery;
pub mod dra;
pub mod endpoints;
pub mod enrolment;
pub mod error;
pub mod folders;
pub mod health;
pub mod host;
pub mod http;
pub mod incarnation;
pub mod install;
pub mod lock;
pub mod metrics;
pub mod nodefile;
pub mod notices;
pub mod publish;
pub mod reconcile;
pub mod reconcile_loop;
pub mod relay;
pub mod report;
mod retired_others;
mod retirement;
pub mod run;
pub mod settings;
mod socket_file;
pub mod uninstall_when_empty;
pub mod upkeep;
