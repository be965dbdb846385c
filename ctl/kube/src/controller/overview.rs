//! The QuorateCluster object: what `doctor` finds, as conditions. The comments of its fields are the descriptions in its CRD.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use jiff::{SignedDuration, Timestamp};
use kube::runtime::events::EventType;
use quorate_ctl_core::doctor::diagnose;
use quorate_ctl_core::doctor::diagnosis::{Check, Diagnosis, Finding, Severity};
use quorate_ctl_core::doctor::problems::{HEALING, RECOVERING, REFUSED};
use quorate_ctl_core::doctor::survey::Survey;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::replicas::progress;
use quorate_text::words::some_of;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::conditions::{Conditions, Fact, READY, time_text};
use super::kinds::CLUSTER;
use super::{Controller, STATUS_INTERVAL};
use crate::NAME;

/// The condition that is true if `doctor` finds nothing to do.
const HEALTHY: &str = "Healthy";
/// The status is written this often even if it has not changed. Messages with ages and counts wait for that too.
const HEARTBEAT: SignedDuration = SignedDuration::from_secs(30);

/// What the controller has found in Quorate. Ready is true while the replicas can assign addresses, and Healthy while
/// `quoratectl doctor` finds nothing to do. Each of its checks is a further condition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(super) struct Overview {
    #[serde(flatten)]
    common: Conditions,
    /// The name of the replica that leads.
    leader: Option<String>,
    /// How many replicas take part, and how many there are.
    replicas: Option<String>,
    /// The releases that the replicas run.
    version: Option<String>,
    /// The cluster version, which `quoratectl cluster upgrade` raises.
    cluster_version: Option<u32>,
    /// How far a recovery is.
    recovery: Option<String>,
    /// When the controller has last copied the settings. It copies them only if they have changed.
    settings_copied_at: Option<String>,
}

pub(super) async fn run(controller: &Controller) {
    loop {
        let result = Box::pin(round(controller)).await;
        sleep(controller.end_round("overview", result).min(STATUS_INTERVAL)).await;
    }
}

async fn round(controller: &Controller) -> Result<()> {
    let mut survey = Survey::read(&controller.session).await;
    survey.read_subnets(&controller.session).await;
    let found = survey
        .agents
        .as_ref()
        .map(|all| all.iter().any(|it| it.unreported && !it.is_risk_accepted));
    controller.is_in_doubt.send_if_modified(|known| {
        let now = Some(found.or(*known).unwrap_or_default());
        std::mem::replace(known, now) != now
    });
    match publish(controller, &survey).await {
        // Another controller was faster.
        Err(error) if error.is_conflict() => Ok(()),
        result => Ok(result?),
    }
}

