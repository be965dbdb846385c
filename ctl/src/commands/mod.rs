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

use clap::Parser;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;

use crate::verb::{Verb as _, verbs};

// `crate::help` puts each of them into a group.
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
#[command(name = "quoratectl", version, arg_required_else_help = true)]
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
