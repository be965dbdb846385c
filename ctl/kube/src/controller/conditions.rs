//! The part that the statuses of all kinds have in common. The comments of its fields are the descriptions in the CRDs.

use jiff::Timestamp;
use quorate_text::words::excerpt;
use serde::{Deserialize, Serialize};

/// The condition that every kind has. It comes first.
pub(super) const READY: &str = "Ready";
/// Most characters of a message.
const MAX_MESSAGE: usize = 900;

// Missing values are written as null, which removes them in a merge patch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct Conditions {
    /// The generation of the object that the condition Ready is about.
    pub(super) observed_generation: Option<i64>,
    /// What is true of it. Ready comes first.
    pub(super) conditions: Option<Vec<Condition>>,
    /// Ready, or the reasons why it needs a look.
    pub(super) summary: Option<String>,
    /// What the first of these reasons means, and what to do.
    pub(super) message: Option<String>,
    /// When the controller has last written this status. It repeats that even if nothing changes.
    pub(super) checked_at: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct Condition {
    /// What it is about.
    pub(super) r#type: String,
    /// True, False, or Unknown while the controller cannot tell.
    pub(super) status: String,
    /// Why, in one word.
    pub(super) reason: String,
    /// Why, and what to do.
    pub(super) message: String,
    /// The generation of the object that this is about.
    pub(super) observed_generation: i64,
    /// When the status last changed.
    last_transition_time: String,
}

/// A condition as it is found.
#[derive(Clone, Debug)]
pub(super) struct Fact {
    pub(super) about: String,
    /// `None` if that is not known.
    pub(super) holds: Option<bool>,
    pub(super) reason: String,
    pub(super) message: String,
}

impl Fact {
    pub(super) fn new(about: &str, holds: Option<bool>, reason: &str, message: &str) -> Fact {
        let message = excerpt(message, MAX_MESSAGE);
        Fact { about: about.to_owned(), holds, reason: reason.to_owned(), message }
    }
}

/// A time as Kubernetes writes it.
pub(super) fn time_text(time: Timestamp) -> String {
    format!("{time:.0}")
}

impl Conditions {
    pub(super) fn all(&self) -> &[Condition] {
        self.conditions.as_deref().unwrap_or_default()
    }

    pub(super) fn get(&self, about: &str) -> Option<&Condition> {
        self.all().iter().find(|it| it.r#type == about)
    }

    /// Adds or replaces a condition.
    pub(super) fn set(&mut self, generation: i64, Fact { about, holds, reason, message }: Fact) {
        let status = holds.map_or("Unknown", |it| if it { "True" } else { "False" }).to_owned();
        let since = self.get(&about).filter(|old| old.status == status);
        let last_transition_time = since
            .map_or_else(|| time_text(Timestamp::now()), |old| old.last_transition_time.clone());
        let all = self.conditions.get_or_insert_default();
        let place = all.iter().position(|it| it.r#type == about);
        let is_ready = about == READY;
        let new = Condition {
            r#type: about,
            status,
            reason,
            message,
            observed_generation: generation,
            last_transition_time,
        };
        match place {
            Some(place) => all[place] = new,
            None => all.insert(if is_ready { 0 } else { all.len() }, new),
        }
        if is_ready {
            self.observed_generation = Some(generation);
        }
    }

    /// Writes the summary from the conditions that need a look. They are named by `word`, the most important one first.
    pub(super) fn sum_up(&mut self, word: impl Fn(&Condition) -> Option<&str>) {
        let mut words: Vec<(&str, &Condition)> = Vec::new();
        for (word, condition) in self.all().iter().filter_map(|it| Some((word(it)?, it))) {
            if words.iter().all(|(known, _)| *known != word) {
                words.push((word, condition));
            }
        }
        let first = words.first().map(|(_, it)| *it).or(self.get(READY));
        let message = first.map(|it| it.message.clone()).filter(|it| !it.is_empty());
        let summary = Vec::from_iter(words.iter().map(|(word, _)| *word)).join(",");
        self.summary = Some(if summary.is_empty() { READY.to_owned() } else { summary });
        self.message = message;
    }

    /// The conditions that have another reason than before.
    pub(super) fn news<'a>(
        &'a self,
        before: &'a Conditions,
    ) -> impl Iterator<Item = &'a Condition> {
        self.all()
            .iter()
            .filter(|now| before.get(&now.r#type).is_none_or(|old| old.reason != now.reason))
    }

    /// The beginning of time if it has never been written.
    pub(super) fn checked(&self) -> Timestamp {
        self.checked_at.as_ref().and_then(|it| it.parse().ok()).unwrap_or(Timestamp::UNIX_EPOCH)
    }

    /// Call this before each write.
    pub(super) fn stamp(&mut self) {
        self.checked_at = Some(time_text(Timestamp::now()));
    }
}
