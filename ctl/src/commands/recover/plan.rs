//! Says what was found, and what will be done.

use quorate_ctl_core::view::node::full_name;
use quorate_ctl_recovery::{Look, Step};
use quorate_proto::v1::DiskContent;

use super::super::backup::newest::LocalBackup;
use super::say;
use super::sources::Sources;

pub(super) fn show(look: &Look, step: &Step, backups: &[LocalBackup]) {
    if *step == Step::AwaitReports {
        say("Found", "a cluster that waits for the reports of its nodes.");
        if !backups.is_empty() {
            let knows_age =
                look.leader().and_then(|it| it.state.as_ref()).is_some_and(|it| it.basis.is_some());
            let why =
                if knows_age { "none is newer" } else { "an early release began this recovery" };
            say("", &format!("No backup is loaded now, because {why}."));
        }
    } else {
        show_replicas(look);
        let steps = match look.leader() {
            Some(_) => "replace the recovering cluster by one with the newest data",
            None => "form a new cluster",
        };
        say("Plan", &format!("{steps}, and wait until the nodes have reported their addresses."));
        show_sources(&Sources::of(look, backups));
    }
    let silent = look.silent();
    if !silent.is_empty() {
        say(
            "",
            &format!(
                "Go on without {}. If that has its disk, start it first: it may have newer data.",
                silent.join(", ")
            ),
        );
    }
}

fn show_replicas(look: &Look) {
    let silent = look.silent();
    let groups = [
        ("no data", look.with(DiskContent::Empty)),
        ("data of a lost cluster", look.with(DiskContent::Lost)),
        ("a recovering cluster", look.with(DiskContent::InUse)),
        ("no answer", silent.iter().map(String::as_str).collect()),
    ];
    for (at, (what, names)) in groups.iter().filter(|(_, names)| !names.is_empty()).enumerate() {
        say(if at == 0 { "Found" } else { "" }, &format!("{what}: {}", names.join(", ")));
    }
    if let Some(node) = look.answers().iter().find_map(|it| it.caller.as_ref()) {
        say(
            "",
            &format!(
                "Nodes with running pods still call, for example {}.",
                full_name(&node.cluster, &node.name)
            ),
        );
    }
}

fn show_sources(sources: &Sources<'_>) {
    let Some(settings) = sources.of_settings() else {
        say(
            "",
            "No backup was given, so pools, reservations and revocations are lost. If you have one, give --backups.",
        );
        return;
    };
    say("", &format!("Pools and other settings come from {settings}."));
    if let Some(addresses) = sources.of_addresses().filter(|name| *name != settings) {
        say("", &format!("The addresses of nodes that do not report come from {addresses}."));
    }
}
