//! Whether this machine has made an attachment, and in which boot.

/// A machine in one of its boots. Either id is empty if it is unknown.
#[derive(Clone, Copy, Debug)]
pub struct Machine<'a> {
    /// Its machine id.
    pub id: &'a str,
    /// The kernel's boot id.
    pub boot_id: &'a str,
}

/// Where an attachment was made, seen from a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MadeIn {
    /// On this machine, since its last boot.
    ThisBoot,
    /// On this machine, before its last boot.
    EarlierBoot,
    /// On this machine, but a boot id is missing.
    UnknownBoot,
    /// With another machine id or none, and in another boot.
    OtherMachine,
    /// With another machine id or none. Its boot id is missing, or is the present one, as after a copy with memory.
    TwinMachine,
}

impl Machine<'_> {
    /// Where an attachment was made that has the ids of `maker`. Without a machine id, only this boot's id shows that it was here.
    pub fn origin_of(self, maker: Machine<'_>) -> MadeIn {
        let are_boots_known = !self.boot_id.is_empty() && !maker.boot_id.is_empty();
        let is_same_boot = are_boots_known.then_some(self.boot_id == maker.boot_id);
        let is_same_machine = match maker.id {
            "" => is_same_boot == Some(true),
            id => id == self.id,
        };
        match (is_same_machine, is_same_boot) {
            (true, Some(true)) => MadeIn::ThisBoot,
            (true, Some(false)) => MadeIn::EarlierBoot,
            (true, None) => MadeIn::UnknownBoot,
            (false, Some(false)) => MadeIn::OtherMachine,
            (false, _) => MadeIn::TwinMachine,
        }
    }
}
