//! The diff of `quoratectl apply`.

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

use crate::commands::pool::view::Settings;
use crate::commands::reservation::view::{Reservation, range_text};

/// Most pools, and most reservations, in a table, unless it is wide or of a dry run.
const LISTED: usize = 50;

/// What a file changes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Diff {
    dry_run: bool,
    diff: String,
    created: u64,
    changed: u64,
    deleted: u64,
    unchanged: u64,
    pools: Vec<ObjectDiff<Settings>>,
    reservations: Vec<ObjectDiff<Reservation>>,
    kept: Vec<Kept>,
    omitted: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectDiff<T> {
    before: Option<T>,
    after: Option<T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    left_outside: Option<u64>,
    /// Its name, and a line for each setting that differs.
    #[serde(skip)]
    lines: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Kept {
    object: String,
    reason: String,
}

impl Diff {
    pub(crate) fn new(answer: v1::ApplyPoolsResponse, dry_run: bool) -> Diff {
        let v1::ApplyPoolsResponse { diff, created, changed, deleted, unchanged, omitted, .. } =
            answer;
        let pools = answer.pools.into_iter().map(of_pool).collect();
        let reservations = answer.reservations.into_iter().map(of_reservation).collect();
        let kept = answer
            .kept
            .into_iter()
            .map(|v1::KeptObject { object, reason }| Kept { object, reason })
            .collect();
        Diff {
            dry_run,
            diff,
            created,
            changed,
            deleted,
            unchanged,
            pools,
            reservations,
            kept,
            omitted,
        }
    }
}

fn of_pool(change: v1::PoolChange) -> ObjectDiff<Settings> {
    let (before, after) = (change.before.map(Settings::from), change.after.map(Settings::from));
    let defaults = Settings::from(v1::PoolSpec::default());
    let pool = after.as_ref().or(before.as_ref()).unwrap_or(&defaults);
    let mut lines = vec![title("pool", &pool.name, &pool.space)];
    if let (Some(before), Some(after)) = (&before, &after) {
        lines.extend(differences(before.rows(), after.rows()));
        // To declare a subnet that the cluster has made is the only change without a new setting.
        lines.extend((before.rows() == after.rows()).then(|| "Declared: false -> true".to_owned()));
    } else {
        let set =
            pool.rows().into_iter().zip(defaults.rows()).filter(|(row, default)| row != default);
        lines.extend(set.map(|((name, value), _)| format!("{name}: {value}")));
    }
    if change.left_outside > 0 {
        lines.push(format!("! addresses in use that this leaves outside: {}", change.left_outside));
    }
    ObjectDiff { before, after, left_outside: Some(change.left_outside), lines }
}

fn of_reservation(
    v1::ReservationChange { before, after }: v1::ReservationChange,
) -> ObjectDiff<Reservation> {
    let v1::Reservation { space, first, last, identity, note, .. } =
        after.as_ref().or(before.as_ref()).cloned().unwrap_or_default();
    let mut name = title("reservation", &range_text(&first, &last), &space);
    let mut lines = Vec::new();
    if let (Some(before), Some(after)) = (&before, &after) {
        let rows = |one: &v1::Reservation| {
            vec![
                ("Last", or_dash(&one.last)),
                ("For", or_dash(&one.identity)),
                ("Note", or_dash(&one.note)),
            ]
        };
        lines.extend(differences(rows(before), rows(after)));
    } else {
        name.extend((!identity.is_empty()).then(|| format!(" for {}", escape(&identity))));
        name.extend((!note.is_empty()).then(|| format!(" ({})", escape(&note))));
    }
    lines.insert(0, name);
    ObjectDiff {
        before: before.map(Into::into),
        after: after.map(Into::into),
        left_outside: None,
        lines,
    }
}

fn title(kind: &str, name: &str, space: &str) -> String {
    let space = if space == DEFAULT_SPACE { String::new() } else { format!(" in space {space}") };
    escape(&format!("{kind} {name}{space}"))
}

type Rows = Vec<(&'static str, String)>;

fn differences(before: Rows, after: Rows) -> impl Iterator<Item = String> {
    let changed = before.into_iter().zip(after).filter(|(old, new)| old != new);
    changed.map(|((name, old), (_, new))| {
        let unset = if name.starts_with("Only ") { "no limit" } else { "none" };
        let [old, new] = [&old, &new].map(|value| if value == "-" { unset } else { value });
        format!("{name}: {old} -> {new}")
    })
}

impl<T> ObjectDiff<T> {
    fn text(&self, style: Style) -> String {
        let (sign, colour) = match (&self.before, &self.after) {
            (None, _) => ('+', "\x1b[32m"),
            (_, None) => ('-', "\x1b[31m"),
            _ => ('~', "\x1b[33m"),
        };
        let text = format!("{sign} {}", self.lines.join("\n    "));
        if style.colour { format!("{colour}{text}\x1b[0m") } else { text }
    }
}

impl View for Diff {
    fn table(&self, style: Style) -> String {
        let Diff { diff, created, changed, deleted, unchanged, .. } = self;
        let most = if self.dry_run || style.wide { usize::MAX } else { LISTED };
        let mut lines: Vec<String> =
            self.pools.iter().take(most).map(|pool| pool.text(style)).collect();
        lines.extend(self.reservations.iter().take(most).map(|one| one.text(style)));
        lines.extend(
            self.kept
                .iter()
                .map(|kept| escape(&format!("= {} stays: {}", kept.object, kept.reason))),
        );
        let beyond =
            [self.pools.len(), self.reservations.len()].map(|all| all.saturating_sub(most) as u64);
        let more = beyond.into_iter().fold(self.omitted, u64::saturating_add);
        lines.extend((more > 0).then(|| format!("... and {more} more")));
        lines.push(if [*created, *changed, *deleted] == [0; 3] {
            format!("Nothing to change: {unchanged} unchanged.")
        } else if self.dry_run {
            format!(
                "\nDry run: {created} to create, {changed} to change, {deleted} to delete, {unchanged} unchanged.\n\
                 To apply exactly this, replace --dry-run with --if-diff {}",
                escape(diff)
            )
        } else {
            format!("\nApplied: {created} created, {changed} changed, {deleted} deleted, {unchanged} unchanged.")
        });
        lines.join("\n")
    }
}
