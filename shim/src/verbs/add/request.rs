//! The request of an ADD, and what a failed one means.

use quorate_bugs::planted;
use quorate_client::{CallError, Effect, Reason};
use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::{Code, Failure};
use quorate_proto::v1;

use super::Call;
use crate::failure;
use crate::machine::epoch;
use crate::session::{self, EpochPolicy, Reached, Session, StampedError};

/// Most older sandboxes that one ADD names. More than one is needed if a late ADD of another one comes in between.
const MAX_REPLACED_SANDBOXES: u32 = 3;

impl Call {
    pub(super) fn request(
        &self,
        session: &Session,
        args: Args,
        netns: v1::Netns,
    ) -> v1::AllocateRequest {
        v1::AllocateRequest {
            attachment: Some(self.attachment.to_wire()),
            netns: Some(netns),
            boot_id: session.boot_id.clone(),
            machine_id: session.node.machine_id.clone(),
            replaces: Some(String::new()),
            is_in_ledger: session.dir.ledger().join(self.attachment.file_name()).exists(),
            ..self.addressing.request(args)
        }
    }

    /// Sends the ADD. If an older sandbox of the pod has the addresses, sends it again with that sandbox's id: this
    /// shows the cluster that the ADD is not a late one from before the node was restored from a snapshot.
    pub(super) async fn allocate(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
    ) -> Result<v1::AllocateResponse, StampedError> {
        let mut answer = self.send(session, request).await;
        // Another claim of the pod is not an older sandbox: it goes on using its addresses.
        if self.is_claim() {
            return answer;
        }
        for _replaced in 0..MAX_REPLACED_SANDBOXES {
            let Err(StampedError::Call(refusal)) = &answer else { break };
            let Some(older) = refusal.metadata.get("replaces").cloned() else { break };
            let is_unknown = refusal.effect == Effect::Unknown;
            let request = v1::AllocateRequest { replaces: Some(older), ..request.clone() };
            answer = self.send(session, &request).await;
            if let (true, Err(StampedError::Call(error))) = (is_unknown, &mut answer) {
                error.effect = Effect::Unknown;
            }
        }
        answer
    }

    async fn send(
        &self,
        session: &mut Session,
        request: &v1::AllocateRequest,
    ) -> Result<v1::AllocateResponse, StampedError> {
        session
            .stamped(EpochPolicy::Required, self.deadline, async |client, stamp, left| {
                let request = v1::AllocateRequest { stamp: Some(stamp), ..request.clone() };
                client.allocate(request, left).await
            })
            .await
    }

    /// Turns a failed request into a CNI error. If the request may have taken effect, its abort is spooled first, so
    /// that the address is released later.
    pub(super) fn judge(
        &self,
        session: &mut Session,
        answer: Result<v1::AllocateResponse, StampedError>,
    ) -> Result<v1::AllocateResponse, Failure> {
        match answer {
            Ok(response) => Ok(response),
            Err(StampedError::Epoch(error)) => Err(self.epoch_failure(&error)),
            Err(StampedError::Call(error)) => {
                planted!(AddressOnTimeout if error.effect != Effect::Refused => return Ok(crate::planted::guess(&self.attachment)));
                if error.effect == Effect::Unknown {
                    self.spool_abort(session);
                }
                Err(self.call_failure(session, &error))
            }
        }
    }

    pub(super) fn call_failure(&self, session: &Session, error: &CallError) -> Failure {
        if self.is_claim() && error.reason == Some(Reason::Superseded) {
            let remedy = "give each claim of this device its own profile";
            let text = "another claim of this pod has the same device and profile, and both would get one address";
            let refusal = failure::of_node("ADDRESS_TAKEN", &self.pools, remedy, &text);
            return Failure { code: Code::AddressTaken, ..refusal };
        }
        let is_cut_short = self.is_cut_short && session::reached(error) == Reached::NoMajority;
        failure::of_add(error, &self.pools, is_cut_short.then(|| session.breaker.closes_in()))
    }

    pub(super) fn epoch_failure(&self, error: &epoch::Error) -> Failure {
        failure::of_node("EPOCH", &self.pools, error.remedy(), error)
    }
}
