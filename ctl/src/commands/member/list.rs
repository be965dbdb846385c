//! `quoratectl member list`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, Format};
use quorate_ctl_kube::connect;

use super::members::Members;
use super::view::MemberList;
use crate::verb::Verb;

/// List members, and replicas that ask to be members
///
/// Voters decide about every change; learners only receive the log. ANSWERS says whether the leader
/// has heard from the member within the last moments, and BEHIND how many log entries it lacks.
///
/// A member that lost its disk needs no command. Start it with an empty data folder under the name that
/// it had: it rejoins on its own, as soon as the old member of that name no longer answers.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member list")]
pub(crate) struct List {}

impl Verb for List {
    const IS_LIST: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let members = MemberList::from(
            Members::read(session, "members were not listed".to_owned()).await?.list,
        );
        match session.output.format {
            Format::Csv | Format::Name => {
                output::List::new(session.output).write_all(&members.members)
            }
            _ => output::write(session.output, &members),
        }
    }
}
