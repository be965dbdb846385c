//! `quoratectl hook …`

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};

use super::parse;
use crate::kubernetes::MARKER_NAMESPACE;

#[derive(Debug, Args)]
pub(crate) struct HookArgs {
    /// How long to try again
    #[arg(long, default_value = "20s", value_parser = parse::duration, value_name = "DURATION")]
    pub(crate) wait: Duration,

    /// Namespace of the ConfigMap that remembers earlier installations
    #[arg(long, default_value = MARKER_NAMESPACE, value_name = "NAME")]
    pub(crate) marker_namespace: String,

    #[command(subcommand)]
    pub(crate) command: HookCommand,
}

/// In the order in which they run.
#[derive(Debug, Subcommand)]
pub(crate) enum HookCommand {
    /// Create the Secrets with certificates, and renew those that end soon
    #[command(after_help = "Example:\n  quoratectl hook certificates --replicas 3 --days 365")]
    Certificates {
        /// Number of replicas
        #[arg(long, value_name = "COUNT")]
        replicas: u8,
        /// Lifetime of a certificate. It is renewed when a third is left
        #[arg(long, value_parser = value_parser!(u32).range(1..=3650))]
        days: u32,
        /// Also the certificate of the job that makes backups
        #[arg(long)]
        backup: bool,
    },
    /// Record whether there was a cluster before; fail if a replica is missing
    #[command(after_help = "Example:\n  quoratectl hook prepare")]
    Prepare {
        /// Go on although a replica is missing
        #[arg(long)]
        skip_replica_check: bool,
    },
    /// Initialize the cluster if all replicas are empty, and wait for the agents
    #[command(after_help = "Example:\n  quoratectl hook initialize --cluster kubernetes")]
    Initialize {
        /// The agents' name for this Kubernetes cluster
        #[arg(long, value_name = "NAME")]
        cluster: String,
    },
    /// Get an address through the plugin of this node, and give it back
    #[command(after_help = "Example:\n  quoratectl hook check --plugin /opt/cni/bin/quorate")]
    Check {
        /// The plugin that the agent has installed
        #[arg(long, value_name = "FILE")]
        plugin: PathBuf,
        /// The node file that the agent has written
        #[arg(long, default_value = "/etc/cni/net.d/quorate.d/node.json", value_name = "FILE")]
        node_file: String,
    },
    /// Fail while pods have addresses from Quorate
    #[command(after_help = "Example:\n  quoratectl hook uninstall")]
    Uninstall,
}
