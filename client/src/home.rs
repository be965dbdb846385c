//! The one replica to which a long-lived client keeps a connection.

use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_proto::reason::Reason;
use rand::seq::IteratorRandom as _;

use crate::endpoint::Endpoint;
use crate::error::CallError;

#[derive(Debug, Default)]
pub(crate) struct Home(Mutex<Choice>);

#[derive(Debug, Default)]
struct Choice {
    home: Option<Endpoint>,
    /// The home that was given up last. It is not drawn again if there is another replica.
    left: Option<Endpoint>,
}

impl Home {
    /// The replica to ask first. If there is none yet, it is drawn, so that many clients spread evenly.
    pub(crate) fn get(&self, endpoints: &[Endpoint]) -> Option<Endpoint> {
        let Choice { home, left } = &mut *self.lock();
        if home.is_none() {
            let others = endpoints.iter().filter(|it| Some(*it) != left.as_ref());
            *home = others.choose(&mut rand::rng()).or(endpoints.first()).cloned();
        }
        home.clone()
    }

    /// Moves to the replica that has answered, and returns the new home.
    pub(crate) fn answered(&self, by: Endpoint) -> Option<Endpoint> {
        Some(self.lock().home.insert(by).clone())
    }

    /// Gives up the home if it may be the cause: its connection can be dead without a sign, and a
    /// replica that is cut off does not learn that a revocation has ended. Returns the home if it stays.
    pub(crate) fn failed(&self, error: &CallError) -> Option<Endpoint> {
        self.leave_if(|_| matches!(error.reason, None | Some(Reason::PermissionDenied)))
    }

    /// Gives up the home if it meets the condition. Returns the home if it stays.
    pub(crate) fn leave_if(&self, condition: impl FnOnce(&Endpoint) -> bool) -> Option<Endpoint> {
        let Choice { home, left } = &mut *self.lock();
        if let Some(old) = home.take_if(|it| condition(it)) {
            *left = Some(old);
        }
        home.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Choice> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
