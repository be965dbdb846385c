//! Compares the files of host-local with the running sandboxes and their cached results.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::{print_note, quote};
use quorate_netconf::addresses::AddressSet;
use quorate_text::words::counted;

use super::problem::Problem;
use super::report::{AuditFinding, RangeUsage};
use super::sets::{self, overlapping};
use super::{HostLocalArgs, Reading};
use crate::foreign::DefinedRange;
use crate::foreign::cache::{self, LocalResult};
use crate::foreign::hostlocal::{self, Lease, RunningIds, short};

/// A runtime lists a sandbox only after its ADD, which can take this long.
const STARTING: Duration = Duration::from_secs(300);

/// One network of host-local.
#[derive(Default)]
struct LocalNetwork<'a> {
    folder: PathBuf,
    leases: BTreeMap<IpAddr, &'a Lease>,
    results: Vec<&'a LocalResult>,
}

/// The files of host-local on a node.
struct LocalFiles {
    data_dir: PathBuf,
    /// Only the folder of one network was asked for.
    is_one: bool,
    folders: Vec<PathBuf>,
    leases: Vec<Lease>,
    results: Vec<LocalResult>,
    damaged: Vec<PathBuf>,
}

impl LocalFiles {
    fn read(arguments: &HostLocalArgs) -> Result<LocalFiles> {
        let fail = |source| Error::File { path: arguments.folder.clone(), source };
        let given = arguments.folder.canonicalize().map_err(fail)?;
        // An empty folder is that of a network, unless it has the usual name of a `dataDir`.
        let is_emptied =
            given.read_dir().map_err(fail)?.next().is_none() && !given.ends_with("networks");
        let is_one = is_emptied || hostlocal::has_files(&given)?;
        let (data_dir, folders) = match given.parent().filter(|_| is_one) {
            Some(parent) => (parent.to_owned(), vec![given.clone()]),
            None => (given.clone(), hostlocal::networks(&given)?),
        };
        let mut caches = arguments.results.clone();
        if let (true, Some(cni)) = (caches.is_empty(), data_dir.parent()) {
            caches = vec![cni.join("results"), cni.join("multus/results")];
            caches.retain(|folder| folder.exists());
        }
        let (mut results, mut damaged) = (Vec::new(), Vec::new());
        for folder in &caches {
            results.extend(cache::read(folder, &mut damaged)?);
        }
        let leases = hostlocal::read(&folders)?;
        let files = LocalFiles { data_dir, is_one, folders, leases, results, damaged };
        let is_lost = files.results.iter().any(|result| files.is_here(result));
        if !is_lost && !files.folders.iter().any(|it| hostlocal::has_files(it).unwrap_or(true)) {
            let problem =
                "it has no files of host-local. Give the `dataDir` of the network's configuration";
            return Err(fail(io::Error::other(problem)));
        }
        Ok(files)
    }

    /// Whether the files of a result belong into this `dataDir`. That may be a copy in another place.
    fn is_here(&self, result: &LocalResult) -> bool {
        let is_copied = |other: &Path| {
            other.file_name() == self.data_dir.file_name() && !other.join(&result.network).exists()
        };
        if self.is_one {
            return self.folders.iter().any(|folder| hostlocal::name(folder) == result.network);
        }
        result.data_dir.as_ref().is_some_and(|it| *it == self.data_dir || is_copied(it))
    }

    /// Also those whose folder somebody has removed.
    fn networks(&self) -> BTreeMap<&str, LocalNetwork<'_>> {
        let mut networks: BTreeMap<&str, LocalNetwork<'_>> = BTreeMap::new();
        let lost = self.results.iter().filter(|it| self.is_here(it)).map(|it| it.network.as_str());
        for name in self.folders.iter().map(|folder| hostlocal::name(folder)).chain(lost) {
            networks.entry(name).or_default().folder = self.data_dir.join(name);
        }
        for lease in &self.leases {
            networks.entry(&lease.network).or_default().leases.insert(lease.address, lease);
        }
        for result in &self.results {
            networks.entry(&result.network).and_modify(|network| network.results.push(result));
        }
        networks
    }
}

/// The sandboxes that run, and how far that list can be trusted.
struct Sandboxes {
    running: RunningIds,
    is_of_crictl: bool,
    /// It has none of the ids that the files have.
    is_foreign: bool,
}

