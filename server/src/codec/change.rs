//! Converts a command and its outcome to events for the log of changes.

use std::collections::BTreeSet;

use prost::Message;
use quorate_proto::limits::MAX_TEXT_BYTES;
use quorate_proto::reason::{ADDRESS_ANSWERS, IN_DOUBT};
use quorate_proto::storage::v1::{self as storage, command};
use quorate_proto::v1;
use quorate_state::command::{Allocate, PoolChoice, PoolSpec, ProbeAnswer, Release};
use quorate_state::outcome::Event;
use quorate_state::types::PoolKey;
use quorate_state::{At, Changes, Command, Done, Key, Outcome, Record, Refusal, State};

use super::describe::changed_settings;
use super::{handover, refusal, view};

/// Most bytes of slots in a refused ADD. With the longest lists of exclusions they would take megabytes.
const MAX_SLOT_BYTES: usize = 16 << 10;
/// Most pools that an operation is listed under.
const MAX_POOLS: usize = 5_000;

/// Most pools whose changed settings an operation names.
const MAX_UPDATES: usize = 50;

/// Who asked for a command: the name in the certificate, or else the address.
pub fn actor_name(message: &storage::Command) -> &str {
    message
        .actor
        .as_ref()
        .map_or("", |actor| if actor.name.is_empty() { &actor.address } else { &actor.name })
}

/// Cuts a text to the longest that an event may have.
pub fn cut(text: String) -> String {
    cut_to(text, MAX_TEXT_BYTES)
}

/// Cuts a longer text to that many bytes, of which the last three are dots.
pub(crate) fn cut_to(mut text: String, most: usize) -> String {
    if text.len() > most {
        let end = (0..=most.saturating_sub(3)).rfind(|end| text.is_char_boundary(*end));
        text.replace_range(end.unwrap_or(0).., "...");
        text.shrink_to_fit();
    }
    text
}

/// Gives an event without pools those that contain its address now.
pub fn complete_pools(event: &mut v1::Event, state: &State) {
    if event.pools.is_empty()
        && let Ok(address) = event.address.parse()
    {
        let pools = state.pools_of_address(&event.space, address);
        event.pools = pools.into_iter().map(|pool| pool.name).collect();
    }
}

/// A command that was applied.
#[derive(Debug)]
pub struct Decision<'a> {
    /// The state after it.
    pub state: &'a State,
    /// The command.
    pub command: &'a Command,
    /// Its revision and time.
    pub at: At,
    /// Its answer.
    pub outcome: &'a Outcome,
    /// What it changed.
    pub changes: &'a Changes,
    /// The settings that an update of a pool has replaced.
    pub old_pool: Option<PoolSpec>,
}