async fn publish(controller: &Controller, survey: &Survey) -> crate::Result<()> {
    let kubernetes = &controller.kubernetes;
    let (api, what) = (CLUSTER.api(kubernetes), format!("read {} {NAME}", CLUSTER.name));
    let object = match kubernetes.request(what, api.get_opt(NAME)).await? {
        Some(object) => object,
        None => CLUSTER.create(kubernetes, NAME).await?,
    };
    let before: Overview =
        serde_json::from_value(object.data["status"].clone()).unwrap_or_default();
    let mut now = Overview::of(survey, &before, object.metadata.generation.unwrap_or_default());
    let copied = Timestamp::from_millisecond(
        controller.settings_copied_ms.load(Ordering::Relaxed).cast_signed(),
    );
    now.settings_copied_at = copied
        .ok()
        .filter(|it| *it > Timestamp::UNIX_EPOCH)
        .map(time_text)
        .or(before.settings_copied_at.clone());
    let is_fresh = before.common.checked().duration_until(Timestamp::now()) < HEARTBEAT;
    if is_fresh && now.without_messages() == before.without_messages()
        || controller.is_last_status(&before.common)
    {
        return Ok(());
    }
    now.common.stamp();
    CLUSTER
        .write_status(kubernetes, (NAME, object.metadata.resource_version.as_deref()), &now)
        .await?;
    let about = CLUSTER.reference(NAME, object.metadata.uid.as_deref().unwrap_or_default());
    for new in now.common.news(&before.common).filter(|it| it.r#type != HEALTHY) {
        let was_wrong = before.common.get(&new.r#type).is_some_and(|old| old.status == "False");
        match new.status.as_str() {
            "False" => {
                controller.announce(&about, EventType::Warning, &new.r#type, &new.message).await
            }
            "True" if was_wrong => {
                controller.announce(&about, EventType::Normal, &new.r#type, &new.message).await
            }
            _ => {}
        }
    }
    Ok(())
}

impl Overview {
    fn of(survey: &Survey, before: &Overview, generation: i64) -> Overview {
        let facts = facts(&diagnose(survey));
        let mut common = before.common.clone();
        // Some checks exist only while there is something to check.
        common
            .conditions
            .get_or_insert_default()
            .retain(|old| facts.iter().any(|it| it.about == old.r#type));
        facts.into_iter().for_each(|fact| common.set(generation, fact));
        let is_ready = common.get(READY).is_some_and(|it| it.status == "True");
        common.sum_up(|it| match it.r#type.as_str() {
            READY if !is_ready => Some(&it.reason),
            HEALTHY if is_ready && it.status == "False" => Some(&it.reason),
            _ => None,
        });
        let versions = BTreeSet::from_iter(survey.statuses().map(|it| it.version.as_str()));
        Overview {
            common,
            leader: survey.leader().map(|it| it.name.clone()),
            replicas: Some(format!("{}/{}", survey.taking_part(), survey.replicas.len())),
            version: Some(Vec::from_iter(versions).join(",")).filter(|it| !it.is_empty()),
            cluster_version: survey.leader().map(|it| it.cluster_version),
            recovery: survey.reports.as_ref().map(progress),
            settings_copied_at: None,
        }
    }

    fn without_messages(&self) -> Overview {
        let mut plain = self.clone();
        plain.common.message = None;
        plain.common.conditions.iter_mut().flatten().for_each(|it| it.message.clear());
        plain
    }
}

fn facts(diagnosis: &Diagnosis) -> Vec<Fact> {
    let findings = diagnosis.findings();
    if findings.iter().any(|it| it.is(&REFUSED)) {
        let message = "the replicas do not let this controller read their state. Only their --pool-controller may";
        return vec![Fact::new(READY, None, "Unknown", message)];
    }
    let of_replicas = diagnosis.checks.first();
    let outage = of_replicas
        .into_iter()
        .flat_map(Check::findings)
        .find(|it| it.severity == Severity::Critical);
    let ready = match outage {
        Some(it) if it.is(&HEALING) => Fact::new(READY, Some(false), "Healing", &message([it])),
        Some(it) if it.is(&RECOVERING) => {
            Fact::new(READY, Some(false), "Recovering", &message([it]))
        }
        Some(it) => Fact::new(READY, Some(false), "Down", &message([it])),
        None if of_replicas.is_none_or(|it| it.status == Severity::Unknown) => {
            Fact::new(READY, None, "Unknown", of_replicas.map_or("", |it| &it.summary))
        }
        None => Fact::new(READY, Some(true), READY, "the replicas assign addresses"),
    };
    let healthy = match findings.first().filter(|_| !diagnosis.healthy) {
        Some(worst) => {
            Fact::new(HEALTHY, Some(false), &format!("{:?}", worst.severity), &message([*worst]))
        }
        None if ready.holds.is_none() => Fact { about: HEALTHY.to_owned(), ..ready.clone() },
        None => Fact::new(HEALTHY, Some(true), "Ok", "nothing needs you"),
    };
    [ready, healthy].into_iter().chain(diagnosis.checks.iter().map(of_check)).collect()
}

fn of_check(check: &Check) -> Fact {
    let mut name = check.check.chars();
    let name = String::from_iter(
        name.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(name),
    );
    let holds = (check.status != Severity::Unknown).then_some(check.status < Severity::Warning);
    let mut findings = Vec::from_iter(check.findings());
    findings.sort_by_key(|it| std::cmp::Reverse(it.severity));
    let text = if findings.is_empty() { check.summary.clone() } else { message(findings) };
    Fact::new(&name, holds, &format!("{:?}", check.status), &text)
}

fn message<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let text = |it: &Finding| {
        format!(
            "{} ({}). See {}.",
            it.problem.trim_end_matches('.'),
            some_of(&it.subjects),
            it.page
        )
    };
    Vec::from_iter(findings.into_iter().map(text)).join(" ")
}
