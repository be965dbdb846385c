//! Every page of `docs/operate/`: its commands run in their order, against real replicas.
//!
//! What is between `sh` fences runs in bash, with the real `quoratectl`, `quorate-server`, `quorate` and `quorate-agent`.
//! `kubectl` and `helm` are scripts that only record their arguments, which must fit the manifests
//! (`runbook/manifests.rs`). Comments such as `<!-- test: wipe quorate-1 -->` say what happens between two commands, or
//! what the next block is for (`runbook/events.rs`). The output that a page shows is checked too (`runbook/output.rs`).
//!
//! `cargo test -p quorate-testbed runbook::replicas` runs the commands of `replicas.md`.

mod desk;
mod events;
mod helm;
mod losses;
mod manifests;
mod output;
mod page;
mod tutorial;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::manual;
use quorate_testbed::wait::until;

use desk::Desk;
use page::Step;

const FOLDER: &str = "../docs/operate";

/// A test for each page, named after its file.
macro_rules! pages {
    ($($page:ident)*) => {
        $(#[tokio::test(flavor = "multi_thread")]
        async fn $page() -> Result<()> {
            follow(&file_name(stringify!($page))).await
        })*

        const PAGES: &[&str] = &[$(stringify!($page)),*];
    };
}

pages! {
    alerts
    audit_whereabouts
    backup_and_recovery
    backups
    certificates
    changes
    clusters
    connect
    controller
    day_to_day
    declare
    diagnose
    dra
    dra_problems
    enrolment
    find
    host_network
    identities
    install
    kustomize
    live_migration
    monitoring
    names
    nodes
    objects
    status
    own_certificates
    platforms
    plugin
    pools
    probe
    recovery_by_hand
    replicas
    rescue_pod
    restore_subnets
    skipped_nodes
    spaces
    spreadsheets
    takeover
    topology
    uninstall
    upgrade
}

/// The pages without a block that runs here. `make package-test` follows `packages`, and `crate::monitoring` starts the console.
const WITHOUT_COMMANDS: &[&str] = &[
    "alerts_nodes",
    "comparison",
    "console",
    "dns",
    "from_whereabouts",
    "index",
    "limits_and_figures",
    "metrics",
    "packages",
    "threat_model",
    "values",
];

fn file_name(test: &str) -> String {
    format!("{}.md", test.replace('_', "-"))
}

async fn follow(page: &str) -> Result<()> {
    let text = std::fs::read_to_string(Path::new(FOLDER).join(page))?;
    let mut desk = Desk::new()?;
    let steps = page::steps(&text)?;
    ensure!(has_commands(&steps), "{page} has no commands: move it to `WITHOUT_COMMANDS`");
    let (mut last, mut printed, mut outdated) = ("", String::new(), Vec::new());
    for step in &steps {
        let done = match step {
            Step::Event(words) => events::happen(&mut desk, words).await,
            Step::File { name, text } => desk.write(name, text),
            Step::Commands(commands) => {
                last = commands;
                page::check(commands)
                    .and_then(|()| desk.output_of(commands))
                    .map(|text| printed = text)
            }
            Step::Output(shown) => match shown.check(&printed) {
                Ok(()) => Ok(()),
                Err(_) if manual::is_rewritten() => {
                    outdated.push((shown, printed.clone()));
                    Ok(())
                }
                // A list can show a passing state, such as a replica that is catching up.
                Err(error) => {
                    let again =
                        until("the output", PATIENCE, async || shown.check(&desk.output_of(last)?));
                    again.await.context(error)
                }
            },
        };
        done.with_context(|| format!("{page}: {step}"))?;
    }
    output::rewrite(&format!("operate/{page}"), &outdated)
}

#[test]
fn every_page_with_commands_has_a_test() {
    let files = std::fs::read_dir(FOLDER).unwrap();
    let there: BTreeSet<String> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(
        there,
        PAGES.iter().chain(WITHOUT_COMMANDS).map(|page| file_name(page)).collect(),
        "add it to `pages!`"
    );
    for page in WITHOUT_COMMANDS {
        let text = std::fs::read_to_string(Path::new(FOLDER).join(file_name(page))).unwrap();
        assert!(!has_commands(&page::steps(&text).unwrap()), "move {page} to `pages!`");
    }
}

fn has_commands(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Step::Commands(_)))
}

/// Reasons for which an address is kept, and the metrics that pages name, are those of real programs.
#[tokio::test(flavor = "multi_thread")]
async fn metrics_and_their_reasons_are_real() -> Result<()> {
    let mut desk = Desk::new()?;
    events::happen(&mut desk, &["agent".to_owned()]).await?;
    let metrics = desk.agent_metrics().await?;
    let reference = std::fs::read_to_string(manual::file("operate/metrics.md"))?;
    let generated = String::from_iter(reference.lines().filter(|line| line.starts_with("| `")));
    for page in PAGES.iter().chain(WITHOUT_COMMANDS) {
        let text = std::fs::read_to_string(Path::new(FOLDER).join(file_name(page)))?;
        for name in page::metrics(&text) {
            let family = name.strip_suffix("_bucket").unwrap_or(&name);
            ensure!(generated.contains(family), "{page} names {name}, which no program shows");
        }
    }
    let text = std::fs::read_to_string(Path::new(FOLDER).join("monitoring.md"))?;
    let kept = metrics.lines().filter_map(|line| line.strip_prefix("quorate_agent_kept{reason=\""));
    let reasons: Vec<&str> = kept.filter_map(|rest| rest.split('"').next()).collect();
    ensure!(!reasons.is_empty(), "the agent shows no reasons");
    for reason in reasons {
        ensure!(text.contains(&format!("`{reason}`")), "monitoring.md does not explain {reason}");
    }
    Ok(())
}
