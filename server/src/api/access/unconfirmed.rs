//! A recovery from old settings may have lost revocations. So the older certificates of people and tools wait until the
//! recovering admin confirms them (docs/operate/certificates.md#after-a-recovery).
//!
//! That is stored as a revocation of [`UNCONFIRMED`], whose note ends with that admin's key. It is listed, backed up and undone
//! like any other.

use quorate_proto::storage::v1::Revoke;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::State;
use quorate_tls::{Credential, Fingerprint, Subject, UNCONFIRMED};
use tonic::Status;

use crate::api::edge::{Call, Edge};
use crate::runtime::Runtime;

/// Makes the certificates wait, except the caller's, if the cluster is recovering. Returns whether they do.
pub(in crate::api) async fn begin<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
) -> Result<bool, Status> {
    let can_wait = |state: &State| state.has_version_5() && state.cluster().recovering.is_some();
    let key = call.caller.and_then(|it| it.key).filter(|_| edge.replica.machine.read(can_wait));
    let Some(key) = key else { return Ok(false) };
    edge.write(Command::Revoke(all_but(key)), call).await?;
    Ok(true)
}

/// The command that leaves only this key.
fn all_but(key: Fingerprint) -> Revoke {
    let note = format!("older certificates of people and tools, except {}", Subject::Key(key));
    let request = v1::RevokeRequest { subject: UNCONFIRMED.to_owned(), note, undo: false };
    Revoke { request: Some(request), serial: 0 }
}

/// Whether a certificate waits. The replica that the caller reaches decides that, since only it sees the certificate.
pub(super) fn waits(state: &State, credential: &Credential) -> bool {
    let Some((valid_from, key)) = credential.valid_from.zip(credential.key) else { return false };
    state.revocations().get(UNCONFIRMED).is_some_and(|since| {
        // A backup's own wait must not keep out the admin who recovers from it.
        state.cluster().recovering.is_none_or(|began| since.revision > began)
            && valid_from.unix() <= since.wall_ms / 1_000
            && !since.note.ends_with(&key.to_string())
    })
}
