//! `quoratectl cluster …`

use quorate_client::Reason;
use quorate_proto::v1;
use quorate_text::view::{Style, View as _};

use super::replicas::ask_responsive;
use super::{init, print_note};
use crate::cli::ClusterCommand;
use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::{ClusterStatus, ClusterVersions, Message};
use crate::{confirm, output};

pub(super) async fn run(session: &Session, command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Status => status(session).await,
        ClusterCommand::Init { members, fresh } => init::run(session, &members, fresh).await,
        ClusterCommand::Version => output::write(session.output, &versions(session).await?),
        ClusterCommand::Upgrade { to, confirmed } => upgrade(session, to, confirmed.yes).await,
    }
}

async fn status(session: &Session) -> Result<()> {
    let cluster = ClusterStatus::new(ask_responsive(session).await);
    output::write(session.output, &cluster)?;
    for note in cluster.notes() {
        print_note(&note);
    }
    cluster.verdict()
}

async fn versions(session: &Session) -> Result<ClusterVersions> {
    let answers = ask_responsive(session).await;
    let replicas = answers.len();
    let (mut statuses, mut refused) = (Vec::new(), 0);
    for (endpoint, answer) in answers {
        match answer {
            Ok(status) => statuses.push(status),
            Err(error) => {
                refused += usize::from(error.reason == Some(Reason::PermissionDenied));
                print_note(&format!("{}: {}", endpoint.name, error.message));
            }
        }
    }
    match statuses.is_empty() {
        false => Ok(ClusterVersions::new(statuses)),
        true if refused > 0 => Err(Error::Refused(refused, replicas)),
        true => Err(Error::Unreachable(replicas)),
    }
}

async fn upgrade(session: &Session, to: Option<u32>, confirmed: bool) -> Result<()> {
    if !confirmed {
        confirm::require_terminal()?;
        let now = versions(session).await?.table(Style::PLAIN);
        let statement = format!(
            "{now}\n\nAfter the upgrade, replicas of an older build can no longer start or join."
        );
        confirm::ask(&statement, "upgrade")?;
    }
    let version = match to {
        Some(version) => version,
        // If one of the replicas does not support it, the cluster refuses and names that replica.
        None => versions(session).await?.newest(),
    };
    let request = v1::UpgradeClusterRequest { version };
    let answer = session.client.upgrade_cluster(request, session.budget()).await;
    let answer = answer.map_err(|source| {
        let silent = source.reason == Some(Reason::WouldLoseMajority);
        let remedy = silent.then_some(
            "if that replica is gone for good, remove it first with `quoratectl member remove NAME`",
        );
        Error::Call { what: "the cluster was not upgraded".to_owned(), source, remedy }
    })?;
    let message = format!("the cluster now has version {}", answer.version);
    output::write(session.output, &Message(message))
}
