//! `probe … [answers=A,B|all mac=N]`: an ADD with the words of `allocate`, which also prints the sources. If it gets one of the
//! addresses in `answers`, it is aborted as the plugin does that. `mac` is the number of the device.

use quorate_proto::mac::Mac;
use quorate_state::Done;
use quorate_state::command::{Allocate, Command, PoolChoice, ProbeAnswer, Release};
use quorate_state::outcome::AddressSource;
use quorate_state::outcome::Vacancy;
use quorate_state::record::Assigned;

use super::words::{Words, parse};
use super::{Runner, show};
use crate::recordings::OnTape as _;

impl Runner {
    pub(super) fn probe(&mut self, words: &Words<'_>) -> Result<String, String> {
        let command = self.allocate(&words.without(&["answers", "mac"]))?;
        let (outcome, changes) = self.state.apply_on_tape(&command, self.at());
        let mut text = show::outcome(&outcome, &changes);
        let (Command::Allocate(add), Ok(Done::Allocated { allocation, sources, vacancy, .. })) =
            (command, outcome)
        else {
            return Ok(text);
        };
        let known = match vacancy {
            Vacancy::Vacated => ", vacated",
            Vacancy::Unknown => "",
            Vacancy::InDoubt => ", in doubt",
        };
        text += &format!(" {sources:?}{known}");
        let [.., high, low] = parse::<u32>(&words.text_or("mac", "1"))?.to_be_bytes();
        let answering = words.text_or("answers", "");
        let mut answers = Vec::new();
        for (at, held) in allocation.own().enumerate() {
            if answering == "all"
                || answering.split(',').any(|it| it == held.address.addr().to_string())
            {
                let is_new = sources.get(at).is_none_or(|it| *it == AddressSource::New);
                answers.push(answer(&add, held, Mac([2, 0, 0, 0, high, low]), is_new));
            }
        }
        if !answers.is_empty() {
            let Allocate { attachment, stamp, boot_id, .. } = *add;
            self.index += 1;
            let abort = Release {
                attachment,
                stamp,
                boot_id,
                answers: answers.clone(),
                ..Release::default()
            };
            self.apply(Command::Abort(abort))?;
            let kept_back =
                answers.iter().filter(|it| self.state.has_answered(&it.space, it.address));
            text +=
                &format!(", aborted, kept back [{}]", show::join(kept_back.map(|it| it.address)));
        }
        Ok(text)
    }
}

fn answer(add: &Allocate, held: &Assigned, mac: Mac, is_new: bool) -> ProbeAnswer {
    let (first, last) = match add.slots[0].choices.first() {
        Some(PoolChoice::Inline(range)) => (range.first, range.last),
        _ => (None, None),
    };
    ProbeAnswer {
        space: held.pool.space.clone(),
        address: held.address.addr(),
        mac,
        is_new,
        first,
        last,
    }
}
