//! The verbs of `quoratectl`. Each has one module, with its arguments, its logic and its output.

mod address;
mod apply;
mod audit;
mod backup;
mod certs;
mod cluster;
mod completion;
mod console;
mod controller;
mod doctor;
mod explain;
mod history;
mod hook;
mod kubernetes;
mod leaks;
mod member;
mod migrate;
mod names;
mod node;
mod pool;
mod recover;
mod recovery;
mod reservation;
mod support_bundle;
mod version;
mod watch;

use clap::{CommandFactory as _, Parser};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;

use crate::verb::{Verb as _, verbs};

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

// In the order in which an operator needs them: look first, set up last.
verbs! {
    enum Command {
        Console(console::Console),
        Doctor(doctor::Doctor),
        Explain(explain::Explain),
        #[command(subcommand)]
        Cluster(cluster::Cluster),
        #[command(subcommand)]
        Member(member::Member),
        #[command(subcommand)]
        Node(node::Node),
        #[command(subcommand)]
        Address(address::Address),
        #[command(subcommand)]
        Pool(pool::Pool),
        #[command(subcommand)]
        Reservation(reservation::Reservation),
        Apply(apply::Apply),
        Leaks(leaks::Leaks),
        History(history::History),
        Watch(watch::Watch),
        Audit(audit::Audit),
        SupportBundle(support_bundle::SupportBundle),
        Backup(backup::Backup),
        Recover(recover::Recover),
        #[command(subcommand)]
        Recovery(recovery::Recovery),
        AuditWhereabouts(quorate_ctl_migrate::audit::WhereaboutsArgs),
        AuditHostLocal(quorate_ctl_migrate::audit::HostLocalArgs),
        Takeover(quorate_ctl_migrate::takeover::TakeoverArgs),
        Import(quorate_ctl_migrate::import::ImportArgs),
        ExportWhereabouts(quorate_ctl_migrate::export::ExportArgs),
        #[command(subcommand)]
        Certs(certs::Certs),
        #[command(subcommand)]
        Kubernetes(kubernetes::Kubernetes),
        Controller(quorate_ctl_kube::controller::ControllerArgs),
        Hook(quorate_ctl_kube::hook::HookArgs),
        Completion(completion::Completion),
        Names(names::Names),
        Version(version::Version),
    }
}

/// Manage a Quorate cluster: its replicas, nodes, addresses and backups
#[derive(Debug, Parser)]
#[command(name = "quoratectl", version, after_help = AFTER_HELP, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    command: Command,
}

impl Cli {
    pub(crate) async fn run(self) -> Result<()> {
        self.command.check(&self.options)?;
        self.command.run(&self.options).await
    }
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
            let example =
                example.unwrap_or_else(|| panic!("{words} needs `Example:` in its after_help"));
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
