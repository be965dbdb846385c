//! Names of the outcomes and rules that a sequence has reached.

use quorate_state::command::{Allocate, Command, DeclaredPool};
use quorate_state::types::{Kept, PoolKey};

use super::guest::is_namesake;
use super::{Expected, Given, Kind, Model, Resting};
use crate::sequence::names::{GROUP, returns_as};

/// What the random sequences must reach, besides each kind of refusal.
pub(crate) const EVERY_NAME: &[&str] = &[
    "fresh",
    "repeated",
    "released",
    "released nothing",
    "collected",
    "collected nothing",
    "retired",
    "retired nothing",
    "accepted",
    "accepted nothing",
    "retired epoch",
    "of two spaces",
    "full for others",
    "pool",
    "pool deleted",
    "reservation",
    "reservation deleted",
    "born",
    "version",
    "workloads",
    "both ways at once",
    "in its own space",
    "the other way before",
    "next hop in use",
    "by name",
    "reserved for it",
    "its own again",
    "waited for it",
    "waited for another",
    "shared",
    "repeated by a stranger",
    "repeated for another pod",
    "longest released",
    "taken over, moved",
    "taken over, others",
    "other network released",
    "below the floor",
    "shared under another name",
    "inherited",
    "passed on",
    "spare again",
    "guest's again",
    "has returned",
    "lowest rank first",
    "collected by boot",
    "labelled",
    "from a group",
    "new subnet",
    "subnet adopted",
    "subnet without a node",
    "subnet deleted",
    "subnets released",
    "no subnet released",
    "moved",
    "moved back",
];

impl Expected {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Expected::Allocated { fresh: true, .. } => "fresh",
            Expected::Allocated { fresh: false, .. } => "repeated",
            Expected::Released(freed) if freed.is_empty() => "released nothing",
            Expected::Released(_) => "released",
            Expected::Collected(gone) if gone.is_empty() => "collected nothing",
            Expected::Collected(_) => "collected",
            Expected::Retired(gone) if gone.is_empty() => "retired nothing",
            Expected::Retired(_) => "retired",
            Expected::Accepted(0) => "accepted nothing",
            Expected::Accepted(_) => "accepted",
            Expected::Pool(_) => "pool",
            Expected::Labelled(_) => "labelled",
            Expected::SubnetsReleased(all) if all.is_empty() => "no subnet released",
            Expected::SubnetsReleased(_) => "subnets released",
            Expected::PoolDeleted => "pool deleted",
            Expected::Reservation(_) => "reservation",
            Expected::ReservationDeleted => "reservation deleted",
            Expected::Initialized => "born",
            Expected::Version(_) => "version",
            Expected::Noted => "workloads",
            Expected::Refused(kind) => kind.into(),
        }
    }
}

/// The space of an attachment's first address.
fn given_space(model: &Model, ask: &Allocate) -> String {
    model.holdings[&ask.attachment].given[0].pool.space.clone()
}

