//! `quoratectl certs revoke`

use std::path::{Path, PathBuf};

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::Message;
use quorate_ctl_core::{certs, query};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_tls::{Role, Subject};

use crate::filter::note_unknown_cluster;
use crate::verb::Verb;

const REVOKE_HELP: &str = "\
Refuse the certificates of a node, a person or a tool

Every replica refuses them within seconds, and closes their connections. No address is released.

  admin/alice        every certificate of that identity, also later ones
  node/CLUSTER/NAME  that node, which cannot enrol again until --undo
  cluster/NAME       the jobs, controller and enrolled nodes of that cluster
  --file FILE        only the key of that certificate

A restore loses the revocations that were made after its backup: see certs confirm. The replicas' setting --refuse, or tls.refuse in the \
chart, takes the same subjects and outlasts that.";

/// Refuse the certificates of a node, a person or a tool
#[derive(Debug, Args)]
#[command(long_about = REVOKE_HELP, after_help = "Example:\n  quoratectl certs revoke admin/alice --note stolen")]
pub(crate) struct Revoke {
    /// ROLE/NAME, or sha256:HASH of a key
    #[arg(required_unless_present = "file")]
    subject: Option<Subject>,
    /// Revoke the key of the certificate in this file
    #[arg(long, value_name = "FILE", conflicts_with = "subject")]
    file: Option<PathBuf>,
    /// Why, for certs revoked
    #[arg(long, value_name = "TEXT", conflicts_with = "undo")]
    note: Option<String>,
    /// Accept the subject again. Its certificates work again, but a node that was revoked by name must enrol again
    #[arg(long)]
    undo: bool,
}

impl Verb for Revoke {
    async fn run(self, options: &Options) -> Result<()> {
        let Revoke { subject, file, note, undo } = self;
        let subject = subject.map_or_else(|| key_of(&file.unwrap_or_default()), Ok)?;
        let session = connect(options).await?;
        let warning = if undo { after_undo(&subject) } else { warning(&session, &subject).await? };
        let request = v1::RevokeRequest {
            subject: subject.to_string(),
            note: note.unwrap_or_default(),
            undo,
        };
        let answer = session.client.revoke(request, session.budget()).await;
        answer.map_err(Error::call(if undo {
            "the revocation was not undone"
        } else {
            "the certificate was not revoked"
        }))?;
        warning.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
        let state = if undo { "no longer revoked" } else { "revoked" };
        output::write(session.output, &Message(format!("{subject} is {state}")))
    }
}

fn key_of(file: &Path) -> Result<Subject> {
    let mut all = certs::read(file)?;
    let first_holder = all.iter().position(|one| one.identity.is_some());
    let certificate = all.swap_remove(first_holder.unwrap_or(0));
    if all.iter().any(|other| other.identity.is_some()) {
        return Err(Error::Usage(
            "--file has the certificates of several holders: revoke them one by one",
        ));
    }
    if certificate.identity.as_ref().is_none_or(|holder| holder.role() == Role::Peer) {
        return Err(Error::Usage(
            "--file must have the certificate of a node, a person or a tool. For a replica or an authority, replace \
             the authority: see docs/operate/certificates.md in the manual",
        ));
    }
    Ok(certificate.key())
}

fn after_undo(subject: &Subject) -> Option<String> {
    let Subject::Holder(holder) = subject else { return None };
    holder.node().map(|(cluster, name)| {
        format!("if this node came by a join token, it needs a new one: `quoratectl node invite {cluster}/{name}`")
    })
}

/// Why revoking this subject may not stop the node that the operator means.
async fn warning(session: &Session, subject: &Subject) -> Result<Option<String>> {
    let Subject::Holder(holder) = subject else { return Ok(None) };
    if holder.role() == Role::Cluster && query::nodes_of(session, holder.name()).await?.is_empty() {
        note_unknown_cluster(holder.name());
    }
    if holder.is_shared() {
        let cluster = holder.cluster().unwrap_or("NAME");
        return Ok(Some(format!(
            "this ends only the shared certificate. For all enrolled nodes, revoke cluster/{cluster}"
        )));
    }
    let Some((cluster, name)) = holder.node() else {
        return Ok((holder.role() == Role::Node).then(|| {
            format!("this ends only certificates that name no cluster. For an enrolled node, revoke node/CLUSTER/{}", holder.name())
        }));
    };
    let nodes = query::nodes_of(session, cluster).await?;
    Ok(match nodes.iter().find(|node| node.is(cluster, name)).map(|node| node.certificate) {
        None => Some(format!(
            "node {cluster}/{name} has never called: check its name with `quoratectl node list`"
        )),
        Some(Some("shared")) => {
            Some("this node uses the shared certificate, which still works".to_owned())
        }
        Some(Some("provided")) => {
            Some(format!("if its certificate names no cluster, revoke node/{name} too"))
        }
        Some(_) => None,
    })
}
