//! The replicas of a session, as the procedure of a recovery calls them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use quorate_client::{CallError, OneReplica};
use quorate_ctl_recovery::{Look, Replicas, Reports};
use quorate_proto::v1;
use quorate_text::words::{counted, some_of};
use tonic::Code;

use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::placement::node_name;

/// How long a replica may take to load its backups.
const FORM_TIMEOUT: Duration = Duration::from_secs(600);

/// The replicas that have answered a look, by their names.
#[derive(Debug)]
pub struct Answering<'a> {
    session: &'a Session,
    by_name: BTreeMap<String, OneReplica>,
}

/// Asks every replica what it has. Fails if one refuses to answer: it must not count as down.
pub async fn look(session: &Session) -> Result<(Look, Answering<'_>)> {
    look_with(session, v1::InspectRequest::default(), session.budget()).await
}

/// The same with this request, and with a time limit for each replica.
pub async fn look_with(
    session: &Session,
    request: v1::InspectRequest,
    budget: Duration,
) -> Result<(Look, Answering<'_>)> {
    let inspect = async |replica: OneReplica| {
        replica.inspect(request, budget).await.map(|answer| (replica, answer))
    };
    let is_refusal =
        |error: &CallError| matches!(error.code, Code::PermissionDenied | Code::Unauthenticated);
    let (mut answers, mut by_name) = (Vec::new(), BTreeMap::new());
    for answer in
        join_all(session.endpoints.iter().map(|it| inspect(session.client.only(it)))).await
    {
        match answer {
            Ok((replica, answer)) => {
                by_name.extend(answer.replica.as_ref().map(|it| (it.name.clone(), replica)));
                answers.push(answer);
            }
            Err(error) if is_refusal(&error) => {
                return Err(Error::call("a replica was not inspected")(error));
            }
            Err(_silent) => {}
        }
    }
    Ok((Look::new(answers), Answering { session, by_name }))
}

impl Answering<'_> {
    fn named(&self, name: &str) -> Result<&OneReplica> {
        self.by_name.get(name).ok_or(Error::Incomplete("name"))
    }
}

impl Replicas for Answering<'_> {
    type Error = Error;

    fn unreadable(source: std::io::Error) -> Error {
        Error::File { path: "the backup".into(), source }
    }

    async fn close_recovery(&self, request: v1::CloseRecoveryRequest) -> Result<()> {
        let answer = self.session.client.close_recovery(request, self.session.budget()).await;
        answer.map(drop).map_err(Error::call("the recovering cluster was not closed"))
    }

    async fn set_data_aside(&self, name: &str, request: v1::SetDataAsideRequest) -> Result<()> {
        let answer = self.named(name)?.set_data_aside(request, self.session.budget()).await;
        answer.map(drop).map_err(Error::call(format!("the data of {name} was not set aside")))
    }

    async fn upload_backup(&self, name: &str, request: v1::UploadBackupRequest) -> Result<()> {
        let answer = self.named(name)?.upload_backup(request, self.session.budget()).await;
        answer.map(drop).map_err(Error::call(format!("the backup was not sent to {name}")))
    }

    async fn form_cluster(&self, name: &str, request: v1::FormClusterRequest) -> Result<()> {
        let answer = self.named(name)?.form_cluster(request, FORM_TIMEOUT).await;
        answer.map(drop).map_err(Error::call("a new cluster was not formed"))
    }
}

/// How far a recovery is, in the same words wherever it is shown.
pub fn progress(reports: &Reports) -> String {
    let done =
        format!("{} of {} reported", reports.done.len(), counted(reports.all().len(), "node"));
    if reports.silent.is_empty() {
        done
    } else {
        format!("{done}, waiting for {}", names(&reports.silent))
    }
}

/// The first of these nodes, and the number of the others.
pub fn names(nodes: &[v1::Node]) -> String {
    some_of(nodes.iter().map(node_name))
}
