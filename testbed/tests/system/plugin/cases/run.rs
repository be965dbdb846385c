//! Runs a row with the real plugin and real replicas.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_client::{Client, Endpoint};
use quorate_proto::v1;
use quorate_testbed::allocated;
use quorate_testbed::plugin::{Node, Outcome, execute};
use serde_json::{Value, json};
use tokio::runtime::Handle;

use super::agree;
use super::expect::{judge, judge_held};
use super::row::{Row, Step};
use super::text::{Names, merge};

/// For one call of the admin API.
const CALL: Duration = Duration::from_secs(10);
/// The time between two attempts of a call that is repeated.
const PAUSE: Duration = Duration::from_millis(100);
/// The node of steps that do not name one.
const NODE: &str = "node";

/// What all rows share.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub folder: PathBuf,
    pub plugin: PathBuf,
    pub endpoints: Vec<Endpoint>,
    pub client: Client,
    pub handle: Handle,
}

/// Runs a row, and returns the expectations that failed, as `ID step N (CALL): what`.
pub(crate) fn run(site: &Site, row: &Row) -> Vec<String> {
    let mut wrong = Vec::new();
    if let Err(error) = Run::start(site, row).and_then(|mut run| run.steps(&mut wrong)) {
        wrong.push(format!("{}: {error:#}", row.id));
    }
    wrong
}

struct Run<'a> {
    site: &'a Site,
    row: &'a Row,
    names: Names,
    nodes: BTreeMap<String, Node>,
    /// Results of ADDs, by container and interface.
    results: BTreeMap<(String, String), Value>,
}

