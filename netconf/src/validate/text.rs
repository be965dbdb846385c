//! The output of `quorate validate` for people.

use quorate_text::words::counted;

use super::plan::{Choice, Plan, Slot};
use super::pod::PodIdentity;
use super::report::NetworkReport;
use crate::config::probe::When;

/// All reports and a summary line.
pub fn of(reports: &[NetworkReport], skipped: &[String]) -> String {
    let mut text = String::new();
    for report in reports {
        one(report, &mut text);
    }
    for what in skipped {
        line(&mut text, format_args!("skipped: {what}"));
    }
    let errors: usize = reports.iter().map(|report| report.errors.len()).sum();
    let warnings: usize = reports.iter().map(|report| report.warnings.len()).sum();
    let networks = counted(reports.len(), "network");
    let problems = format!("{}, {}", counted(errors, "error"), counted(warnings, "warning"));
    line(&mut text, format_args!("{networks}: {problems}"));
    text
}

/// Only errors and warnings.
pub fn problems(reports: &[NetworkReport]) -> String {
    let mut text = String::new();
    for report in reports {
        let warnings = report.warnings.iter().map(|remark| ("warning", remark.to_string()));
        let errors = report.errors.iter().map(|fault| ("error", fault.text.clone()));
        for (what, problem) in warnings.chain(errors) {
            line(&mut text, format_args!("{what}: network {}: {problem}", report.name));
        }
    }
    text
}

fn one(report: &NetworkReport, text: &mut String) {
    let name = if report.name.is_empty() { "without a name" } else { &report.name };
    match report.place.as_str() {
        "" => line(text, format_args!("network {name}")),
        place => line(text, format_args!("network {name}, {place}")),
    }
    if let Some(plan) = &report.plan {
        describe(plan, text);
        identities(plan, report.pod.as_ref(), text);
    }
    for (what, remarks) in [("note", &report.notes), ("warning", &report.warnings)] {
        for remark in remarks {
            row(text, what, &remark.to_string());
        }
    }
    for fault in &report.errors {
        row(text, "error", &fault.text);
    }
    text.push('\n');
}

fn describe(plan: &Plan, text: &mut String) {
    row(text, "cniVersion", plan.version.as_str());
    for (position, slot) in plan.slots.iter().enumerate() {
        row(text, &format!("address {}", position + 1), &from(slot));
        for choice in &slot.choices {
            details(choice, text);
        }
    }
    for ip in &plan.result.ips {
        let gateway = ip.gateway.map(|gateway| format!(", gateway {gateway}")).unwrap_or_default();
        row(text, "static", &format!("{}{gateway}, not reserved in the cluster", ip.address));
    }
    let requested: Vec<String> = plan.requested.iter().map(ToString::to_string).collect();
    let dns = &plan.result.dns;
    let lists = [
        ("among", Vec::from_iter(Some(plan.among.clone()).filter(|it| !it.is_empty()))),
        ("requested", requested),
        ("routes", plan.routes()),
        ("nameservers", dns.nameservers.clone()),
        ("search", dns.search.clone()),
        ("options", dns.options.clone()),
        ("servers", plan.endpoints.clone()),
    ];
    for (what, list) in lists {
        if !list.is_empty() {
            row(text, what, &list.join(", "));
        }
    }
    if !dns.domain.is_empty() {
        row(text, "domain", &dns.domain);
    }
    match plan.probe {
        When::Unknown => {}
        When::Never => row(
            text,
            "probe",
            "never, so a pod can get the address of a device that is not reserved",
        ),
        When::Always(wait) => row(
            text,
            "probe",
            &format!(
                "in every ADD, waits {} ms for a device that already uses an address",
                wait.as_millis()
            ),
        ),
    }
    let (add, del) = plan.timeouts_ms();
    let unless = |set: bool| if set { "" } else { " unless the node file sets another" };
    row(text, "ADD timeout", &format!("{add} ms{}", unless(plan.add.is_some())));
    row(text, "DEL timeout", &format!("{del} ms{}", unless(plan.del.is_some())));
    row(text, "node file", &plan.node_file.display().to_string());
    if let Some(files) = &plan.certificates {
        let files: Vec<String> = files.iter().map(|path| path.display().to_string()).collect();
        row(text, "certificates", &files.join(", "));
    }
    if plan.status_on_exhaustion {
        row(text, "STATUS", "fails while one of the pools is full");
    }
    match &plan.log_file {
        Some(path) => row(text, "log", &path.display().to_string()),
        None => row(text, "log", "standard error"),
    }
}

fn identities(plan: &Plan, pod: Option<&PodIdentity>, text: &mut String) {
    let identity = plan.identity.of("");
    match identity.as_deref() {
        None => {}
        Some("") => row(text, "identity", "none: no address waits for a pod to return"),
        Some(name) => row(text, "identity", &format!("{name}, in the namespace of each pod")),
    }
    if plan.live_migration && identity.as_deref() != Some("") {
        row(text, "migration", "the launcher pods of a virtual machine share its addresses");
    }
    let Some(PodIdentity { pod, identity, returns, why, shares }) = pod else { return };
    row(text, "pod", &format!("{pod} has the identity {identity}"));
    let wait = if *returns { "wait" } else { "do not wait" };
    row(text, "", &format!("its addresses {wait} for it: {why}"));
    if *shares == Some(false) {
        row(text, "", "to keep them in a live migration, set \"liveMigration\": true");
    }
}

fn from(slot: &Slot) -> String {
    let choices: Vec<String> = slot.choices.iter().map(short).collect();
    format!("from {}, space {}", choices.join(", else "), slot.space)
}

fn short(choice: &Choice) -> String {
    match choice {
        Choice::Pool(name) => format!("pool {name}"),
        Choice::Range { range, .. } => range.cidr.clone(),
    }
}

fn details(choice: &Choice, text: &mut String) {
    let Choice::Range { range, usable, count } = choice else {
        return row(text, "", "see `quoratectl pool list`");
    };
    let Some(usable) = usable else { return };
    let count = counted(count, "address");
    row(text, "", &format!("{usable}: {count}, the lowest free one first"));
    if !range.gateway.is_empty() {
        row(text, "", &format!("gateway {}", range.gateway));
    }
    if !range.exclude.is_empty() {
        row(text, "", &format!("excludes {}", range.exclude.join(", ")));
    }
}

fn row(text: &mut String, what: &str, value: &str) {
    line(text, format_args!("  {what:<12} {value}"));
}

fn line(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    text.push_str(&arguments.to_string());
    text.push('\n');
}
