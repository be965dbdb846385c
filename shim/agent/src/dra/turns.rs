//! Decides when a call may run the plugin.
//!
//! A call takes its stamp in its turn. So a release that ran after a later request for the same device would free an
//! address in use. DRANET sends the later request only after it has the answer to the release, or has closed its
//! connection. So it is enough that calls for one device run one at a time, and only while their caller waits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hyper::StatusCode;
use quorate_bugs::planted;
use quorate_shim::clock::{Instant, timeout_at};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

use super::CallFailure;
use super::caller::Caller;
use super::request::Device;

/// Most plugins of each verb that run at once. They count towards the agent's memory limit.
const MAX_PLUGINS: usize = 4;

/// Each verb has its own places, so that ADDs which wait for a majority do not keep releases from the spool.
#[derive(Clone, Copy, Debug)]
pub(super) enum Verb {
    Add,
    Del,
}

type DeviceLock = tokio::sync::Mutex<()>;

/// See the module.
#[derive(Debug)]
pub(super) struct Turns {
    /// The devices for which calls run or wait.
    devices: Mutex<BTreeMap<Device, Weak<DeviceLock>>>,
    adds: Arc<Semaphore>,
    dels: Arc<Semaphore>,
}

/// Lets a call run the plugin until it is dropped.
pub(super) type Turn = (OwnedMutexGuard<()>, OwnedSemaphorePermit);

impl Turns {
    /// No call gets a turn before [`Turns::open`].
    pub(super) fn new() -> Turns {
        let closed = || Arc::new(Semaphore::new(0));
        Turns { devices: Mutex::default(), adds: closed(), dels: closed() }
    }

    pub(super) fn open(&self) {
        self.adds.add_permits(MAX_PLUGINS);
        self.dels.add_permits(MAX_PLUGINS);
    }

    /// Waits for the calls before this one.
    ///
    /// # Errors
    /// If they last beyond `deadline`, or the caller has left.
    pub(super) async fn take(
        &self,
        verb: Verb,
        device: &Device,
        caller: &Caller,
        deadline: Instant,
    ) -> Result<Turn, CallFailure> {
        let places = match verb {
            Verb::Add => &self.adds,
            Verb::Del => &self.dels,
        };
        let waiting = async {
            let device = self.lock_of(device).lock_owned().await;
            Some((device, Arc::clone(places).acquire_owned().await.ok()?))
        };
        let unavailable = |message| CallFailure::new(StatusCode::SERVICE_UNAVAILABLE, message);
        let turn = timeout_at(deadline, waiting).await.ok().flatten().ok_or_else(|| {
            unavailable("earlier calls took all the time. Check with `quorate-agent status` that the servers answer")
        })?;
        planted!(RunsAbandonedRelease if matches!(verb, Verb::Del) => return Ok(turn));
        if caller.is_gone() {
            return Err(unavailable("the caller has left, so nothing was done"));
        }
        Ok(turn)
    }

    fn lock_of(&self, device: &Device) -> Arc<DeviceLock> {
        let mut devices = self.devices.lock().unwrap_or_else(PoisonError::into_inner);
        devices.retain(|_, lock| lock.strong_count() > 0);
        let lock = devices.get(device).and_then(Weak::upgrade).unwrap_or_default();
        devices.insert(device.clone(), Arc::downgrade(&lock));
        lock
    }
}
