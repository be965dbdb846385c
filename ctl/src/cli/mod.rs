//! The command line: verbs, flags and their help. Values are parsed here; the other modules get types.

pub(crate) mod address;
pub(crate) mod apply;
mod backup;
mod certs;
pub(crate) mod changes;
mod cluster;
pub(crate) mod complete;
pub(crate) mod console;
pub(crate) mod diagnose;
#[cfg(feature = "kubernetes")]
mod hook;
pub(crate) mod inspect;
pub(crate) mod map;
mod member;
mod node;
pub(crate) mod parse;
pub(crate) mod pool;
mod recovery;
mod reservation;
pub(crate) mod takeover;

use std::path::PathBuf;
use std::time::Duration;

use clap::{CommandFactory as _, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use quorate_client::Endpoint;

use crate::error::{Error, Result};
use crate::output::Output;

pub(crate) use address::AddressCommand;
pub(crate) use backup::{BackupArgs, BackupCommand, Place};
pub(crate) use certs::{CertsCommand, InitCerts, IssueCert, SecretsArgs};
pub(crate) use cluster::ClusterCommand;
#[cfg(feature = "kubernetes")]
pub(crate) use hook::{HookArgs, HookCommand};
pub(crate) use member::MemberCommand;
pub(crate) use node::NodeCommand;
pub(crate) use pool::{PoolCommand, PoolFields};
pub(crate) use recovery::RecoveryCommand;
pub(crate) use reservation::ReservationCommand;

/// Heading of the options that every command takes.
const COMMON: &str = "Common options";

const AFTER_HELP: &str = "\
Exit codes:
  0  success
  1  refused or failed; the message on stderr says why and what to do
  2  wrong command line
  3  the cluster could not be reached or did not answer in time

Without --endpoints, it finds Quorate and its admin certificate in the
Kubernetes cluster of your kubeconfig.

Example without Kubernetes:
  export QUORATE_ENDPOINTS=quorate-0=10.0.0.10:7600,quorate-1=10.0.0.11:7600
  export QUORATE_TLS_CA=ca.crt
  export QUORATE_TLS_CERT=admin.crt QUORATE_TLS_KEY=admin.key
  quoratectl cluster status";

/// Ends the help of every command.
const SEE_COMMON: &str =
    "For --endpoints, --timeout, --output and other common options: quoratectl --help";

/// Manage a Quorate cluster: its replicas, nodes, addresses and backups
#[derive(Debug, Parser)]
#[command(name = "quoratectl", version, after_help = AFTER_HELP, arg_required_else_help = true)]
pub(crate) struct Cli {
    /// Replicas to connect to. One that runs is enough; list all of them, so that the command works
    /// while some are down. NAME= may be left out
    #[arg(
        long,
        global = true,
        help_heading = COMMON,
        env = "QUORATE_ENDPOINTS",
        value_delimiter = ',',
        value_name = "NAME=HOST:PORT,…",
        hide_env_values = true
    )]
    pub(crate) endpoints: Vec<Endpoint>,

    /// Kubeconfig to use without --endpoints [default: that of kubectl]
    #[arg(long, global = true, help_heading = COMMON, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,

    /// Context of the kubeconfig [default: the current one]
    #[arg(long, alias = "context", global = true, help_heading = COMMON, value_name = "NAME")]
    pub(crate) kube_context: Option<String>,

    /// Namespace of the replicas, if it is not found
    #[arg(
        short = 'n', long, global = true, help_heading = COMMON,
        env = "QUORATE_KUBE_NAMESPACE", hide_env_values = true, value_name = "NAME"
    )]
    pub(crate) kube_namespace: Option<String>,

    /// Time limit of each call, or page of a list, such as 500ms, 5s or 2m [default: 5s; through Kubernetes: 10s; cluster init: 30s]
    #[arg(
        long, global = true, help_heading = COMMON,
        value_parser = parse::duration, value_name = "DURATION"
    )]
    pub(crate) timeout: Option<Duration>,

    /// Certificate of the authority that signed the replicas' certificates
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_CA", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_ca: Option<PathBuf>,

    /// Your certificate. With that of an admin you may do everything, with that of a viewer only read
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_CERT", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_cert: Option<PathBuf>,

    /// Private key of --tls-cert
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_KEY", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_key: Option<PathBuf>,

    /// Connect without TLS. Works only for replicas on this machine's loopback interface
    #[arg(long, global = true, help_heading = COMMON)]
    pub(crate) insecure: bool,

    /// Output format
    #[arg(
        short, long, global = true, help_heading = COMMON, value_name = "FORMAT",
        value_enum, default_value_t = Format::Table
    )]
    output: Format,

    /// Leave out the titles of columns
    #[arg(long, global = true, help_heading = COMMON)]
    no_headers: bool,

    /// Read from the first replica that answers, also without a leader. The result may be out of date
    #[arg(long, global = true, help_heading = COMMON)]
    pub(crate) stale: bool,

    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    pub(crate) fn output(&self) -> Output {
        Output { format: self.output, headers: !self.no_headers }
    }

    /// The options with which another command in the same environment reaches the same cluster.
    pub(crate) fn connection(&self) -> Vec<String> {
        let path = |file: &Option<PathBuf>| file.as_ref().map(|file| file.display().to_string());
        let endpoints = listed(self.endpoints.iter());
        let options = [
            ("endpoints", endpoints),
            ("kubeconfig", path(&self.kubeconfig)),
            ("kube-context", self.kube_context.clone()),
            ("kube-namespace", self.kube_namespace.clone()),
            ("tls-ca", path(&self.tls_ca)),
            ("tls-cert", path(&self.tls_cert)),
            ("tls-key", path(&self.tls_key)),
        ];
        let command = Cli::command();
        let given = options.into_iter().filter_map(|(name, value)| {
            let option = command.get_arguments().find(|option| option.get_long() == Some(name))?;
            let inherited = option.get_env().and_then(|variable| std::env::var(variable).ok());
            // A list of endpoints has several spellings.
            let inherited = inherited.map(|text| match name {
                "endpoints" => {
                    listed(text.split(',').filter_map(|one| one.parse::<Endpoint>().ok()))
                        .unwrap_or(text)
                }
                _ => text,
            });
            value
                .filter(|value| Some(value) != inherited.as_ref())
                .map(|value| format!("--{name}={value}"))
        });
        given.chain(self.insecure.then(|| "--insecure".to_owned())).collect()
    }

    /// Refuses common options that the command cannot honour, before it changes anything.
    pub(crate) fn check(&self) -> Result<()> {
        if matches!(self.output, Format::Csv | Format::Name) && !self.command.is_list() {
            return Err(Error::Usage(
                "-o csv and -o name are for lists: use -o json with this command",
            ));
        }
        if self.stale && !self.command.can_be_stale() {
            return Err(Error::Usage(
                "--stale does not work with this command, which needs a leader",
            ));
        }
        Ok(())
    }
}

