//! Reloads certificate, key and CA when their files are replaced.
//!
//! Changes are found by content, not by modification time: Kubernetes replaces links in a volume,
//! and clocks can step. If the new files are invalid, the previous ones stay in use. The files are
//! only a few KiB, so they are read when a connection is opened, without a thread of their own.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::identity::Role;
use crate::material::{Material, NodeRoots};
use crate::pem::{Pem, Source};

/// Shortest time between two reads of the files.
const INTERVAL: Duration = Duration::from_secs(1);

/// The certificate in use, with its files.
#[derive(Debug)]
pub(crate) struct Reload {
    source: Source,
    pub(crate) nodes: NodeRoots,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    current: Arc<Material>,
    /// The texts that `current` was parsed from.
    pem: Pem,
    looked: Instant,
    bad: Option<Bad>,
}

/// The error of the last read, if the new files were invalid.
#[derive(Debug, PartialEq, Eq)]
struct Bad {
    why: String,
    logged: bool,
}

impl Reload {
    pub(crate) fn new(source: Source) -> Result<Reload, Error> {
        let pem = source.read()?;
        let nodes = NodeRoots::default();
        let current = Arc::new(Material::new(&pem, &nodes)?);
        let state = State { current, pem, looked: Instant::now(), bad: None };
        Ok(Reload { source, nodes, state: Mutex::new(state) })
    }

    /// The certificate to use now. Reads the files again if it is time.
    pub(crate) fn current(&self) -> Arc<Material> {
        self.look(Instant::now())
    }

    /// The certificate in use, without reading the files.
    pub(crate) fn last(&self) -> Arc<Material> {
        self.lock().current.clone()
    }

    fn look(&self, now: Instant) -> Arc<Material> {
        let mut state = self.lock();
        if now.saturating_duration_since(state.looked) >= INTERVAL {
            state.looked = now;
            state.refresh(&self.source, &self.nodes);
        }
        state.current.clone()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        // No code panics while it holds the lock, so the value is always complete.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn refresh(&mut self, source: &Source, nodes: &NodeRoots) {
        let read = match source.read() {
            Ok(pem) if pem == self.pem => {
                self.bad = None;
                return;
            }
            Ok(pem) => self.successor(&pem, nodes).map(|material| (pem, material)),
            Err(error) => Err(error),
        };
        match read {
            Ok((pem, material)) => {
                tracing::info!(
                    identity = %material.identity,
                    expires = %material.expires,
                    file = %material.certificate_file,
                    "certificate replaced"
                );
                *self = State { current: Arc::new(material), pem, looked: self.looked, bad: None };
            }
            Err(error) => self.complain(&error),
        }
    }

    /// Parses the new texts, and checks that the identity may change like this. A replica keeps its
    /// role and name. Other processes keep their role only, so that a node can change from the
    /// shared certificate to one of its own.
    fn successor(&self, pem: &Pem, nodes: &NodeRoots) -> Result<Material, Error> {
        let material = Material::new(pem, nodes)?;
        let (found, was) = (&material.identity, &self.current.identity);
        let renamed = was.role() == Role::Peer && found.name() != was.name();
        if found.role() != was.role() || renamed {
            return Err(Error::Changed {
                file: material.certificate_file,
                found: material.identity,
                was: was.clone(),
            });
        }
        Ok(material)
    }

    /// Logs an error once, and only after two reads have failed alike: the first may have been in
    /// the middle of a replacement.
    fn complain(&mut self, error: &Error) {
        // The debug form lacks the current time, which some error texts include.
        let why = format!("{error:?}");
        match &mut self.bad {
            Some(bad) if bad.why == why => {
                if !bad.logged {
                    bad.logged = true;
                    tracing::error!(
                        %error,
                        in_force = %self.current.identity,
                        expires = %self.current.expires,
                        "new certificate is invalid: the previous one stays in use"
                    );
                }
            }
            _ => self.bad = Some(Bad { why, logged: false }),
        }
    }
}
