//! Whether a certificate that passed the handshake still counts.
//!
//! Each replica refuses what it knows to be revoked. Only the leader knows for certain whether an
//! enrolled node's certificate was replaced or has expired, and every call about addresses reaches it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_state::access::{AccessRefusal, CertificateId, Standing};
use quorate_state::types::{NodeKey, Revision};
use quorate_tls::{Credential, Moment, Role, Server, Shown};
use tokio::sync::watch;

use super::unconfirmed;
use crate::raft::replica::Replica;

/// How soon open connections notice a revocation, or that a CA is no longer trusted.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How soon they notice that a step of the wall clock has let their certificate expire.
const READ_CLOCK_EVERY: Duration = Duration::from_secs(10);

/// Why a certificate no longer counts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// An operator has revoked this subject.
    #[error("{}", revoked(.0))]
    Revoked(String),
    /// The setting `--refuse` has this subject.
    #[error(
        "the replicas' setting --refuse has {0}: use another certificate, enrol the node if it has the shared one, or change that setting"
    )]
    Refused(String),
    /// A recovery may have lost its revocation.
    #[error(
        "a recovery may have lost revocations, so this certificate waits. Ask the admin who has recovered the cluster to run \
         `quoratectl certs confirm`. If that admin's key is gone, issue a new admin certificate an hour or more after the recovery"
    )]
    Unconfirmed,
    /// The node has a newer one.
    #[error("{}", AccessRefusal::Replaced(.0.clone()))]
    Replaced(NodeKey),
    /// The node has not renewed it in time.
    #[error(
        "its certificate has expired. The node's agent renews it: check that it runs, and read its log"
    )]
    Expired,
}

/// Undoing is bad advice for a shared certificate: each node could act for all again.
fn revoked(subject: &str) -> String {
    if subject.ends_with('*') {
        return format!(
            "the shared certificate {subject} is revoked, so this node must enrol: see docs/operate/enrolment.md in the manual"
        );
    }
    AccessRefusal::Revoked(subject.to_owned()).to_string()
}

impl Invalid {
    /// The value of an error's metadata `certificate`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Invalid::Revoked(_) | Invalid::Refused(_) | Invalid::Unconfirmed => "revoked",
            Invalid::Replaced(_) => "replaced",
            Invalid::Expired => "expired",
        }
    }
}

/// Checks certificates against the state and the settings.
pub struct Validity {
    pub(super) replica: Replica,
    pub(super) refused: BTreeSet<String>,
    changes: watch::Sender<Changes>,
}

/// The changes that can end an open connection.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Changes {
    newest_revocation: Option<Revision>,
    /// How often a CA was removed.
    removals: u64,
}

impl fmt::Debug for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Validity").field("refused", &self.refused).finish_non_exhaustive()
    }
}

impl Validity {
    /// `refused` is the setting `--refuse`.
    pub fn new(replica: Replica, refused: &[String]) -> Validity {
        let refused = refused.iter().filter(|subject| !subject.is_empty()).cloned().collect();
        Validity { replica, refused, changes: watch::Sender::default() }
    }

    /// Wakes the open connections after each revocation and each removal of a CA, so that those of enrolled nodes need no timers.
    /// Never ends.
    pub async fn follow(self: Arc<Self>, server: Server) {
        let (mut trusted, mut removals) = (server.authorities(), 0);
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let trusted_before = std::mem::replace(&mut trusted, server.authorities());
            removals += u64::from(!trusted_before.is_subset(&trusted));
            let newest_revocation = self
                .replica
                .machine
                .read(|state| state.revocations().values().map(|one| one.revision).max());
            let now = Changes { newest_revocation, removals };
            self.changes.send_if_modified(|before| std::mem::replace(before, now) != now);
        }
    }

    /// Returns once a connection must end: when its certificate is revoked or has expired, or its CA is removed.
    pub(crate) async fn ended(
        self: Arc<Self>,
        server: Server,
        credential: Arc<Credential>,
        shown: Shown,
    ) {
        let mut changes = self.changes.subscribe();
        while self.check_revocation(&credential).is_ok() && server.accepts(&shown) {
            let expiry = async {
                let Some(last) = shown.expires() else { return std::future::pending().await };
                let left = Duration::from_secs(last.unix().saturating_sub(Moment::now().unix()));
                tokio::time::sleep(left.clamp(LOOK_EVERY, READ_CLOCK_EVERY)).await;
            };
            tokio::select! {
                _ = changes.changed() => {}
                () = expiry => {}
            }
        }
    }

    pub(super) fn check_revocation(&self, credential: &Credential) -> Result<(), Invalid> {
        // Replication must never depend on the state that it replicates.
        if credential.identity.role() == Role::Peer {
            return Ok(());
        }
        self.replica.machine.read(|state| {
            if self.refused.is_empty() && state.revocations().is_empty() {
                return Ok(());
            }
            for subject in credential.subjects().map(|subject| subject.to_string()) {
                if self.refused.contains(&subject) {
                    return Err(Invalid::Refused(subject));
                }
                if state.revocations().contains_key(&subject) {
                    return Err(Invalid::Revoked(subject));
                }
            }
            if unconfirmed::waits(state, credential) { Err(Invalid::Unconfirmed) } else { Ok(()) }
        })
    }

    /// Checks the certificate of an enrolled node; all others pass. Cluster time decides, and the
    /// wall clock only if the state has lost the certificate.
    pub(super) fn check_lifetime(&self, credential: &Credential) -> Result<(), Invalid> {
        let Some(((node, certificate), enrolled)) = enrolled(credential).zip(credential.enrolled)
        else {
            return Ok(());
        };
        let now = self.replica.cluster_time();
        let has_expired =
            self.replica.machine.read(|state| match state.standing(&node, &certificate) {
                Standing::Current(grant) | Standing::Previous(grant) => Ok(now >= grant.until),
                Standing::Unknown => Ok(Moment::now() > enrolled.expires),
                Standing::Ended => Err(Invalid::Replaced(node)),
            })?;
        if has_expired { Err(Invalid::Expired) } else { Ok(()) }
    }
}

/// The certificate of an enrolled node, as the state names it.
pub(in crate::api) fn enrolled(credential: &Credential) -> Option<(NodeKey, CertificateId)> {
    let (serial, (cluster, name)) = (credential.enrolled?.serial, credential.identity.node()?);
    let key = credential.key.map(|key| key.to_string()).unwrap_or_default();
    Some((
        NodeKey { cluster: cluster.to_owned(), name: name.to_owned() },
        CertificateId { serial, key },
    ))
}