/// Items with commas between them; `None` if there are none.
fn listed(items: impl Iterator<Item: ToString>) -> Option<String> {
    items.map(|item| item.to_string()).reduce(|all, next| all + "," + &next)
}

impl Command {
    /// Whether it needs a kubeconfig even if it has endpoints.
    pub(crate) fn runs_kubectl(&self) -> bool {
        matches!(self, Command::Takeover(_) | Command::Import(_) | Command::ExportWhereabouts(_))
    }

    fn is_list(&self) -> bool {
        matches!(
            self,
            Command::Address(AddressCommand::List { .. })
                | Command::Pool(
                    PoolCommand::List { .. }
                        | PoolCommand::Trend { .. }
                        | PoolCommand::Drain { .. }
                )
                | Command::Reservation(ReservationCommand::List { .. })
                | Command::Node(NodeCommand::List)
                | Command::Member(MemberCommand::List)
                | Command::Backup(BackupArgs { command: Some(BackupCommand::List { .. }), .. })
                | Command::History(_)
                | Command::Audit(_)
                | Command::Watch(_)
                | Command::Leaks(_)
        )
    }

    fn can_be_stale(&self) -> bool {
        match self {
            Command::Member(_)
            | Command::Watch(_)
            | Command::Leaks(_)
            | Command::Pool(PoolCommand::Drain { .. }) => false,
            Command::Address(AddressCommand::Show { .. })
            | Command::Pool(PoolCommand::Show { .. } | PoolCommand::Map { .. })
            | Command::Node(NodeCommand::Show { .. })
            | Command::Cluster(ClusterCommand::Status | ClusterCommand::Version)
            | Command::Recovery(RecoveryCommand::Status)
            | Command::Explain(_)
            | Command::Console(_)
            | Command::Doctor(_)
            | Command::SupportBundle(_)
            | Command::Certs(_)
            | Command::Completion { .. }
            | Command::Names(_)
            | Command::Version => true,
            other => other.is_list(),
        }
    }
}

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people; may change with any version
    Table,
    /// A table with all columns and nothing shortened
    Wide,
    /// For programs; existing keys never change
    Json,
    /// The same as json, written as YAML
    Yaml,
    /// Of lists, for spreadsheets
    Csv,
    /// Of lists: one name on each line
    Name,
}

