//! The progress of a run, on standard error.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::time::Duration;

use parking_lot::Mutex;

use crate::history::event::{Phase, What};
use crate::history::record::Recorder;
use crate::report::run::seconds;

/// Prints lines about recorded calls and current faults.
#[derive(Debug)]
pub struct Progress {
    recorder: Recorder,
    seen: Mutex<Seen>,
    colours: bool,
}

#[derive(Debug, Default)]
struct Seen {
    events: usize,
    ok: u64,
    fail: u64,
    info: u64,
    in_force: BTreeMap<u32, String>,
}

impl Progress {
    /// The time between two lines.
    pub const EVERY: Duration = Duration::from_secs(5);

    /// For the events of a recorder.
    pub fn new(recorder: Recorder) -> Progress {
        let colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        Progress { recorder, seen: Mutex::default(), colours }
    }

    /// Prints how many calls have ended how, and which faults are in force.
    pub fn line(&self) {
        let line = self.text();
        print(&line);
    }

    fn text(&self) -> String {
        let mut seen = self.seen.lock();
        seen.update(&self.recorder);
        let faults: Vec<&str> = seen.in_force.values().map(String::as_str).collect();
        let faults = faults.join(", ");
        let faults = if self.colours && !faults.is_empty() {
            format!("\x1b[33m{faults}\x1b[0m")
        } else {
            faults
        };
        let line = format!(
            "{:>6.1} s  {:>6} ok {:>5} fail {:>5} info  {faults}",
            seconds(self.recorder.now()),
            seen.ok,
            seen.fail,
            seen.info
        );
        line.trim_end().to_owned()
    }
}

impl Seen {
    fn update(&mut self, recorder: &Recorder) {
        for event in recorder.events_from(self.events) {
            self.events += 1;
            match event.what {
                What::Invoke(_) => {}
                What::Ok(_) => self.ok += 1,
                What::Fail(_) => self.fail += 1,
                What::Info(_) => self.info += 1,
                What::Fault(fault) if fault.phase == Phase::Begin => {
                    let text = format!("{} ({})", fault.fault, fault.targets.join(", "));
                    self.in_force.insert(fault.number, text);
                }
                What::Fault(fault) => {
                    self.in_force.remove(&fault.number);
                }
            }
        }
    }
}

/// Prints a note, such as the phase of the run that begins.
pub fn note(text: &str) {
    print(&format!("          {text}"));
}

fn print(line: &str) {
    // If it is closed, nobody reads the progress.
    drop(writeln!(std::io::stderr(), "{line}"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::call::{Answer, Call, Refused, Revision, Stamp, Unknown};
    use crate::history::event::{Fault, Nemesis, Process};
    use crate::history::owner::Owner;

    #[test]
    fn calls_are_counted_and_current_faults_are_shown() {
        let recorder = Recorder::start();
        let progress =
            Progress { recorder: recorder.clone(), seen: Mutex::default(), colours: false };
        let owner = Owner::new("n", "w", "c", "i");
        let f = "release".to_owned();
        let invoke = || {
            What::Invoke(Call::Release { owner: owner.clone(), stamp: Stamp { epoch: 1, at: 1 } })
        };
        let revision = Revision { index: 1, position: 0 };
        let ends = [
            What::Ok(Answer::Release { revision, addresses: Vec::new() }),
            What::Fail(Refused {
                f: f.clone(),
                reason: String::new(),
                decided: false,
                message: String::new(),
            }),
            What::Info(Unknown { f, message: String::new() }),
        ];
        for (process, end) in (0..).zip(ends) {
            recorder.record(Process::Client(process), invoke());
            recorder.record(Process::Client(process), end);
        }
        let fault = |phase| Fault {
            fault: "kill-leader".to_owned(),
            number: 3,
            phase,
            targets: vec!["quorate-1".to_owned()],
            evidence: String::new(),
            in_force: true,
        };
        recorder.record(Process::Nemesis(Nemesis::Nemesis), What::Fault(fault(Phase::Begin)));
        let text = progress.text();
        assert!(text.contains("1 ok     1 fail     1 info  kill-leader (quorate-1)"), "{text}");
        recorder.record(Process::Nemesis(Nemesis::Nemesis), What::Fault(fault(Phase::End)));
        let text = progress.text();
        assert!(text.ends_with("1 info"), "{text}");
    }
}
