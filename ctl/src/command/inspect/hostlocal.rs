//! Compares the files of host-local with the running sandboxes and their cached results.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::runs::{Runs, overlapping};
use super::{Reading, counted};
use crate::cli::inspect::HostLocalArgs;
use crate::error::Result;
use crate::foreign::cache::{self, LocalResult};
use crate::foreign::hostlocal::{self, Lease, RunningIds, short};
use crate::foreign::quote;
use crate::view::inspect::{AuditFinding, Problem, RangeUsage};

/// A runtime lists a sandbox only after its ADD, which can take this long.
const STARTING: Duration = Duration::from_secs(300);

/// One network of host-local.
#[derive(Default)]
struct LocalNetwork<'a> {
    folder: PathBuf,
    leases: BTreeMap<IpAddr, &'a Lease>,
    results: Vec<&'a LocalResult>,
}

pub(super) fn read(arguments: &HostLocalArgs) -> Result<Reading> {
    let folders = hostlocal::networks(&arguments.folder)?;
    let leases = hostlocal::read(&arguments.folder)?;
    let mut caches = arguments.results.clone();
    if let (true, Some(cni)) =
        (caches.is_empty(), folders.first().and_then(|one| one.ancestors().nth(2)))
    {
        caches = vec![cni.join("results"), cni.join("multus/results")];
        caches.retain(|folder| folder.exists());
    }
    let mut damaged = Vec::new();
    let results = caches
        .iter()
        .map(|folder| cache::read(folder, &mut damaged))
        .collect::<Result<Vec<_>>>()?;
    let running = RunningIds::read(arguments.containers.as_deref())?;

    let mut networks: BTreeMap<&str, LocalNetwork<'_>> = BTreeMap::new();
    for folder in &folders {
        networks.entry(hostlocal::name(folder)).or_default().folder.clone_from(folder);
    }
    for lease in &leases {
        networks.entry(&lease.network).or_default().leases.insert(lease.address, lease);
    }
    for result in results.iter().flatten() {
        networks.entry(&result.network).and_modify(|network| network.results.push(result));
    }
    let (mut ranges, mut findings, mut sets) = (Vec::new(), Vec::new(), Vec::new());
    for (name, network) in &networks {
        findings.extend(network.check(&running));
        ranges.extend(network.usage(name, &mut findings));
        sets.extend(network.sets().into_keys().map(|runs| (runs, (name, network))));
    }
    for [(a, of_a), (b, of_b)] in overlapping(&sets, |a, b| a.0 != b.0) {
        let detail = format!("{a} and {b} give the same addresses, so they must not be connected");
        let commands = [command("ls", &of_a.folder), command("ls", &of_b.folder)];
        findings
            .push(AuditFinding::new(Problem::SharedRange, detail).about([a, b]).shown_by(commands));
    }
    for path in damaged {
        let detail = format!("{} cannot be read as a cached result", hostlocal::name(&path));
        findings
            .push(AuditFinding::new(Problem::Unchecked, detail).shown_by([command("cat", &path)]));
    }
    let summary = format!(
        "Read {} with {} and {}.",
        counted(networks.len(), "network"),
        counted(leases.len(), "allocation"),
        counted(networks.values().map(|network| network.results.len()).sum(), "cached result"),
    );
    Ok(Reading { summary, ranges, findings })
}