impl<'a> Run<'a> {
    fn start(site: &'a Site, row: &'a Row) -> Result<Run<'a>> {
        let folder = site.folder.join(row.name());
        std::fs::create_dir_all(&folder)?;
        let mut nodes = BTreeMap::new();
        for name in row.nodes.keys().map(String::as_str).chain([NODE]) {
            let node = Node::create(&folder, &format!("{}-{name}", row.name()), &site.endpoints)?;
            nodes.insert(name.to_owned(), node);
        }
        let names = Names {
            row: row.name(),
            dir: folder.display().to_string(),
            state: nodes[NODE].state().display().to_string(),
        };
        let run = Run { site, row, names, nodes, results: BTreeMap::new() };
        run.prepare(&folder)?;
        Ok(run)
    }

    fn prepare(&self, folder: &Path) -> Result<()> {
        for (name, patch) in &self.row.nodes {
            let path = self.nodes[name].node_file();
            let mut file: Value = serde_json::from_slice(&std::fs::read(&path)?)?;
            merge(&mut file, &self.names.fill_value(patch));
            std::fs::write(&path, file.to_string())?;
        }
        for (name, text) in &self.row.files {
            std::fs::write(folder.join(name), self.names.fill(text))?;
        }
        let (handle, client) = (&self.site.handle, &self.site.client);
        for pool in &self.row.pools {
            let route = |(dst, gw): &(String, String)| v1::Route {
                dst: dst.clone(),
                gw: gw.clone(),
                ..v1::Route::default()
            };
            let order = if pool.sequential { v1::Order::Sequential } else { v1::Order::Lowest };
            let dns = v1::Dns { nameservers: pool.nameservers.clone(), ..v1::Dns::default() };
            let spec = v1::PoolSpec {
                selection: None,
                moved_from: String::new(),
                disabled: None,
                placement: None,
                space: self.names.fill(pool.space.as_deref().unwrap_or("{row}")),
                name: pool.name.clone(),
                cidr: pool.cidr.clone(),
                first: pool.first.clone(),
                last: pool.last.clone(),
                exclude: pool.exclude.clone(),
                gateway: pool.gateway.clone(),
                whole_prefix: pool.whole_prefix,
                order: order.into(),
                cool_down_ms: pool.cool_down_ms,
                routes: pool.routes.iter().map(route).collect(),
                dns: Some(dns).filter(|dns| *dns != v1::Dns::default()),
                allocate_gateway: false,
            };
            let request = v1::CreatePoolRequest { spec: Some(spec) };
            handle.block_on(client.create_pool(request, CALL)).context("a pool")?;
        }
        for reservation in &self.row.reservations {
            let reservation = v1::Reservation {
                space: self.names.row.clone(),
                first: reservation.first.clone(),
                last: reservation.last.clone(),
                identity: reservation.identity.clone(),
                ..v1::Reservation::default()
            };
            let request = v1::CreateReservationRequest { reservation: Some(reservation) };
            handle.block_on(client.create_reservation(request, CALL)).context("a reservation")?;
        }
        Ok(())
    }

    fn steps(&mut self, wrong: &mut Vec<String>) -> Result<()> {
        for (position, step) in self.row.steps.iter().enumerate() {
            let run = step.run.as_deref().unwrap_or("no call");
            let place = format!("{} step {position} ({run})", self.row.id);
            let found = self.step(step).with_context(|| place.clone())?;
            wrong.extend(found.into_iter().map(|what| format!("{place}: {what}")));
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<Vec<String>> {
        for (path, text) in &step.write {
            let path = PathBuf::from(self.names.fill(path));
            if let Some(parent) = path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            std::fs::write(&path, self.names.fill(text))
                .with_context(|| path.display().to_string())?;
        }
        for path in &step.remove {
            let path = PathBuf::from(self.names.fill(path));
            let removed = if path.is_dir() {
                std::fs::remove_dir_all(&path)
            } else {
                std::fs::remove_file(&path)
            };
            removed.with_context(|| path.display().to_string())?;
        }
        let start = Instant::now();
        loop {
            let wrong = self.attempt(step)?;
            let patience = Duration::from_millis(step.until_ms.unwrap_or(0));
            if wrong.is_empty() || start.elapsed() >= patience {
                return Ok(wrong);
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn attempt(&mut self, step: &Step) -> Result<Vec<String>> {
        let mut wrong = match &step.run {
            Some(run) => {
                let run = self.names.fill(run);
                let (outcome, log) = self.call(step, &run)?;
                let mut wrong = judge(step, &outcome, &log, &self.names);
                if run.starts_with("ADD") && (outcome.success || step.args.is_none()) {
                    let (verdict, _) = self.call(step, &run.replacen("ADD", "validate", 1))?;
                    wrong.extend(agree::judge(&outcome, &verdict));
                }
                wrong
            }
            None => Vec::new(),
        };
        let held = step.held.iter().map(|held| ("{row}", held));
        let elsewhere = step.held_in.iter().map(|(space, held)| (space.as_str(), held));
        for (space, expected) in held.chain(elsewhere) {
            let space = self.names.fill(space);
            wrong.extend(judge_held(&space, expected, self.held(&space)?));
        }
        for (folder, expected) in &step.files {
            let files = self.node(step)?.files(folder)?;
            if files.len() != *expected {
                wrong.push(format!("files: expected {expected} under {folder}, got {files:?}"));
            }
        }
        for (path, parts) in &step.contain {
            let path = self.names.fill(path);
            let text = std::fs::read_to_string(&path).unwrap_or_else(|error| error.to_string());
            for part in parts.iter().map(|part| self.names.fill(part)) {
                if !text.contains(&part) {
                    wrong.push(format!("contain: expected {part:?} in {path}, got {text:?}"));
                }
            }
        }
        Ok(wrong)
    }

    /// All allocations in a space, as `ADDRESS CONTAINER/INTERFACE`.
    fn held(&self, space: &str) -> Result<Vec<String>> {
        let request = v1::ListAddressesRequest { space: space.to_owned(), ..Default::default() };
        let all = self.site.handle.block_on(allocated::matching(&self.site.client, request))?;
        let line = |info: v1::AddressInfo| {
            let owner = info.allocation.unwrap_or_default().attachment.unwrap_or_default();
            format!("{} {}/{}", info.address, owner.container_id, owner.ifname)
        };
        Ok(all.into_iter().map(line).collect())
    }

    fn node(&self, step: &Step) -> Result<&Node> {
        let name = step.node.as_deref().unwrap_or(NODE);
        self.nodes.get(name).with_context(|| format!("no node is named {name}"))
    }

    /// Runs the plugin, and returns the outcome and everything that it logged.
    fn call(&mut self, step: &Step, run: &str) -> Result<(Outcome, String)> {
        let mut words = run.split_whitespace();
        let verb = words.next().unwrap_or_default();
        let container = words.next().unwrap_or_default();
        let ifname = words.next().unwrap_or(if container.is_empty() { "" } else { "eth0" });
        if words.next().is_some() {
            bail!("{run:?} has more words than verb, container and interface");
        }
        let key = (container.to_owned(), ifname.to_owned());
        let (stdin, log_file) = self.stdin(step, &key)?;
        let logged = length(log_file.as_deref());
        let netns = step.netns.as_deref().unwrap_or("/run/netns/of-a-test");
        let folder = self.site.plugin.parent().context("the path of the plugin has no folder")?;
        let mut environment: BTreeMap<&str, String> = [
            ("CNI_COMMAND", verb.to_owned()),
            ("CNI_CONTAINERID", container.to_owned()),
            ("CNI_IFNAME", ifname.to_owned()),
            ("CNI_NETNS", self.names.fill(netns)),
            ("CNI_ARGS", self.names.fill(step.args.as_deref().unwrap_or_default())),
            ("CNI_PATH", folder.display().to_string()),
            ("PATH", "/usr/sbin:/usr/bin:/sbin:/bin".to_owned()),
        ]
        .into();
        for (name, value) in &step.env {
            match value {
                Some(value) => environment.insert(name, self.names.fill(value)),
                None => environment.remove(name.as_str()),
            };
        }
        let environment = environment.iter().map(|(name, value)| (*name, value.as_str()));
        let mut command = self.command();
        if verb == "validate" {
            command.args(["validate", "-", "-o", "json"]);
        }
        let outcome = execute(command, stdin, environment)?;
        if verb == "ADD" && outcome.success {
            self.results.insert(key, serde_json::from_str(&outcome.stdout)?);
        }
        let mut log = outcome.stderr.clone();
        if let Some(path) = log_file.filter(|path| path.exists()) {
            let bytes = std::fs::read(path)?;
            log.push_str(&String::from_utf8_lossy(bytes.get(logged..).unwrap_or_default()));
        }
        Ok((outcome, log))
    }

    /// The plugin's command. Without an `ipam` section it uses the default node file and state folder, so those of this
    /// machine are hidden from it.
    fn command(&self) -> Command {
        if self.row.config.get("ipam") != Some(&Value::Null) {
            return Command::new(&self.site.plugin);
        }
        let hide = r#"mount -t tmpfs none /etc && mount -t tmpfs none /var/lib && exec "$0" "$@""#;
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", hide]).arg(&self.site.plugin);
        command
    }

    /// The standard input as an open file, and the log file that the configuration names.
    fn stdin(&self, step: &Step, key: &(String, String)) -> Result<(File, Option<PathBuf>)> {
        let (text, log_file) = match &step.stdin {
            Some(text) => (self.names.fill(text), None),
            None => {
                let config = self.configuration(step, key)?;
                let log_file = config["ipam"]["log_file"].as_str().map(PathBuf::from);
                (config.to_string(), log_file)
            }
        };
        let mut file = tempfile::NamedTempFile::new_in(&self.names.dir)?;
        file.write_all(text.as_bytes())?;
        Ok((File::open(file.path())?, log_file))
    }

    fn configuration(&self, step: &Step, key: &(String, String)) -> Result<Value> {
        let row = self.row;
        let mut ipam = json!({
            "type": "quorate",
            "nodeFile": self.node(step)?.node_file(),
            "log_level": "info",
        });
        merge(&mut ipam, &row.ipam);
        merge(&mut ipam, &step.ipam);
        if ipam["space"].is_null() && ipam["network_name"].is_null() {
            ipam["space"] = json!("{row}");
        }
        let mut config = json!({"name": "{row}", "type": "macvlan", "ipam": ipam});
        match row.version.as_deref() {
            Some("") => {}
            version => config["cniVersion"] = json!(version.unwrap_or("1.0.0")),
        }
        merge(&mut config, &row.config);
        merge(&mut config, &step.config);
        if step.previous {
            let result = self.results.get(key).context("no earlier ADD of it succeeded")?;
            config["prevResult"] = result.clone();
        }
        Ok(self.names.fill_value(&config))
    }
}

fn length(file: Option<&Path>) -> usize {
    file.and_then(|path| std::fs::read(path).ok()).map_or(0, |bytes| bytes.len())
}
