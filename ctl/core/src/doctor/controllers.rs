//! The check of the controllers and their objects.

use quorate_text::duration::roughly;

use super::diagnosis::Check;
use super::problems::{CONTROLLER_SILENT, OBJECTS};
use super::survey::Survey;

/// `None` if the leader knows of no controller.
pub(super) fn check(survey: &Survey) -> Option<Check> {
    let all = Vec::from_iter(survey.statuses().flat_map(|status| &status.controllers));
    if all.is_empty() {
        return None;
    }
    let silent = all.iter().filter(|it| it.is_silent);
    let silent =
        silent.map(|it| format!("{}: silent for at least {}", it.cluster, roughly(it.silent_ms)));
    let statuses = all.iter().filter_map(|it| Some((&it.cluster, it.status.as_ref()?)));
    let unready = statuses.clone().map(|(_, it)| it.unready_objects).reduce(u64::saturating_add);
    let summary = unready.map(|count| format!("objects that are not ready: {count}"));
    let problems = statuses
        .flat_map(|(cluster, it)| it.problems.iter().map(move |text| format!("{cluster}: {text}")));
    Some(
        Check::new("controller", summary).find(&CONTROLLER_SILENT, silent).find(&OBJECTS, problems),
    )
}
