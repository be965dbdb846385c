//! The commands of handovers. Revisions are the present ones, unless `if-revision=` is given.
//!
//! - `handover CIDR [part=A,B] [importing] [end]`
//! - `import ADDRESS/LENGTH … container=C`
//! - `confirm ADDRESS/LENGTH … container=C [replaces=C]`

use quorate_state::command::{Claimed, Command, Confirm, Confirmation, Foreign, HandoverSpec};
use quorate_state::types::AttachmentKey;

use super::Runner;
use super::command::{attachment, boot, if_revision, pod};
use super::words::{Words, network, networks, parse};

impl Runner {
    pub(super) fn of_handover(&self, words: &Words<'_>) -> Result<Command, String> {
        match words.verb {
            "import" => Ok(Command::Import(vec![foreign(words)?])),
            "confirm" => self.confirm(words),
            _ => self.set_handover(words),
        }
    }

    fn set_handover(&self, words: &Words<'_>) -> Result<Command, String> {
        let spec = HandoverSpec {
            space: words.text_or("space", "default"),
            cidr: network(words.plain(0)?)?,
            part: words.text("part").map_or(Ok(Vec::new()), networks)?,
            importing: words.has("importing"),
            progress: String::new(),
            returned: words.has("returned"),
        };
        let stored = self.state.handovers().find(|one| one.spec.cidr == spec.cidr);
        let if_revision = if_revision(words)?.or(stored.map(|one| one.revision));
        Ok(Command::SetHandover { spec, if_revision, end: words.has("end"), checked_by: None })
    }

    fn confirm(&self, words: &Words<'_>) -> Result<Command, String> {
        let (stamp, revision) = (self.stamp(words)?, if_revision(words)?);
        let replaces = words.text("replaces").map(|container| {
            let key = AttachmentKey { container_id: container.to_owned(), ..attachment(words) };
            let present = self.state.allocation(&key).map(|held| held.revision);
            (key, revision.or(present).unwrap_or_default())
        });
        let replaces = replaces.into_iter().collect();
        Ok(Command::ConfirmImports(Confirm {
            node: attachment(words).node,
            stamp,
            boot_id: boot(words, stamp),
            machine_id: words.text_or("machine", "m1"),
            confirmations: vec![Confirmation { replaces, foreign: foreign(words)? }],
        }))
    }
}

fn foreign(words: &Words<'_>) -> Result<Foreign, String> {
    let claimed =
        |text| Ok(Claimed { space: words.text_or("space", "default"), address: parse(text)? });
    let addresses = words.all_plain().map(claimed).collect::<Result<_, String>>()?;
    Ok(Foreign { attachment: attachment(words), pod: pod(words), addresses, ..Foreign::default() })
}
