//! An address that the cluster [doubts](v1::Doubt) is used only after a probe that has really run, or once the doubt has ended.

use std::time::Duration;

use quorate_bugs::planted;
use quorate_netconf::cni::Failure;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::v1::{self, DoubtCause};

use super::wire::{ANOTHER_ADDRESS, Known, Others};
use super::{Attempt, Call, checks};
use crate::clock::{Instant, sleep};
use crate::session::Session;
use crate::verbs::call_summary::CallSummary;
use crate::{failure, users};

/// The pause between two questions whether a doubt has ended.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// A question leaves this share of the ADD's time for an abort, and needs as much itself.
const FOR_ABORT: u32 = 16;

impl Call {
    /// Who else has the addresses. Fails with the doubt that remains.
    pub(super) async fn find_others(
        &self,
        session: &mut Session,
        allocation: &v1::Allocation,
        mut known: Known,
        summary: &mut CallSummary,
    ) -> Result<Others, v1::Doubt> {
        planted!(IgnoresDoubt => known.doubt = None);
        // No unknown pod has an address that an older sandbox of this pod still uses.
        known.doubt.take_if(|_| {
            let older = users::of_same_pod(&session.dir, &checks::record_of(allocation));
            older.is_some_and(|it| !it.is_restored)
        });
        if let Some(doubt) = &known.doubt {
            if doubt.cause() != DoubtCause::Overtaken
                && let told @ (Others::None | Others::Devices(_)) =
                    self.ask_wire(session, allocation, &known, summary).await
            {
                return Ok(told);
            }
            self.wait_for_agents(session, doubt.clone()).await?;
            known.doubt = None;
        }
        Ok(self.ask_wire(session, allocation, &known, summary).await)
    }

    /// Waits until the cluster has no doubt. Other causes than the agents' checks would outlast the ADD.
    async fn wait_for_agents(
        &self,
        session: &mut Session,
        mut doubt: v1::Doubt,
    ) -> Result<(), v1::Doubt> {
        let attachment = Some(self.attachment.to_wire());
        let request = v1::GetAttachmentRequest { caller: None, attachment };
        let for_abort = self.time_left() / FOR_ABORT;
        while doubt.cause() == DoubtCause::Agents && self.time_left() > ASK_EVERY + 2 * for_abort {
            sleep(ASK_EVERY).await;
            let deadline = Instant::now() + self.time_left().saturating_sub(for_abort);
            let answer = session
                .call(deadline, async |client, left| {
                    client.get_attachment(request.clone(), left).await
                })
                .await;
            match answer {
                Ok(v1::GetAttachmentResponse { allocation: Some(_), doubt: now, .. }) => {
                    match now {
                        Some(now) => doubt = now,
                        None => return Ok(()),
                    }
                }
                // A DEL has come.
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(%error, "cannot ask whether the doubt has ended");
                    break;
                }
            }
        }
        Err(doubt)
    }

    /// Aborts the ADD, since another pod may use its addresses.
    pub(super) async fn give_up(
        &self,
        session: &mut Session,
        doubt: &v1::Doubt,
        fresh: bool,
    ) -> Result<Attempt, Failure> {
        let v1::Doubt { remedy, details, .. } = doubt;
        let tries_again =
            doubt.cause() == DoubtCause::Overtaken && self.time_left() > ANOTHER_ADDRESS;
        let is_undone =
            fresh && self.undo(session, &[], (!tries_again).then_some(doubt)).await.is_some();
        if is_undone && tries_again {
            tracing::warn!("{details}; asking for another address");
            return Ok(Attempt::GaveWay);
        }
        Err(failure::of_node(IN_DOUBT, &self.pools, remedy, details))
    }

    pub(super) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}
