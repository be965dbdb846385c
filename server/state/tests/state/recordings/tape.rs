//! Records the commands of a generator, if `QUORATE_RECORD` names a folder for them.

use std::cell::RefCell;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;

use prost::Message as _;
use quorate_proto::storage::v1::Birth;
use quorate_server::codec;
use quorate_state::{At, Changes, Command, Outcome, State, VERSION};

use super::{Sequence, Step, encode, replay};

/// Longer sequences are cut, to keep the recordings small.
const MAX_STEPS: usize = 150;

thread_local! {
    static RECORDING: RefCell<Option<Recording>> = const { RefCell::new(None) };
}

/// Records one sequence, until it is dropped.
pub(crate) struct Tape(PathBuf);

impl Tape {
    pub(crate) fn start() -> Option<Tape> {
        let folder = std::env::var_os("QUORATE_RECORD")?;
        let states = vec![(0, State::new())];
        RECORDING.set(Some(Recording {
            steps: Vec::new(),
            states,
            last: At::default(),
            room: MAX_STEPS,
        }));
        Some(Tape(folder.into()))
    }

    /// Ends the sequence, because the state has changed in a way that no log entry has.
    pub(crate) fn cut() {
        RECORDING.with_borrow_mut(|recording| recording.iter_mut().for_each(|it| it.room = 0));
    }

    fn append(&self, name: &str, bytes: &[u8]) {
        let file = File::options().create(true).append(true).open(self.0.join(name));
        file.and_then(|mut file| file.write_all(bytes)).expect("the folder can be written");
    }
}

impl Drop for Tape {
    fn drop(&mut self) {
        let sequence = Sequence { steps: RECORDING.take().expect("one tape at a time").steps };
        self.append("sequences", &sequence.encode_length_delimited_to_vec());
        let line = replay::run(&sequence, VERSION) + "\n";
        self.append(&format!("version-{VERSION}"), line.as_bytes());
    }
}

pub(crate) trait OnTape {
    /// [`State::apply`], which also records the command while a [`Tape`] runs.
    fn apply_on_tape(&mut self, command: &Command, at: At) -> (Outcome, Changes);
}

impl OnTape for State {
    fn apply_on_tape(&mut self, command: &Command, at: At) -> (Outcome, Changes) {
        RECORDING.with_borrow_mut(|recording| {
            let Some(recording) = recording.as_mut().filter(|it| it.steps.len() < it.room) else {
                return self.apply(command, at);
            };
            recording.add(self, command, at);
            let applied = self.apply(command, at);
            recording.states.push((recording.length(), self.clone()));
            applied
        })
    }
}

struct Recording {
    steps: Vec<Step>,
    /// Every state so far, with the number of steps before it.
    states: Vec<(u32, State)>,
    last: At,
    /// Most steps.
    room: usize,
}

impl Recording {
    fn length(&self) -> u32 {
        u32::try_from(self.steps.len()).expect("at most MAX_STEPS")
    }

    fn add(&mut self, before: &State, command: &Command, at: At) {
        let (origin, restore, settings_only) = self.origin_of(before);
        let back_to = (origin != self.length() || restore.is_some()).then_some(origin);
        let mut entry = encode::command(command);
        // Generators also make commands that no leader would accept, such as one without a network.
        if codec::command::command(&entry).is_err() {
            if back_to.is_none() {
                return;
            }
            entry.command = None;
        }
        let last = std::mem::replace(&mut self.last, at);
        let difference = |now: u64, last| now.wrapping_sub(last).cast_signed();
        self.steps.push(Step {
            back_to,
            restore,
            settings_only,
            index: difference(at.revision.index, last.revision.index),
            clock_ns: difference(at.clock.0, last.clock.0),
            wall_ms: difference(at.wall_ms, last.wall_ms),
            command: entry,
        });
    }

    /// The number of steps after which the generator had this state, the restore if it has made one since, and whether
    /// that was of the settings alone.
    fn origin_of(&self, state: &State) -> (u32, Option<Birth>, bool) {
        let (cluster_id, incarnation) =
            (state.cluster().cluster_id.clone(), state.cluster().incarnation.clone());
        for (steps, earlier) in self.states.iter().rev() {
            if earlier.digest() == state.digest() {
                return (*steps, None, false);
            }
            for (mut restored, settings_only) in
                [(earlier.clone(), false), (crate::settings_of(earlier), true)]
            {
                restored.start_recovery(&cluster_id, &incarnation);
                if restored.digest() == state.digest() {
                    return (
                        *steps,
                        Some(Birth { cluster_id, incarnation, ..Birth::default() }),
                        settings_only,
                    );
                }
            }
        }
        panic!("the generator has changed its state without `apply_on_tape`");
    }
}