/// In the order in which an operator needs them: look first, set up last.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Console(console::ConsoleArgs),
    Doctor(diagnose::DoctorArgs),
    Explain(diagnose::ExplainArgs),
    /// Initialize the cluster and show the status of its replicas
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// List the members; add, remove and replace replicas
    #[command(subcommand)]
    Member(MemberCommand),
    /// List nodes; retire dead ones, accept replaced ones
    #[command(subcommand)]
    Node(NodeCommand),
    /// Show who holds which address; release one that is stuck
    #[command(subcommand)]
    Address(AddressCommand),
    /// List, create and change pools of addresses
    #[command(subcommand)]
    Pool(PoolCommand),
    /// Keep addresses back, or reserve them for a pod
    #[command(subcommand)]
    Reservation(ReservationCommand),
    Apply(apply::ApplyArgs),
    Leaks(diagnose::LeaksArgs),
    History(changes::HistoryArgs),
    Watch(changes::WatchArgs),
    Audit(changes::AuditArgs),
    SupportBundle(diagnose::BundleArgs),
    /// Write a backup to a file, or keep backups in a folder or in S3
    ///
    /// The backup holds all pools, reservations, allocations and the history of addresses, as they were
    /// at one moment. The cluster keeps working meanwhile. The file gets its name once it is complete
    /// and has been read back.
    ///
    /// To restore a backup, see quorate-server restore --help. Addresses that were assigned after the
    /// backup are not in it: a restored cluster asks the nodes for them.
    #[command(after_help = "Example:\n  quoratectl backup quorate-2026-12-21.backup")]
    Backup(BackupArgs),
    /// Finish the recovery of a cluster that lost data or was restored
    ///
    /// A cluster that was restored from a backup, or initialized without --fresh, may not know every
    /// address that is in use. It assigns no new address until every node has reported the addresses that
    /// it holds. Running pods keep theirs, and pods can be deleted.
    #[command(subcommand)]
    Recovery(RecoveryCommand),
    AuditWhereabouts(inspect::WhereaboutsArgs),
    AuditHostLocal(inspect::HostLocalArgs),
    Takeover(takeover::TakeoverArgs),
    Import(takeover::ImportArgs),
    ExportWhereabouts(takeover::ExportArgs),
    /// Create and inspect certificates; needs no cluster
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Run a job of the Helm chart; Helm does this for you
    #[cfg(feature = "kubernetes")]
    Hook(HookArgs),
    /// Print a completion script for a shell
    #[command(
        after_help = "Example:\n  quoratectl completion bash >/etc/bash_completion.d/quoratectl"
    )]
    Completion {
        /// Name of the shell
        shell: Shell,
    },
    #[command(hide = true)]
    Names(complete::NamesArgs),
    /// Print the version of quoratectl
    #[command(after_help = "Example:\n  quoratectl version")]
    Version,
}

/// The command line as clap knows it. Only the help of `quoratectl` itself lists the options that every command
/// takes: in the help of each command they would bury what it does.
pub(crate) fn command() -> clap::Command {
    let mut command = Cli::command();
    // Copies those options into every subcommand, where they can be hidden.
    command.build();
    command.mut_subcommands(hide_common_options)
}

fn hide_common_options(command: clap::Command) -> clap::Command {
    let own = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    command
        .after_help(own + SEE_COMMON)
        .mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg })
        .mut_subcommands(hide_common_options)
}

#[cfg(test)]
mod tests {
    use super::command;

    /// Every command that does something, with its words.
    fn verbs(command: &clap::Command, words: &str, found: &mut Vec<(String, clap::Command)>) {
        let mut inner =
            command.get_subcommands().filter(|inner| inner.get_name() != "help").peekable();
        // `backup` does something itself, and has a subcommand.
        if inner.peek().is_none() || command.get_name() == "backup" {
            found.push((words.to_owned(), command.clone()));
        }
        for inner in inner {
            verbs(inner, &format!("{words} {}", inner.get_name()), found);
        }
    }

    #[test]
    fn every_verb_has_one_example_that_fits_and_parses() {
        let mut found = Vec::new();
        verbs(&command(), "quoratectl", &mut found);
        assert!(found.len() > 30, "{}", found.len());
        for (words, verb) in found {
            let help = verb.get_after_help().map(ToString::to_string).unwrap_or_default();
            let example =
                help.strip_prefix("Example:\n").and_then(|help| help.split("\n\n").next());
            let example = example.unwrap_or_else(|| panic!("{words}: {help}"));
            assert!(example.lines().all(|line| line.len() <= 80), "{words}: {example}");
            let mut lines = example.lines().map(str::trim);
            let line = lines.find(|line| line.starts_with(&words));
            let line = line.unwrap_or_else(|| panic!("{words}: {example}"));
            // Without the redirection and quotes, which are the shell's.
            let arguments = line.split(' ').take_while(|word| !word.starts_with('>'));
            let parsed =
                command().try_get_matches_from(arguments.map(|word| word.trim_matches('\'')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