impl LocalNetwork<'_> {
    fn check(&self, running: &RunningIds) -> Vec<AuditFinding> {
        let mut users: BTreeMap<IpAddr, Vec<&LocalResult>> = BTreeMap::new();
        for result in self.results.iter().filter(|result| running.contains(&result.container_id)) {
            for address in &result.addresses {
                users.entry(*address).or_default().push(result);
            }
        }
        let is_used = |lease: &Lease| {
            running.contains(&lease.container_id) || users.contains_key(&lease.address)
        };
        let leaked =
            self.leases.values().filter(|lease| !is_used(lease)).map(|lease| leaked(lease));
        leaked
            .chain(users.iter().filter_map(|(ip, users)| self.in_use(*ip, users, running)))
            .collect()
    }

    fn in_use(
        &self,
        ip: IpAddr,
        users: &[&LocalResult],
        running: &RunningIds,
    ) -> Option<AuditFinding> {
        let recorded = self.leases.get(&ip).map(|lease| lease.container_id.as_str());
        let mut owners: BTreeSet<&str> =
            users.iter().map(|one| one.container_id.as_str()).collect();
        owners.extend(recorded.filter(|id| running.contains(id)));
        let kind = match recorded {
            _ if owners.len() > 1 => Problem::Duplicate,
            Some(id) if owners.contains(id) => return None,
            _ => Problem::Unrecorded,
        };
        let describe = |one: &&LocalResult| match &one.pod {
            Some(pod) => format!("{pod} (sandbox {})", short(&one.container_id)),
            None => format!("sandbox {}", short(&one.container_id)),
        };
        let detail = format!(
            "of {} is used by {}; its file {}",
            hostlocal::name(&self.folder),
            users.iter().map(describe).collect::<Vec<_>>().join(" and "),
            recorded.map_or("is missing".to_owned(), |id| format!("names {:?}", short(id))),
        );
        let files =
            users.iter().map(|one| one.path.clone()).chain([self.folder.join(ip.to_string())]);
        let commands = files.map(|file| command("cat", &file));
        Some(AuditFinding::at(kind, ip, &detail).about(owners).shown_by(commands))
    }

    /// The sets of ranges of the latest ADD, each with its networks as text.
    fn sets(&self) -> BTreeMap<Runs, String> {
        let written =
            |one: &&&LocalResult| one.path.metadata().and_then(|file| file.modified()).ok();
        let sets = self.results.iter().max_by_key(written).into_iter().flat_map(|one| &one.sets);
        sets.map(|set| {
            let nets: Vec<String> = set.iter().map(|range| range.net.to_string()).collect();
            (Runs::union(set.iter().map(Runs::of)), nets.join(","))
        })
        .collect()
    }

    fn usage(&self, name: &str, findings: &mut Vec<AuditFinding>) -> Vec<RangeUsage> {
        let taken: Vec<IpAddr> = self.leases.keys().copied().collect();
        let networks = vec![name.to_owned()];
        let count = |(runs, nets): (Runs, String)| runs.usage(networks.clone(), nets, &taken);
        let mut rows: Vec<_> = self.sets().into_iter().map(count).collect();
        let mut found: Vec<_> = rows.iter().filter_map(RangeUsage::finding).collect();
        if rows.is_empty() && !taken.is_empty() {
            let why = match self.results.is_empty() {
                true => {
                    "without cached results, only leaks are found. Give their folder with --results"
                }
                false => "its cached results name no range, so its size is unknown",
            };
            found.push(
                AuditFinding::new(Problem::Unchecked, format!("{name}: {why}")).about([name]),
            );
            rows.push(RangeUsage {
                networks,
                range: None,
                used: taken.len() as u64,
                capacity: None,
            });
        }
        findings.extend(found.into_iter().map(|one| one.shown_by([command("ls", &self.folder)])));
        rows
    }
}

fn leaked(lease: &Lease) -> AuditFinding {
    let Lease { network, container_id, ifname, .. } = lease;
    let id = Some(short(container_id)).filter(|id| !id.is_empty());
    let interface = if ifname.is_empty() { String::new() } else { format!("{ifname} of ") };
    let state = id.map_or("has an empty file".to_owned(), |id| {
        format!("is recorded for {interface}sandbox {id}, which does not run")
    });
    let (kind, doubt) = match lease.modified.map(|time| time.elapsed().unwrap_or_default()) {
        Some(age) if age < STARTING => {
            (Problem::Unchecked, "; it may be starting, since the file is less than 5 minutes old")
        }
        _ => (Problem::Leaked, ""),
    };
    AuditFinding::at(kind, lease.address, &format!("of {network} {state}{doubt}"))
        .about(id.map(|_| container_id))
        .shown_by([command("cat", &lease.path)])
        .shown_by(id.map(|id| format!("crictl pods --id {}", quote(id))))
}

fn command(program: &str, path: &Path) -> String {
    format!("{program} {}", quote(&path.to_string_lossy()))
}
