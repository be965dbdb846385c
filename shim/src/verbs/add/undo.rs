//! Takes back an ADD that has failed, or that a DEL has met.

use quorate_proto::v1;

use super::Call;
use crate::ledger::End;
use crate::session::{EpochPolicy, Session};
use crate::spool::{self, Entry, PendingCall};

impl Call {
    /// Spools the abort of this ADD. Returns whether that succeeded.
    pub(super) fn spool_abort(&self, session: &mut Session) -> bool {
        let stamp = match session.stamp(EpochPolicy::Required) {
            Ok(stamp) => stamp,
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot spool the abort of this ADD; its addresses are released by the DEL"
                );
                return false;
            }
        };
        let entry = Entry {
            call: PendingCall::Abort,
            attachment: self.attachment.clone(),
            stamp,
            boot_id: session.boot_id.clone(),
            previous: Vec::new(),
        };
        match spool::put(&session.dir, &entry) {
            Ok(_name) => session.spooled = true,
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot spool the abort of this ADD; its addresses are released by the DEL"
                );
            }
        }
        session.spooled
    }

    /// After a DEL has met this ADD, only the cluster knows which came last. If the attachment has ended, this removes
    /// the record again and returns true. Without an answer the record stays for the agent.
    pub(super) async fn forget_if_ended(&self, session: &mut Session) -> bool {
        let held = session.held(&self.attachment, self.deadline).await;
        let has_ended = matches!(held, Ok(None));
        if has_ended {
            self.forget(session);
        }
        has_ended
    }

    /// Removes the record, unless a later ADD has replaced it.
    fn forget(&self, session: &mut Session) {
        if let Ok(stamp) = session.stamp(EpochPolicy::Required) {
            let (attachment, boot_id) = (&self.attachment, &session.boot_id);
            session.forget(&End { attachment, stamp, boot_id, released: &[] });
        }
    }

    /// Releases the addresses that this ADD has assigned and cannot use. Returns those of `answers` that the cluster keeps
    /// back, if it has answered. `doubt` is the one with which the ADD fails.
    pub(super) async fn undo(
        &self,
        session: &mut Session,
        answers: &[v1::ProbeAnswer],
        doubt: Option<&v1::Doubt>,
    ) -> Option<Vec<String>> {
        if self.is_claim() {
            // See `Record::must_go_before_release`.
            self.forget(session);
        }
        let wire = self.attachment.to_wire();
        let boot_id = session.boot_id.clone();
        let answer = session
            .stamped(EpochPolicy::Required, self.deadline, async |client, stamp, left| {
                let request = v1::AbortRequest {
                    caller: None,
                    attachment: Some(wire.clone()),
                    stamp: Some(stamp),
                    spooled: false,
                    boot_id: boot_id.clone(),
                    answers: answers.to_vec(),
                    doubt: doubt.cloned(),
                };
                client.abort(request, left).await
            })
            .await;
        let forget = match &answer {
            Ok(response) => !response.released.is_empty(),
            Err(error) => {
                tracing::warn!(%error, "cannot deliver the abort of this ADD; spooling it");
                // The spooled abort replaces the ledger record.
                self.spool_abort(session)
            }
        };
        if forget {
            self.forget(session);
        }
        answer.ok().map(|response| response.kept_back)
    }
}
