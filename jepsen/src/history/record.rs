//! Writes a history during a run.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use super::event::{Event, Nanos, Process, What};

/// Records the events of all clients and of the nemesis. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Recorder(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    start: Instant,
    events: Mutex<Vec<Event>>,
}

impl Recorder {
    /// An empty history that begins now.
    pub fn start() -> Recorder {
        Recorder(Arc::new(Inner { start: Instant::now(), events: Mutex::default() }))
    }

    /// The time since the start of the run.
    pub fn now(&self) -> Nanos {
        self.at(Instant::now())
    }

    /// The time of a moment by the same clock.
    pub fn at(&self, moment: Instant) -> Nanos {
        let since = moment.saturating_duration_since(self.0.start);
        u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
    }

    /// Adds an event. The time is read under the lock, so that the orders by index and by time are the same.
    pub fn record(&self, process: Process, what: What) {
        let mut events = self.0.events.lock();
        let index = events.len() as u64;
        events.push(Event { index, time: self.now(), process, what });
    }

    /// The events after the first `count`.
    pub fn events_from(&self, count: usize) -> Vec<Event> {
        self.0.events.lock().get(count..).unwrap_or_default().to_vec()
    }

    /// All events so far.
    pub fn events(&self) -> Vec<Event> {
        self.0.events.lock().clone()
    }
}
