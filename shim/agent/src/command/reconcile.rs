//! `reconcile`: runs one reconciliation pass and prints its result.

use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Session};
use quorate_text::view::{self, Style, Value, View};

use crate::error::Error;
use crate::reconcile::{Line, Outcome, Reconciler, Verdict};
use crate::reconcile_loop;
use crate::settings::Reconcile;

/// Runs one pass with the rules of the running agent. The guard applies too: if more than half of
/// the node's attachments look gone, a single pass releases none of them, since it cannot wait for
/// later listings.
///
/// # Errors
/// If the node file or the ledger cannot be read, the cluster does not answer, or no container
/// runtime answers and a container named with `--gone` is therefore kept.
pub async fn reconcile(settings: &Reconcile) -> Result<(), Error> {
    settings.paths.check()?;
    let node = NodeFile::read(&settings.paths.node_file)?;
    let mut session = Session::open(node, CallContext::begin(reconcile_loop::BUDGET))?;
    session.records_outages = !settings.dry_run;
    let mut reconciler = Reconciler::new(reconcile_loop::pass_settings(&settings.runtime));
    reconciler.attest(settings.gone.iter().cloned());
    let outcome = reconciler.pass(&mut session, settings.dry_run).await?;
    for container in &settings.gone {
        if !outcome.lines().any(|line| line.attachment.container_id == *container) {
            tracing::warn!(
                container,
                "--gone: this node holds no addresses for this container. Use the full container id, as \
                 `-o json` shows it"
            );
        }
    }
    super::write(settings.output, &outcome)?;
    match (&outcome.runtime_problem, not_released(&outcome, &settings.gone)) {
        (Some(problem), containers) if !containers.is_empty() => {
            Err(Error::Unchecked { containers: containers.join(", "), problem: problem.clone() })
        }
        _ => Ok(()),
    }
}

/// Containers that keep an attachment, or that the node does not know.
fn not_released(outcome: &Outcome, containers: &[String]) -> Vec<String> {
    let is_released = |container: &&String| {
        let mut lines =
            outcome.lines().filter(|line| line.attachment.container_id == **container).peekable();
        lines.peek().is_some() && lines.all(|line| matches!(line.verdict, Verdict::Release(_)))
    };
    containers.iter().filter(|container| !is_released(container)).cloned().collect()
}

impl View for Outcome {
    fn table(&self, style: Style) -> String {
        let mut parts = Vec::new();
        let rows: Vec<[String; 7]> = self.lines().map(|line| row(line, self.dry_run)).collect();
        if rows.is_empty() {
            parts.push("this node holds no addresses".to_owned());
        } else {
            let header = ["CONTAINER", "IFNAME", "NETWORK", "POD", "ADDRESSES", "WHAT", "WHY"];
            parts.push(view::grid(
                style,
                header,
                rows.into_iter().map(|row| row.map(Value::from)),
                "",
            ));
        }
        parts.push(String::new());
        // Without a runtime no namespaces can be checked either; one reason is enough.
        let blind = if self.runtime_problem.is_some() { &None } else { &self.blind };
        let limits = [
            ("only addresses left over from earlier boots are released", &self.runtime_problem),
            ("addresses of this boot's sandboxes are kept", blind),
            ("addresses under an earlier node name are kept", &self.earlier_problem),
            ("addresses of claims are kept unless --gone names them", &self.kubelet_problem),
            ("not all imported addresses are confirmed", &self.import_problem),
            ("one running sandbox is kept because the runtime lists it", &self.unseen),
        ];
        for (what, why) in limits {
            if let Some(why) = why {
                parts.push(format!("{what}: {why}"));
            }
        }
        let would = if self.dry_run { "would be " } else { "" };
        parts.push(format!(
            "attachments: {}, of which {} {would}released",
            self.attachments.len(),
            self.released
        ));
        parts.push(format!(
            "ledger records: {} {would}removed, {} damaged",
            self.records_removed,
            self.damaged_records.len()
        ));
        parts.push(format!(
            "pod sandboxes: {}; the agent sees the network namespaces of {} of the {} running ones",
            self.sandboxes, self.seen, self.running
        ));
        parts.join("\n")
    }
}

fn row(line: &Line, dry_run: bool) -> [String; 7] {
    let what = match (line.verdict, line.done, dry_run) {
        (Verdict::Keep(_), _, _) => "keep",
        (Verdict::Release(_), true, false) => "released",
        (Verdict::Release(_), false, false) => "changed meanwhile",
        (Verdict::Release(_), _, true) => "release",
    };
    let container = &line.attachment.container_id;
    // Ids of runtimes have 64 digits and are recognized by the first 13. Others are shown in full,
    // for --gone.
    let shown = if container.len() == 64 { 13 } else { container.len() };
    [
        container.chars().take(shown).collect(),
        line.attachment.ifname.clone(),
        line.attachment.network.clone(),
        line.pod.clone(),
        line.addresses.join(","),
        what.to_owned(),
        line.because.to_owned(),
    ]
}
