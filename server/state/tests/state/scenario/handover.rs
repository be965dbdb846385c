//! The commands of handovers. Revisions are the present ones, unless `if-revision=` is given.
//!
//! - `handover CIDR [part=A,B] [importing] [returned] [end] [checked-by=CLUSTER [skip=N,M]]`: the
//!   nodes must have checked since the last change of the handover. With `new`, no revision is named.
//! - `import ADDRESS/LENGTH … container=C [routers=A,B]`
//! - `confirm ADDRESS/LENGTH … container=C [replaces=C,D] [routers=A,B]`
//! - `checked NODE [at=REVISION]`: the status of an agent. Prints whether it has news for the log.
//! - `service ADDRESS/LENGTH …`: whether the cluster wants to know who has these addresses.
//! - `duplicates [stopped=C,D] [unrecorded=A container=C]`: the addresses of several running pods.

use std::collections::BTreeMap;

use quorate_state::AddressUser;
use quorate_state::command::{
    CheckedBy, Command, Confirm, Confirmation, Foreign, HandoverSpec, ReportedAddress,
};
use quorate_state::record::Origin;
use quorate_state::types::{AddressKey, AttachmentKey};

use super::command::{attachment, boot, if_revision, node, pod, revision};
use super::words::{Words, network, networks, parse};
use super::{Runner, show};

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
        let stored = stored.filter(|_| !words.has("new")).map(|one| one.revision);
        let skipped = words.list("skip")?.into_iter().collect();
        let checked_by = words.text("checked-by").map(|cluster| CheckedBy {
            cluster: cluster.to_owned(),
            since: stored.unwrap_or_default(),
            skipped,
        });
        let if_revision = if_revision(words)?.or(stored);
        Ok(Command::SetHandover { spec, if_revision, end: words.has("end"), checked_by })
    }

    /// Applies the check even if a leader would leave it out.
    pub(super) fn checked(&mut self, words: &Words<'_>) -> Result<String, String> {
        let node = node(words.plain(0)?);
        let revision = revision(words, "at")?.unwrap_or(self.state.cluster().revision);
        let is_news = self.state.lacks_check(&node, revision);
        self.apply(Command::AgentChecked { node, revision })?;
        Ok(if is_news { "news" } else { "nothing new" }.to_owned())
    }

    pub(super) fn service(&self, words: &Words<'_>) -> Result<String, String> {
        let addresses = foreign(words)?.addresses;
        Ok(show::join(addresses.iter().map(|one| format!("{:?}", self.state.service(one)))))
    }

    pub(super) fn duplicates(&self, words: &Words<'_>) -> Result<String, String> {
        let stopped: Vec<String> = words.list("stopped")?;
        let user = AddressUser {
            attachment: attachment(words),
            pod: pod(words),
            origin: Origin::Given,
            is_only_in_backup: false,
        };
        let place = |address| AddressKey { space: words.text_or("space", "default"), address };
        let unrecorded = words.list("unrecorded")?.into_iter();
        let unrecorded: BTreeMap<_, _> =
            unrecorded.map(|address| (place(address), vec![user.clone()])).collect();
        let found = self.state.duplicates(&unrecorded, |key| stopped.contains(&key.container_id));
        Ok(show::duplicates(found))
    }

    fn confirm(&self, words: &Words<'_>) -> Result<Command, String> {
        let (stamp, revision) = (self.stamp(words)?, if_revision(words)?);
        let replaces = words.list("replaces")?.into_iter().map(|container_id| {
            let key = AttachmentKey { container_id, ..attachment(words) };
            let present = self.state.allocation(&key).map(|held| held.revision);
            (key, revision.or(present).unwrap_or_default())
        });
        let replaces = replaces.collect();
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
    let reported = |text| {
        Ok(ReportedAddress { space: words.text_or("space", "default"), address: parse(text)? })
    };
    let addresses = words.all_plain().map(reported).collect::<Result<_, String>>()?;
    let (attachment, routers) = (attachment(words), words.list("routers")?);
    Ok(Foreign { attachment, pod: pod(words), addresses, routers, ..Foreign::default() })
}
