//! Ends attachments.

use quorate_state::command::{Collect, Release};
use quorate_state::record::Rank;
use quorate_state::types::{AddressKey, AttachmentKey, Kept, Revision, Stamp};

use super::workload::identity_of_one;
use super::{Expected, FENCE_MS, Holding, Kind, Model, NANOS_A_MS, Resting};
use crate::sequence::names::{UNKNOWN, returns_as};

impl Model {
    pub(super) fn release(&mut self, ask: &Release) -> Expected {
        let asked = &ask.attachment;
        let found: Vec<AttachmentKey> = if self.holdings.contains_key(asked) {
            vec![asked.clone()]
        } else if self.ended.contains(asked) {
            Vec::new()
        } else {
            self.holdings
                .keys()
                .filter(|key| {
                    key.node == asked.node
                        && key.container_id == asked.container_id
                        && key.ifname == asked.ifname
                        && self.holds_one_of(key, &ask.previous)
                })
                .cloned()
                .collect()
        };
        let mut freed = Vec::new();
        for key in found {
            if self.holdings[&key].latest <= ask.stamp {
                let own = self.holdings[&key].own().filter(|_| ask.was_alone && self.version >= 5);
                self.vacated.extend(own.map(|given| (given.pool.space.clone(), given.address)));
                freed.extend(self.end(&key));
                self.fence(&key, ask.stamp);
            }
        }
        self.fence(asked, ask.stamp);
        freed.sort_unstable();
        Expected::Released(freed)
    }

    fn holds_one_of(&self, key: &AttachmentKey, previous: &[std::net::IpAddr]) -> bool {
        self.holdings[key].own().any(|given| previous.contains(&given.address))
    }

    pub(super) fn abort(&mut self, ask: &Release) -> Expected {
        let undo = self
            .holdings
            .get(&ask.attachment)
            .is_some_and(|h| h.made == ask.stamp && h.latest == ask.stamp);
        let mut freed = Vec::new();
        if undo {
            let aborted = self.holdings[&ask.attachment].clone();
            freed = self.end(&ask.attachment);
            ask.answers.iter().for_each(|answer| self.answer(&ask.attachment, &aborted, answer));
            self.fence(&ask.attachment, ask.stamp);
        } else {
            self.fence_add(&ask.attachment, ask.stamp);
        }
        freed.sort_unstable();
        Expected::Released(freed)
    }

    pub(super) fn collect(&mut self, ask: &Collect) -> Expected {
        let mut gone = Vec::new();
        for (key, revision) in &ask.victims {
            let dead = key.node == ask.node
                && self.holdings.get(key).is_some_and(|h| {
                    h.revision == *revision
                        && h.latest <= ask.stamp
                        && match h.machine_id.as_str() {
                            "" => h.boot_id == ask.boot_id,
                            id => id == ask.machine_id,
                        }
                });
            if dead {
                self.end(key);
                self.fence(key, ask.stamp);
                gone.push(key.clone());
            }
        }
        gone.sort_unstable();
        Expected::Collected(gone)
    }

    pub(super) fn release_address(
        &mut self,
        place: &AddressKey,
        key: &AttachmentKey,
        revision: Revision,
    ) -> Result<Expected, Kind> {
        if !self.owners(&place.space, place.address).contains(&key)
            || self.holdings[key].revision != revision
        {
            return Err(Kind::RevisionMismatch);
        }
        self.fence(key, self.holdings[key].latest);
        let mut freed = self.end_as(key, true);
        freed.sort_unstable();
        Ok(Expected::Released(freed))
    }

    /// Ends an attachment, and returns the addresses of its interface.
    pub(super) fn end(&mut self, key: &AttachmentKey) -> Vec<std::net::IpAddr> {
        self.end_as(key, false)
    }

    /// The same, also if its pod may still run.
    pub(super) fn end_as(
        &mut self,
        key: &AttachmentKey,
        may_be_used: bool,
    ) -> Vec<std::net::IpAddr> {
        let holding = self.holdings.remove(key).expect("only what is held is ended");
        let may_be_used = may_be_used || holding.pod.name == UNKNOWN;
        self.give_up_as(key, &holding, may_be_used && self.version >= 5);
        self.end_waits_of_cut_name(&holding.pod);
        holding.own().map(|given| given.address).collect()
    }

    /// Addresses that have lost their last owner pass to another launcher pod, or cool down.
    pub(super) fn give_up(&mut self, key: &AttachmentKey, holding: &Holding) {
        self.give_up_as(key, holding, false);
    }

    /// The same, also for addresses that something may still use.
    pub(super) fn give_up_as(&mut self, key: &AttachmentKey, holding: &Holding, may_be_used: bool) {
        for given in &holding.given {
            if may_be_used {
                self.vacated.remove(&(given.pool.space.clone(), given.address));
            }
            if self.owner(&given.pool.space, given.address).is_some()
                || self.pass_on(key, holding, given)
            {
                continue;
            }
            let waits_for = returns_as(&holding.pod).filter(|_| match self.version {
                _ if holding.pod.name == UNKNOWN => self.may_have_migrated(key, holding),
                5.. => holding.as_kept(given).kept == Some(Kept::Guest),
                _ => given.kept.is_none(),
            });
            let rank = match holding.pod.name.as_str() {
                _ if waits_for.is_none() => Rank::Unproven,
                _ if identity_of_one(&holding.pod)
                    .is_some_and(|it| self.workloads.contains_key(it)) =>
                {
                    Rank::Workload
                }
                UNKNOWN => Rank::Workload,
                "web-0" if holding.has_returned => Rank::Returned,
                "web-0" => Rank::Unproven,
                _ => Rank::Named,
            };
            // A nanosecond after what other pods of this identity have released.
            let earlier = self.resting.iter().filter(|((space, address), rest)| {
                (space, address.is_ipv4()) == (&given.pool.space, given.address.is_ipv4())
                    && waits_for.is_some()
                    && (rest.waits_for, &rest.attachment.ifname) == (waits_for, &key.ifname)
            });
            let times = earlier.map(|(_, rest)| rest.released + u64::from(rest.attachment != *key));
            let released = times.fold(self.clock, u64::max);
            self.resting.insert(
                (given.pool.space.clone(), given.address),
                Resting {
                    released,
                    attachment: key.clone(),
                    pod_uid: if waits_for.is_some() {
                        String::new()
                    } else {
                        holding.pod.uid.clone()
                    },
                    waits_for,
                    rank,
                    may_be_used,
                },
            );
            if self.rests_until(&given.pool.space, given.address) <= self.clock {
                self.resting.remove(&(given.pool.space.clone(), given.address));
            }
        }
    }

    /// Fences an attachment that has ended.
    pub(super) fn fence(&mut self, key: &AttachmentKey, stamp: Stamp) {
        self.fence_add(key, stamp);
        self.ended.insert(key.clone());
    }

    /// Refuses later ADDs of the attachment that are not newer.
    fn fence_add(&mut self, key: &AttachmentKey, stamp: Stamp) {
        let before = self.fences.get(key).map_or(Stamp::default(), |(stamp, _)| *stamp);
        self.fences.insert(key.clone(), (before.max(stamp), self.clock + FENCE_MS * NANOS_A_MS));
    }
}
