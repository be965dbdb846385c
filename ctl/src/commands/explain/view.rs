//! Why a pod gets no address, or which one it would get.

use quorate_ctl_core::output::List;
use quorate_ctl_core::time;
use quorate_ctl_core::view::event::{Event, lost_sentence};
use quorate_ctl_core::view::parts::{Allocation, Attachment, NodeName, some};
use quorate_netconf::validate::report::NetworkReport;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{or_dash, wrap};
use serde::Serialize;

/// Most changes of a pod that are shown.
const LAST_CHANGES: usize = 5;

/// The result of `explain`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explanation {
    pod: Option<String>,
    holds: Vec<Allocation>,
    networks: Vec<Attempt>,
    /// Newest first.
    last_changes: Vec<Event>,
    notes: Vec<String>,
}

/// An ADD for one network.
#[derive(Debug, Serialize)]
pub(crate) struct Attempt {
    network: String,
    ifname: String,
    /// Null with `--config`.
    refused: Option<LastRefusal>,
    /// Null if the cluster was not asked.
    now: Option<Forecast>,
    /// Why the plugin would not send the request.
    errors: Vec<String>,
    warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
struct LastRefusal {
    at: Option<String>,
    #[serde(skip)]
    wall_ms: u64,
    times: usize,
    node: NodeName,
    reason: String,
    message: String,
}

/// What an ADD would get now.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Forecast {
    addresses: Vec<String>,
    reason: Option<String>,
    message: Option<String>,
    advice: Option<String>,
    retired_machines: Vec<String>,
    pools: Vec<TriedPool>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TriedPool {
    slot: u32,
    space: String,
    pool: String,
    /// The group or parent by which the network names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    /// `available`, `unfit`, `unusable`, `disabled` or `exhausted`.
    state: &'static str,
    /// The same for people, with the numbers.
    why: String,
    top_nodes: Vec<Share>,
    top_namespaces: Vec<Share>,
    /// If not all addresses in use were counted for these: how many were.
    sampled: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Share {
    name: String,
    addresses: u64,
}

impl Explanation {
    pub(crate) fn new(
        pod: Option<String>,
        held: Vec<v1::AddressInfo>,
        networks: Vec<Attempt>,
    ) -> Explanation {
        let mut allocations = Vec::new();
        for allocation in held.into_iter().filter_map(|info| info.allocation) {
            if !allocations.contains(&allocation) {
                allocations.push(allocation);
            }
        }
        let holds = allocations.into_iter().map(Allocation::from).collect();
        Explanation { pod, holds, networks, last_changes: Vec::new(), notes: Vec::new() }
    }

    /// Adds the last changes of the pod, and what the log cannot show.
    pub(crate) fn with_log(mut self, log: &v1::ListEventsResponse) -> Explanation {
        self.last_changes = Event::all(&log.events[..log.events.len().min(LAST_CHANGES)]);
        let oldest_ms = log.events.get(LAST_CHANGES - 1).map_or(0, |event| event.wall_ms);
        let lost =
            log.lost.iter().filter(|it| it.until_wall_ms == 0 || it.until_wall_ms >= oldest_ms);
        self.notes.extend(lost.map(|lost| format!("Its {}.", lost_sentence(lost))));
        if self.holds.is_empty() && self.networks.is_empty() {
            let start = log.start.filter(|start| start.trimmed);
            let since = start.map(|start| {
                format!(" since {}, where the log begins", time::local(start.wall_ms))
            });
            self.notes.push(format!(
                "No refusal is recorded for its last ADD{}. If the pod waits for an address, its request may not reach a \
                 leader, or be refused on its node. Read its events with `kubectl describe pod`, run `quoratectl doctor`, \
                 and try its network or profile with `quoratectl explain --config FILE`.",
                since.unwrap_or_default()
            ));
        }
        self
    }
}

impl Attempt {
    /// An ADD from the log of changes.
    pub(crate) fn refused(
        event: &v1::Event,
        times: usize,
        now: Option<v1::ExplainResponse>,
    ) -> Attempt {
        let Attachment { node, network, ifname, .. } =
            event.attachment.clone().unwrap_or_default().into();
        let v1::RefusedAdd { reason, message, .. } = event.refused.clone().unwrap_or_default();
        let refused = LastRefusal {
            at: time::rfc3339(event.wall_ms),
            wall_ms: event.wall_ms,
            times,
            node,
            reason,
            message,
        };
        Attempt {
            network,
            ifname,
            refused: Some(refused),
            now: now.map(Forecast::from),
            errors: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// An ADD for a network of a file.
    pub(crate) fn configured(
        report: &NetworkReport,
        ifname: &str,
        now: Option<v1::ExplainResponse>,
    ) -> Attempt {
        let mut warnings: Vec<String> = report.warnings.iter().map(ToString::to_string).collect();
        if now.is_none() && report.errors.is_empty() {
            warnings.push(
                "it has no range and no pool, so an ADD does not call the cluster".to_owned(),
            );
        }
        if report.plan.as_ref().is_some_and(|plan| !plan.endpoints.is_empty()) {
            warnings.push(
                "it has endpoints of its own, which may be those of another cluster".to_owned(),
            );
        }
        Attempt {
            network: some(report.name.clone()).unwrap_or_else(|| report.place.clone()),
            ifname: ifname.to_owned(),
            refused: None,
            now: now.map(Forecast::from),
            errors: report.errors.iter().map(|fault| fault.text.clone()).collect(),
            warnings,
        }
    }

    fn paragraph(&self, width: usize) -> String {
        let mut lines =
            vec![("Network", format!("{}, interface {}", or_dash(&self.network), self.ifname))];
        if let Some(LastRefusal { wall_ms, times, node, reason, message, .. }) = &self.refused {
            let times = if *times > 1 { format!("{times} times, last ") } else { String::new() };
            lines.push((
                "Refused",
                format!("{times}at {} on {node}: {reason}", time::local(*wall_ms)),
            ));
            if self.now.as_ref().is_none_or(|now| now.reason.as_ref() != Some(reason)) {
                lines.push(("", message.clone()));
            }
        }
        lines.extend(self.errors.iter().map(|error| ("Error", error.clone())));
        lines.extend(self.warnings.iter().map(|warning| ("Warning", warning.clone())));
        lines.extend(self.now.iter().flat_map(Forecast::lines));
        labelled(lines, width)
    }
}

fn labelled(lines: Vec<(&str, String)>, width: usize) -> String {
    let lines = lines.into_iter().map(|(label, text)| wrap(&format!("{label:9}"), &text, width));
    lines.collect::<Vec<_>>().join("\n")
}

impl From<v1::ExplainResponse> for Forecast {
    fn from(answer: v1::ExplainResponse) -> Forecast {
        Forecast {
            addresses: answer.addresses,
            reason: some(answer.reason),
            message: some(answer.message),
            advice: some(answer.advice),
            retired_machines: answer.retired_machines,
            pools: answer.pools.into_iter().map(TriedPool::from).collect(),
        }
    }
}

impl Forecast {
    fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        for pool in &self.pools {
            let group = pool.group.as_ref().map(|group| format!(" of {group}")).unwrap_or_default();
            lines.push(("Pool", format!("{}:{}{group} {}", pool.space, pool.pool, pool.why)));
            let among =
                pool.sampled.map(|count| format!(" (of the first {count})")).unwrap_or_default();
            for (what, shares) in [("nodes", &pool.top_nodes), ("namespaces", &pool.top_namespaces)]
            {
                let shares: Vec<_> =
                    shares.iter().map(|one| format!("{} ({})", one.name, one.addresses)).collect();
                if !shares.is_empty() {
                    lines.push(("", format!("top {what}{among}: {}", shares.join(", "))));
                }
            }
        }
        lines.push(match &self.message {
            Some(message) => ("Now", format!("an ADD would be refused: {message}")),
            None => ("Now", format!("a new ADD would get {}", self.addresses.join(", "))),
        });
        if !self.retired_machines.is_empty() {
            let machines = self.retired_machines.join(" or ");
            lines.push(("But", format!("machine {machines} of the node is retired, and gets no address before `quoratectl node accept`")));
        }
        lines.extend(self.advice.clone().map(|advice| ("Help", advice)));
        lines
    }
}

impl From<v1::PoolTrial> for TriedPool {
    fn from(trial: v1::PoolTrial) -> TriedPool {
        let v1::PoolUsage { capacity, allocated, resting, reserved, free, .. } =
            trial.usage.unwrap_or_default();
        let numbers = format!(
            "{allocated} of {capacity} in use, {resting} cooling, {reserved} reserved, {free} free"
        );
        let part = some(trial.range).map(|range| format!(" in range {range}")).unwrap_or_default();
        let (state, why) = if trial.unfit {
            ("unfit", format!("does not fit: {}", trial.problem))
        } else if trial.available && trial.new_subnet {
            ("available", "would become the subnet of the node".to_owned())
        } else if !trial.problem.is_empty() {
            ("unusable", format!("cannot be used: {}", trial.problem))
        } else if trial.available && free == "0" {
            (
                "available",
                format!(
                    "can assign only an address that is in cool-down or reserved{part}: {numbers}"
                ),
            )
        } else if trial.available {
            ("available", format!("has room{part}: {numbers}"))
        } else if trial.disabled {
            ("disabled", format!("is disabled: {numbers}"))
        } else if free != "0" {
            ("exhausted", format!("has no address for this pod{part}: {numbers}"))
        } else {
            ("exhausted", format!("is full{part}: {numbers}"))
        };
        let share = |v1::Holder { name, addresses }| Share { name, addresses };
        TriedPool {
            slot: trial.slot,
            space: trial.space,
            pool: trial.pool,
            group: some(trial.group),
            state,
            why,
            top_nodes: trial.nodes.into_iter().map(share).collect(),
            top_namespaces: trial.namespaces.into_iter().map(share).collect(),
            sampled: (trial.counted < allocated).then_some(trial.counted),
        }
    }
}

impl View for Explanation {
    fn table(&self, style: Style) -> String {
        let mut paragraphs = Vec::new();
        if let Some(pod) = &self.pod {
            let mut lines = vec![("Pod", pod.clone())];
            for Allocation {
                attachment: Attachment { node, network, ifname, .. },
                addresses,
                kept,
                claim,
                ..
            } in &self.holds
            {
                let place = match claim {
                    Some(claim) => format!(
                        "device {ifname} of claim {}, profile {network}, on {node}",
                        claim.label()
                    ),
                    None => format!("{ifname} of network {network}, on {node}"),
                };
                lines.extend(
                    addresses.iter().map(|one| {
                        ("Holds", format!("{} of pool {} ({place})", one.cidr, one.pool))
                    }),
                );
                lines.extend(
                    kept.iter().map(|one| ("Keeps", format!("{} {}", one.cidr, one.purpose()))),
                );
            }
            lines.extend(self.holds.is_empty().then(|| ("Holds", "no address".to_owned())));
            paragraphs.push(labelled(lines, style.width));
        }
        paragraphs.extend(self.networks.iter().map(|attempt| attempt.paragraph(style.width)));
        if self.networks.is_empty() && !self.last_changes.is_empty() {
            paragraphs.push(
                List::inside(style)
                    .column_if("REVISION", false)
                    .column_if("FOR", false)
                    .into_table(&self.last_changes),
            );
        }
        paragraphs.extend(self.notes.iter().map(|note| wrap("", note, style.width)));
        paragraphs.join("\n\n")
    }
}
