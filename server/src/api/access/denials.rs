//! Calls that a certificate did not allow, on their way to the log of changes.
//!
//! Any holder of a certificate can cause them, so the entries are limited: repetitions become one entry, and five replicas
//! together cannot fill the log of calls in 90 days.

use std::fmt::Display;
use std::time::{Duration, Instant};

use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::{Command, command};
use quorate_proto::v1;

use super::rpc::Rpc;

/// Most pairs of caller and method that are remembered. Further ones are only counted.
const MAX_KINDS: usize = 64;
/// Least time between two entries of one pair.
const REPEAT_AFTER: Duration = Duration::from_secs(3_600);
/// Most entries at once. Each one has to be earned back in [`ENTRY_EVERY`].
const BURST: u32 = 20;
const ENTRY_EVERY: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(in crate::api) struct Denials {
    /// Those that have waited longest come first.
    kinds: Vec<Kind>,
    /// Calls of pairs for which there was no room.
    others: u64,
    /// When all entries so far are earned back.
    paid_at: Option<Instant>,
}

/// The refused calls of one caller to one method.
#[derive(Debug)]
struct Kind {
    actor: v1::Actor,
    rpc: Rpc,
    message: String,
    /// Calls since its last entry.
    count: u64,
    written: Option<Instant>,
}

/// An entry that is due.
pub(in crate::api) struct Due {
    pub note: Command,
    /// The calls that it counts, of its pair and of others.
    counts: (u64, u64),
    pair: (String, Rpc),
}

impl Denials {
    pub(super) fn add(&mut self, actor: v1::Actor, rpc: Rpc, why: &dyn Display) {
        let known = self.kinds.iter().position(|it| it.rpc == rpc && it.actor.name == actor.name);
        match known {
            Some(at) => self.kinds[at].count += 1,
            None if self.kinds.len() == MAX_KINDS => self.others += 1,
            None => self.kinds.push(Kind {
                actor,
                rpc,
                message: why.to_string(),
                count: 1,
                written: None,
            }),
        }
    }

    /// The next entry, if the limits allow one. It stays due until it is [written](Denials::written).
    pub(in crate::api) fn due(&mut self, now: Instant) -> Option<Due> {
        let may_repeat = |kind: &Kind| kind.written.is_none_or(|at| now >= at + REPEAT_AFTER);
        self.kinds.retain(|kind| kind.count > 0 || !may_repeat(kind));
        if self.paid_at.is_some_and(|paid| paid > now + ENTRY_EVERY * (BURST - 1)) {
            return None;
        }
        let Kind { actor, rpc, message, count, .. } =
            self.kinds.iter().find(|it| may_repeat(it))?;
        let mut message = message.clone();
        if *count > 1 {
            message += &format!(" ({count} calls)");
        }
        if self.others > 0 {
            message += &format!(". {} other refused calls have no entry", self.others);
        }
        let reason = Reason::PermissionDenied.as_str().to_owned();
        let method = rpc.method().to_owned();
        let operation = Some(v1::Operation { method, ..v1::Operation::default() });
        let result = v1::Operation { reason, message, ..v1::Operation::default() };
        let note = Command {
            command: Some(command::Command::Note(result)),
            actor: Some(actor.clone()),
            call: Some(v1::Event { operation, ..v1::Event::default() }),
        };
        Some(Due { note, counts: (*count, self.others), pair: (actor.name.clone(), *rpc) })
    }

    pub(in crate::api) fn written(&mut self, Due { counts, pair, .. }: &Due, now: Instant) {
        self.paid_at = Some(self.paid_at.map_or(now, |paid| paid.max(now)) + ENTRY_EVERY);
        self.others -= counts.1;
        if let Some(at) =
            self.kinds.iter().position(|it| it.actor.name == pair.0 && it.rpc == pair.1)
        {
            let kind = self.kinds.remove(at);
            self.kinds.push(Kind { count: kind.count - counts.0, written: Some(now), ..kind });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deny(denials: &mut Denials, name: impl ToString) {
        denials.add(v1::Actor { name: name.to_string(), ..Default::default() }, Rpc::Backup, &"no");
    }

    fn write(denials: &mut Denials, now: Instant) -> Vec<String> {
        let next = || {
            let due = denials.due(now)?;
            denials.written(&due, now);
            let Some(command::Command::Note(result)) = due.note.command else { panic!() };
            Some(format!("{}: {}", due.pair.0, result.message))
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn a_caller_that_repeats_itself_gets_one_entry_an_hour_and_delays_no_other() {
        let (mut denials, start) = (Denials::default(), Instant::now());
        deny(&mut denials, "a");
        assert_eq!(write(&mut denials, start), ["a: no"]);
        (0..500).for_each(|_| deny(&mut denials, "a"));
        deny(&mut denials, "b");
        assert_eq!(write(&mut denials, start + ENTRY_EVERY), ["b: no"]);
        assert_eq!(write(&mut denials, start + REPEAT_AFTER), ["a: no (500 calls)"]);
        assert!(
            write(&mut denials, start + 2 * REPEAT_AFTER).is_empty() && denials.kinds.is_empty()
        );
    }

    #[test]
    fn many_callers_are_limited_and_counted() {
        let (mut denials, start) = (Denials::default(), Instant::now());
        (0..1_000).for_each(|name| deny(&mut denials, name));
        let first = write(&mut denials, start);
        assert_eq!((first.len(), &*first[0]), (20, "0: no. 936 other refused calls have no entry"));
        assert_eq!(write(&mut denials, start + ENTRY_EVERY), ["20: no"]);
    }
}