pub(super) fn read(arguments: &HostLocalArgs) -> Result<Reading> {
    let files = LocalFiles::read(arguments)?;
    let LocalFiles { leases, results, damaged, .. } = &files;
    let running = RunningIds::read(arguments.containers.as_deref())?;
    let mut ids =
        leases.iter().map(|it| &it.container_id).chain(results.iter().map(|it| &it.container_id));
    let is_of_crictl = arguments.containers.is_none();
    let is_foreign = !is_of_crictl && !running.is_none() && !ids.any(|id| running.contains(id));
    let sandboxes = Sandboxes { running, is_of_crictl, is_foreign };

    let networks = files.networks();
    let (mut ranges, mut findings, mut sets) = (Vec::new(), Vec::new(), Vec::new());
    for (name, network) in &networks {
        findings.extend(network.check(&sandboxes));
        ranges.extend(network.usage(name, &mut findings));
        sets.extend(network.sets().into_keys().map(|addresses| (addresses, (name, network))));
    }
    if leases.is_empty() && networks.values().all(|network| network.results.is_empty()) {
        let detail = "there are no allocations, and no cached results to show whether sandboxes have \
                      addresses. Give their folder with --results";
        let finding = AuditFinding::new(Problem::Unchecked, detail.to_owned());
        findings.push(finding.shown_by([command("ls", &files.data_dir)]));
    }
    if is_foreign && !leases.is_empty() {
        print_note(
            "warning: no id of --containers is that of a sandbox with an address. Give what `crictl pods --quiet \
             --state ready` prints, not `crictl ps`. If no such sandbox runs, write `none` into the file",
        );
    }
    let elsewhere =
        results.iter().filter(|it| !files.is_one && !networks.contains_key(&*it.network));
    for result in elsewhere.filter(|it| sandboxes.running.contains(&it.container_id)) {
        let Some(folder) = &result.data_dir else { continue };
        let detail = format!("{}: its files are in {}", result.network, folder.display());
        let finding = AuditFinding::new(Problem::Unchecked, detail).about([&result.network]);
        findings.push(finding.shown_by([command("quoratectl audit-host-local", folder)]));
    }
    for [(a, of_a), (b, of_b)] in overlapping(&sets, |a, b| a.0 != b.0) {
        let detail =
            format!("{a} and {b} assign the same addresses, so they must not be connected");
        let commands = [command("ls", &of_a.folder), command("ls", &of_b.folder)];
        findings
            .push(AuditFinding::new(Problem::SharedRange, detail).about([a, b]).shown_by(commands));
    }
    for path in damaged {
        let detail = format!("{} cannot be read as a cached result", hostlocal::name(path));
        findings
            .push(AuditFinding::new(Problem::Unchecked, detail).shown_by([command("cat", path)]));
    }
    let summary = format!(
        "Read {} with {} and {}.",
        counted(networks.len(), "network"),
        counted(leases.len(), "allocation"),
        counted(
            networks.values().map(|network| network.results.len()).sum::<usize>(),
            "cached result"
        ),
    );
    Ok(Reading { summary, ranges, findings })
}

impl LocalNetwork<'_> {
    fn check(&self, sandboxes: &Sandboxes) -> Vec<AuditFinding> {
        let running = &sandboxes.running;
        let mut users: BTreeMap<IpAddr, Vec<&LocalResult>> = BTreeMap::new();
        for result in self.results.iter().filter(|result| running.contains(&result.container_id)) {
            for address in &result.addresses {
                users.entry(*address).or_default().push(result);
            }
        }
        let is_used = |lease: &Lease| {
            running.contains(&lease.container_id) || users.contains_key(&lease.address)
        };
        let without_pod = self.results.iter().filter(|result| result.pod.is_none());
        let without_pod: BTreeSet<_> = without_pod.map(|result| &result.container_id).collect();
        let doubt = |lease: &Lease| match lease.modified.map(|at| at.elapsed().unwrap_or_default())
        {
            _ if sandboxes.is_foreign => Some("--containers may have the wrong kind of ids"),
            _ if sandboxes.is_of_crictl && without_pod.contains(&lease.container_id) => {
                Some("it is not a pod, and crictl lists no containers of Podman or nerdctl")
            }
            Some(age) if age < STARTING => {
                Some("it may be starting, since the file is less than 5 minutes old")
            }
            _ => None,
        };
        let unused = self.leases.values().filter(|lease| !is_used(lease));
        let leaked = unused.map(|lease| leaked(lease, doubt(lease)));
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
    fn sets(&self) -> BTreeMap<AddressSet, String> {
        let written =
            |one: &&&LocalResult| one.path.metadata().and_then(|file| file.modified()).ok();
        let sets = self.results.iter().max_by_key(written).into_iter().flat_map(|one| &one.sets);
        sets.map(|set| {
            let nets: Vec<String> = set.iter().map(|range| range.net.to_string()).collect();
            (AddressSet::union(set.iter().map(DefinedRange::addresses)), nets.join(","))
        })
        .collect()
    }

    fn usage(&self, name: &str, findings: &mut Vec<AuditFinding>) -> Vec<RangeUsage> {
        let taken: Vec<IpAddr> = self.leases.keys().copied().collect();
        let networks = vec![name.to_owned()];
        let count = |(addresses, nets): (AddressSet, String)| {
            sets::usage(&addresses, networks.clone(), nets, &taken)
        };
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

/// The finding for a file whose sandbox is not listed. With a doubt, it is only a note.
fn leaked(lease: &Lease, doubt: Option<&str>) -> AuditFinding {
    let Lease { network, container_id, ifname, .. } = lease;
    let id = Some(short(container_id)).filter(|id| !id.is_empty());
    let interface = if ifname.is_empty() { String::new() } else { format!("{ifname} of ") };
    let state = id.map_or("has an empty file".to_owned(), |id| {
        let state = if doubt.is_some() { "is not listed" } else { "does not run" };
        format!("is recorded for {interface}sandbox {id}, which {state}")
    });
    let kind = if doubt.is_some() { Problem::Unchecked } else { Problem::Leaked };
    let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();
    AuditFinding::at(kind, lease.address, &format!("of {network} {state}{doubt}"))
        .about(id.map(|_| container_id))
        .shown_by([command("cat", &lease.path)])
        .shown_by(id.map(|id| format!("crictl pods --id {}", quote(id))))
}

fn command(program: &str, path: &Path) -> String {
    format!("{program} {}", quote(&path.to_string_lossy()))
}
