//! A task that records its own operations, for workloads whose clients are more than a generator of calls.

use quorate_client::{CallError, Effect};
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::client::{STRIDE, refused};
use crate::history::call::{Answer, Call, Refused, Unknown};
use crate::history::event::{Process, What};
use crate::history::record::Recorder;
use crate::history::site::Act;

/// A task's process in the history, and its random numbers.
pub(super) struct Task {
    pub(super) rng: StdRng,
    recorder: Recorder,
    process: u32,
    name: &'static str,
}

impl Task {
    /// Each task of a run needs a `process` of its own.
    pub(super) fn new(recorder: &Recorder, seed: u64, process: u32) -> Task {
        let rng = StdRng::seed_from_u64(seed ^ (u64::from(process + 1) << 32));
        Task { rng, recorder: recorder.clone(), process, name: "" }
    }

    pub(super) fn begin(&mut self, act: Act) {
        self.name = act.name();
        self.record(What::Invoke(Call::Site(act)));
    }

    pub(super) fn succeed(&self, answer: Answer) {
        self.record(What::Ok(answer));
    }

    pub(super) fn fail(&self, message: String) {
        let (f, reason) = (self.name.to_owned(), String::new());
        self.record(What::Fail(Refused { f, reason, decided: false, message }));
    }

    /// Ends an operation that may have had an effect.
    pub(super) fn give_up(&mut self, message: String) {
        self.record(What::Info(Unknown { f: self.name.to_owned(), message }));
        self.process = self.process.wrapping_add(STRIDE);
    }

    /// Ends an operation that was one call.
    pub(super) fn end(&mut self, answer: Result<Answer, &CallError>) {
        match answer {
            Ok(answer) => self.succeed(answer),
            Err(error) if error.effect == Effect::Unknown => self.give_up(error.to_string()),
            Err(error) => self.record(What::Fail(refused(self.name, error))),
        }
    }

    fn record(&self, what: What) {
        self.recorder.record(Process::Client(self.process), what);
    }
}
