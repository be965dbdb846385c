//! `quoratectl cluster status`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::replicas::ask_responsive;
use quorate_ctl_core::view::cluster::ClusterStatus;
use quorate_ctl_kube::connect;

use crate::verb::Verb;

/// Show the status of every replica
///
/// Every replica in --endpoints reports its own view. Members that are not in --endpoints are listed
/// as "not asked".
///
/// ROLE is the replica's role in Raft, or one of these: unborn (the cluster is not initialized),
/// joining (not a member yet, or still catching up), isolated (a leader that reaches no majority),
/// disputed (the replicas disagree about the data).
///
/// LAST, COMMITTED, APPLIED and CHECKPOINT are log indexes: the last entry that the replica has
/// written, the last that it knows to be on a majority, the last in its state in memory, and the
/// last in its state on disk. While nothing changes, the first three are the same on all replicas.
///
/// A replica that has not answered one second after the others is shown as unreachable. To wait
/// longer, give a --timeout.
///
/// Exit code: 0 if there is a leader, 1 if there is none, 3 if no replica reports its status.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl cluster status")]
pub(crate) struct Status {}

impl Verb for Status {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let cluster = ClusterStatus::new(ask_responsive(session).await);
        output::write(session.output, &cluster)?;
        for note in cluster.notes() {
            print_note(&note);
        }
        cluster.verdict()
    }
}
