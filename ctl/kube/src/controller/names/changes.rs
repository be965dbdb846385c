//! Follows Quorate's log of changes, for the addresses that come or go while their pod stays the same in Kubernetes.
//!
//! An address of a retired node can go to another pod after 5 s, so the next full round would be too late.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_client::{CallError, Effect};
use quorate_ctl_core::error::Error;
use quorate_proto::v1::{self, EventKind};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::super::mirror::{Listing, key};
use super::super::{Controller, GATHER};

/// The name of this part in messages and metrics.
const TASK: &str = "address_changes";
/// The leader sends something every second. One that hangs must be left before its successor assigns a released address.
const SILENCE: Duration = Duration::from_millis(1_500);
/// Most pods that are remembered between two rounds.
const MAX_CHANGED: usize = 10_000;

/// The pods whose addresses have changed since the last round.
#[derive(Default)]
pub(super) struct Changes {
    pods: BTreeSet<String>,
    are_unknown: bool,
}

impl Changes {
    /// Whether some were missed, so that any pod may have changed.
    pub(super) fn are_unknown(&self) -> bool {
        self.are_unknown
    }

    /// Whether one of these pods has changed.
    pub(super) fn touch<T>(&self, pods: &Listing<T>) -> bool {
        self.pods.iter().any(|pod| pods.contains_key(pod))
    }

    fn add(&mut self, pod: &v1::Pod) {
        if self.pods.len() < MAX_CHANGED {
            self.pods.insert(key(&pod.namespace, &pod.name));
        } else {
            self.are_unknown = true;
        }
    }
}

/// Watches for ever.
pub(super) async fn follow(controller: &Controller, changes: &watch::Sender<Changes>) {
    loop {
        let mut pause = GATHER;
        if let Err(error) = follow_once(controller, changes).await {
            let is_refused = error.effect == Effect::Refused;
            let retry = controller
                .end_round(TASK, Err(Error::call("changes of addresses cannot be watched")(error)));
            // Otherwise the client has already waited between its attempts.
            if is_refused {
                pause = retry;
            }
        }
        sleep(pause).await;
    }
}

/// Returns when the stream ends, as with its leader. A new one starts with a full round, so it needs no position.
async fn follow_once(
    controller: &Controller,
    changes: &watch::Sender<Changes>,
) -> Result<(), CallError> {
    let session = &controller.session;
    let kinds = EventKind::OF_OWNERS.map(i32::from).into();
    let filter =
        Some(v1::EventFilter { node: Some(controller.node("")), kinds, ..Default::default() });
    let stream =
        session.client.watch(v1::WatchRequest { filter, ..Default::default() }, session.budget());
    let mut stream = stream.await?;
    changes.send_modify(|changes| changes.are_unknown = true);
    while let Ok(Ok(Some(response))) = timeout(SILENCE, stream.message()).await {
        controller.health.record(TASK, None);
        changes.send_if_modified(|changes| {
            response.events.iter().flat_map(|event| &event.pod).for_each(|pod| changes.add(pod));
            !response.events.is_empty()
        });
    }
    // Without waiting for the next stream, which may first be asked of a leader that hangs.
    changes.send_modify(|changes| changes.are_unknown = true);
    Ok(())
}