impl Model {
    /// The rule by which a request got an address.
    fn how_given(&self, before: &Model, ask: &Allocate, given: &Given) -> &'static str {
        let (space, address) = (&given.pool.space, given.address);
        let resting = before.resting.get(&(space.clone(), address));
        let identity = returns_as(&ask.pod);
        let mut held = before.holdings.values().flat_map(|holding| &holding.given);
        let kept = held.find(|held| held.is(space, address)).and_then(|held| held.kept);
        let is_renamed =
            !before.owners(space, address).iter().any(|key| is_namesake(key, &ask.attachment));
        let is_passed_over = |rest: &Resting| {
            let mut others = self.resting.iter().filter(|(at, _)| given.subnet().contains(&at.1));
            others.any(|(_, other)| other.rank > rest.rank && other.released < rest.released)
        };
        match resting.filter(|_| before.rests_until(space, address) > self.clock) {
            _ if given.kept.is_some() => "inherited",
            _ if kept == Some(Kept::Spare) && before.is_only_kept(ask, space, address) => {
                "spare again"
            }
            _ if before.is_only_kept(ask, space, address) => "guest's again",
            _ if self.owners(space, address).len() > 1 && is_renamed => "shared under another name",
            _ if self.owners(space, address).len() > 1 => "shared",
            _ if ask.requested.contains(&address) => "by name",
            _ if before.reservation(space, address).is_some() => "reserved for it",
            Some(rest) if identity.is_some() && rest.waits_for == identity => "waited for it",
            Some(rest) if rest.waits_for.is_some() => "waited for another",
            Some(rest) if rest.attachment == ask.attachment || rest.pod_uid == ask.pod.uid => {
                "its own again"
            }
            Some(rest) if is_passed_over(rest) => "lowest rank first",
            Some(_) => "longest released",
            None => "in turn",
        }
    }

    /// The rules that any command can meet.
    pub(crate) fn side_effects(&self, before: &Model, command: &Command) -> Vec<&'static str> {
        let mut found = Vec::new();
        for (key, was) in &before.holdings {
            let now = self.holdings.get(key);
            let has_more = now.is_some_and(|now| now.given.len() > was.given.len());
            found.extend(match command {
                _ if has_more => Some("passed on"),
                Command::Collect(_) if now.is_none() && was.machine_id.is_empty() => {
                    Some("collected by boot")
                }
                _ => was.has_returned.then_some("has returned"),
            });
        }
        for key in
            self.pools.keys().filter(|key| !self.pools[key].spec.placement.former_name.is_empty())
        {
            found.extend(match before.pools.get(key) {
                None => Some("moved"),
                Some(was) => {
                    (!self.pools[key].spec.cidr.contains(&was.spec.cidr)).then_some("moved back")
                }
            });
        }
        for (key, was) in &before.pools {
            let (now, was_subnet) = (self.pools.get(key), before.parent(&was.spec).is_some());
            found.extend(match now.filter(|now| self.parent(&now.spec).is_some()) {
                Some(now) if now.spec.placement.nodes.is_empty() => Some("subnet without a node"),
                Some(now) => (now.is_made && !was_subnet).then_some("subnet adopted"),
                None => (was_subnet && now.is_none()).then_some("subnet deleted"),
            });
        }
        found
    }

    /// The rules that led to this outcome.
    pub(crate) fn how(
        &self,
        before: &Model,
        command: &Command,
        expected: &Expected,
    ) -> Vec<&'static str> {
        match (command, expected) {
            (Command::Allocate(ask), Expected::Allocated { addresses, fresh: true, .. }) => {
                let ended =
                    before.holdings.iter().find(|(key, _)| !self.holdings.contains_key(*key));
                let mut how = Vec::new();
                if let Some((_, old)) = ended {
                    let moved = old.own().map(|given| given.address).eq(addresses.clone());
                    how.push(if moved { "taken over, moved" } else { "taken over, others" });
                }
                for given in &self.holdings[&ask.attachment].given {
                    let space = &given.pool.space;
                    if *space != given_space(self, ask) {
                        how.push("of two spaces");
                    }
                    if space.starts_with("own:") {
                        how.push("in its own space");
                        let held =
                            |key: &PoolKey| key.space == ask.space && key.name == given.pool.name;
                        if before.pools.keys().any(held) {
                            how.push("the other way before");
                        }
                    }
                    let pool = &self.pools[&given.pool].spec;
                    how.extend((pool.placement.group == GROUP).then_some("from a group"));
                    let is_new =
                        self.parent(pool).is_some() && !before.pools.contains_key(&pool.key);
                    how.extend(is_new.then_some("new subnet"));
                    how.push(self.how_given(before, ask, given));
                }
                how
            }
            (Command::Allocate(ask), Expected::Allocated { fresh: false, .. })
                if self.holdings[&ask.attachment].pod != before.holdings[&ask.attachment].pod =>
            {
                vec!["repeated for another pod"]
            }
            (Command::Allocate(ask), Expected::Refused(Kind::AddressTaken(_)))
                if before.holdings.contains_key(&ask.attachment) =>
            {
                vec!["repeated by a stranger"]
            }
            (Command::Allocate(ask), Expected::Refused(Kind::BadRange))
                if before.request(ask).is_ok() =>
            {
                vec!["both ways at once"]
            }
            (
                Command::CreatePool(spec)
                | Command::UpdatePool { pool: DeclaredPool { spec, .. }, .. },
                Expected::Refused(Kind::GatewayInUse(address)),
            ) if spec.gateway != Some(*address) => vec!["next hop in use"],
            (Command::Release(ask), Expected::Released(freed))
                if !freed.is_empty() && !before.holdings.contains_key(&ask.attachment) =>
            {
                vec!["other network released"]
            }
            (Command::Allocate(ask), Expected::Refused(Kind::StaleEpoch(_)))
                if self.nodes[&ask.attachment.node].boot == ask.boot_id =>
            {
                vec!["retired epoch"]
            }
            (Command::Allocate(ask), Expected::Refused(Kind::Fenced(stamp)))
                if self.nodes[&ask.attachment.node].floor == *stamp =>
            {
                vec!["below the floor"]
            }
            _ => Vec::new(),
        }
    }
}