impl Decision<'_> {
    /// Its events in order: the operator's call or the refusal, then those of addresses.
    pub fn events(&self, message: storage::Command) -> impl Iterator<Item = v1::Event> {
        let storage::Command { command, actor, call } = message;
        let first = match (command, call) {
            (Some(command::Command::Allocate(request)), _) => self.refused_add(request),
            (Some(command::Command::Abort(abort)), _) => match abort.doubt {
                Some(doubt) => self.doubted_add(&doubt),
                None => self.answered_add(),
            },
            (Some(command::Command::Note(result)), Some(call)) => {
                Some(self.operation(call, result))
            }
            (_, call) => call.map(|call| self.operation(call, self.result())),
        };
        let events =
            first.into_iter().chain(self.changes.events.iter().map(|it| self.of_address(it)));
        let (revision, wall_ms) = (Some(view::revision(self.at.revision)), self.at.wall_ms);
        events.zip(0..).map(move |(event, ordinal)| v1::Event {
            revision,
            wall_ms,
            ordinal,
            actor: actor.clone(),
            ..event
        })
    }

    fn of_address(&self, event: &Event) -> v1::Event {
        let mut message = view::event(event);
        let around = self.state.names_around(&event.space, &event.pool, event.address);
        message.pools.extend(around.into_iter().map(str::to_owned));
        message
    }

    /// The ADD and its refusal, unless the plugin answers that by itself with another attempt.
    fn refusal(&self) -> Option<(&Allocate, &Refusal)> {
        match (self.command, self.outcome) {
            (_, Err(Refusal::ReplacementUnnamed { .. } | Refusal::StaleEpoch { .. })) => None,
            (Command::Allocate(request), Err(refusal)) => Some((request, refusal)),
            _ => None,
        }
    }

    /// The pools of a refused ADD, which need not exist. If one slot was full, only the pools of that slot.
    pub fn refusing_pools(&self) -> BTreeSet<PoolKey> {
        let mut pools = BTreeSet::new();
        let Some((request, refusal)) = self.refusal() else { return pools };
        let slots = match refusal {
            Refusal::PoolExhausted { slot, .. } => request.slots.get(*slot..=*slot),
            Refusal::NoPoolFits(unfit) => request.slots.get(unfit.slot..=unfit.slot),
            _ => Some(&request.slots[..]),
        };
        for slot in slots.unwrap_or_default() {
            let space = slot.space.as_ref().unwrap_or(&request.space);
            pools.extend(slot.choices.iter().filter_map(|choice| match choice {
                PoolChoice::Named(name) => {
                    Some(PoolKey { space: space.clone(), name: name.clone() })
                }
                PoolChoice::Inline(_) => self.state.pool_of_choice(space, choice),
            }));
        }
        pools
    }

    fn refused_add(&self, message: v1::AllocateRequest) -> Option<v1::Event> {
        let (request, refusal) = self.refusal()?;
        let v1::AllocateRequest { mut slots, requested, mut among, .. } = message;
        let sizes =
            slots.iter().map(Message::encoded_len).chain(among.iter().map(Message::encoded_len));
        if sizes.sum::<usize>() > MAX_SLOT_BYTES {
            slots.clear();
            among.clear();
        }
        let v1::Operation { reason, message, .. } = self.result();
        Some(v1::Event {
            kind: v1::EventKind::Refused.into(),
            space: request.space.clone(),
            address: match refusal {
                Refusal::AddressTaken { address, .. }
                | Refusal::ReservedInUse { address, .. }
                | Refusal::AddressDisputed(address)
                | Refusal::AddressIsGateway(address)
                | Refusal::AddressOutsidePools { address, .. } => address.to_string(),
                _ => String::new(),
            },
            attachment: Some(view::attachment(&request.attachment)),
            pod: Some(view::pod(&request.pod)),
            pools: self.refusing_pools().into_iter().map(|pool| pool.name).collect(),
            refused: Some(v1::RefusedAdd {
                reason,
                message,
                slots,
                requested,
                among,
                kept_back: false,
            }),
            ..v1::Event::default()
        })
    }

    /// An ADD that the plugin has given up, because its addresses were in doubt.
    fn doubted_add(&self, v1::Doubt { details, remedy, .. }: &v1::Doubt) -> Option<v1::Event> {
        let (reason, message) = (IN_DOUBT.to_owned(), cut(format!("{details}; {remedy}")));
        Some(v1::Event {
            kind: v1::EventKind::Refused.into(),
            refused: Some(v1::RefusedAdd { reason, message, ..Default::default() }),
            ..self.of_address(self.changes.events.first()?)
        })
    }

    /// An ADD that the plugin has given up, because a device has answered its probe.
    fn answered_add(&self) -> Option<v1::Event> {
        let Command::Abort(Release { answers, .. }) = self.command else { return None };
        let of_answer = |answer: &ProbeAnswer| {
            self.changes.events.iter().find(|it| it.address == answer.address)
        };
        let all = answers.iter().filter(|it| of_answer(it).is_some());
        let is_kept_back = |it: &ProbeAnswer| self.state.has_answered(&it.space, it.address);
        // The event has the address that still needs attention, if there is one.
        let first = of_answer(all.clone().min_by_key(|it| is_kept_back(it))?)?;
        let sentences = all.clone().map(|it| {
            let result = match it.is_new {
                _ if is_kept_back(it) => "which is reserved now",
                true => "which is not reserved, because probes have reached a limit",
                false => "which is the pod's own address",
            };
            format!("device {} uses {}, {result}", it.mac, it.address)
        });
        Some(v1::Event {
            kind: v1::EventKind::Refused.into(),
            refused: Some(v1::RefusedAdd {
                reason: ADDRESS_ANSWERS.to_owned(),
                message: Vec::from_iter(sentences).join("; "),
                kept_back: all.clone().all(is_kept_back),
                ..Default::default()
            }),
            ..self.of_address(first)
        })
    }

    fn operation(&self, mut call: v1::Event, result: v1::Operation) -> v1::Event {
        let operation = call.operation.get_or_insert_default();
        (operation.reason, operation.message) = (result.reason, result.message);
        let mut pools: BTreeSet<String> = call.pools.drain(..).collect();
        for (key, record) in &self.changes.records {
            // An operation on subnets is found under their parent too.
            if let Some(Record::Pool(pool)) = record {
                pools.extend([pool.spec.placement.group.clone()]);
            }
            match key {
                Key::Pool(pool) => pools.extend([pool.name.clone()]),
                Key::Reservation(place) | Key::Handover(place) => {
                    let around = self.state.pools_of_address(&place.space, place.address);
                    pools.extend(around.into_iter().map(|pool| pool.name));
                }
                _ => {}
            }
        }
        pools.extend(self.changes.events.iter().map(|event| event.pool.clone()));
        call.pools = pools.into_iter().filter(|pool| !pool.is_empty()).take(MAX_POOLS).collect();
        complete_pools(&mut call, self.state);
        if let Command::ReleaseAddress { attachment, .. } = self.command {
            let released = self.changes.events.iter().find(|event| event.attachment == *attachment);
            call.pod = released.map(|event| view::pod(&event.pod));
        }
        v1::Event { kind: v1::EventKind::Operation.into(), ..call }
    }

    /// Reason and message of the outcome.
    fn result(&self) -> v1::Operation {
        let message = match self.outcome {
            Err(refusal) => refusal.to_string(),
            Ok(Done::Declared(plan)) => {
                let updates = plan.pools.iter().filter_map(|pool| pool.before().zip(pool.after()));
                let updates =
                    updates.take(MAX_UPDATES).map(|(old, new)| changed_settings(&old.spec, new));
                updates.fold(plan.to_string(), |all, update| all + "; " + &update)
            }
            Ok(Done::Released(addresses)) => {
                let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
                format!("released {}", addresses.join(", "))
            }
            Ok(Done::Imported(results)) => handover::summary(results),
            Ok(Done::Retired(released)) => format!("attachments released: {}", released.len()),
            Ok(Done::SubnetsReleased(subnets)) => {
                let names = Vec::from_iter(subnets.iter().map(|subnet| subnet.name.as_str()));
                format!(
                    "subnets released: {}",
                    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
                )
            }
            Ok(Done::Accepted(count)) => format!("attachments accepted: {count}"),
            Ok(Done::Version(version)) => format!("cluster version {version}"),
            Ok(_) => {
                let update =
                    |old: &PoolSpec| Some(changed_settings(old, &self.state.pool(&old.key)?.spec));
                self.old_pool.as_ref().and_then(update).unwrap_or_default()
            }
        };
        let reason = self.outcome.as_ref().err().map_or("", refusal::name);
        v1::Operation {
            reason: reason.to_owned(),
            message: cut(message),
            ..v1::Operation::default()
        }
    }
}
