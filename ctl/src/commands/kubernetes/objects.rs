//! `quoratectl kubernetes objects`

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::query::placement::{former_name, group_of, placement_of, subnets};
use quorate_ctl_core::query::{self, spaces};
use quorate_ctl_kube::connect;
use quorate_ctl_kube::controller::{API_VERSION, Declarations, MAX_OBJECT_NAME};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::{is_conflict_note, v1};
use quorate_text::duration::duration_ms;
use quorate_text::view::{self, Style, View};
use quorate_text::words::counted;
use serde::Serialize;
use serde_json::{Value, json};

use crate::commands::pool::view::Settings;
use crate::verb::Verb;

/// Print the pools and reservations as objects for the controller
///
/// Applying them with kubectl changes nothing in Quorate. From then on the objects decide: the controller
/// undoes other changes, and deletes a pool with its object. See docs/operate/objects.md in the manual.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl kubernetes objects >pools.yaml")]
pub(crate) struct Objects {
    /// Only those of this address space
    #[arg(long)]
    space: Option<String>,
    /// Also the subnets that Quorate has assigned. Their objects declare them, so they outlast their nodes
    #[arg(long)]
    subnets: bool,
    /// Also those that have an object already. With --endpoints, they are always printed
    #[arg(long)]
    all: bool,
}

impl Verb for Objects {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let space = self.space.unwrap_or_default();
        let mut pools = spaces::pools(session, &space, session.budget()).await?;
        let declared = !self.subnets;
        let request = v1::ListPoolsRequest { space: space.clone(), declared, ..Default::default() };
        let has_node =
            |it: &v1::PoolStatus| placement_of(it).is_some_and(|it| !it.nodes.is_empty());
        pools.extend(subnets(session, request).await?.into_iter().filter(has_node));
        // An object would bring back the old network of a pool that has moved.
        let moved =
            pools.iter().filter(|it| !former_name(it).is_empty()).flat_map(|it| it.spec.clone());
        let moved = BTreeSet::from_iter(moved.map(|it| (it.space, it.name)));
        pools.retain(|pool| {
            let is_moved = |it: &v1::PoolSpec| {
                [it.name.as_str(), group_of(pool)]
                    .iter()
                    .any(|name| moved.contains(&(it.space.clone(), (*name).to_owned())))
            };
            !pool.spec.as_ref().is_some_and(is_moved)
        });
        let mut reservations = query::reservations(session, &space, space.is_empty()).await?;
        if !space.is_empty() && pools.is_empty() && reservations.is_empty() {
            return Err(Error::NoSuchSpace(space));
        }
        // An object would bring such a reservation back after its cause has ended.
        reservations.retain(|one| {
            !is_conflict_note(&one.note) && one.kept_for.is_none() && one.responder.is_none()
        });
        // With --endpoints, the kubeconfig may be that of another cluster.
        let [old_reservations, old_pools] = match self.all || !options.endpoints.is_empty() {
            true => Default::default(),
            false => Box::pin(Declarations::read(options)).await?,
        };
        let total = reservations.len() + pools.len();
        reservations.retain(|one| !old_reservations.has(&one.space, &one.first));
        pools.retain(|one| one.spec.as_ref().is_none_or(|it| !old_pools.has(&it.space, &it.name)));
        // Reservations come first, so that no pod gets their addresses while a file is applied.
        let mut names = Names::beside(old_reservations.names);
        let mut items =
            Vec::from_iter(reservations.into_iter().map(|one| reservation(one, &mut names)));
        let mut names = Names::beside(old_pools.names);
        for status in pools {
            items.push(pool(status.spec.unwrap_or_default(), status.is_subnet, &mut names)?);
        }
        if let left_out @ 1.. = total - items.len() {
            print_note(&format!(
                "note: left out {} that Kubernetes has already. --all prints them too",
                counted(left_out, "object")
            ));
        }
        let documents = items.iter().map(view::yaml).collect::<Result<Vec<_>, _>>()?;
        // Also before the first one, which may be JSON: kubectl would then take the whole file for JSON.
        let text = Vec::from_iter(documents.iter().map(|one| format!("---\n{}", one.trim_end())))
            .join("\n");
        output::write(session.output, &List { api_version: "v1", kind: "List", items, text })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Object {
    api_version: &'static str,
    kind: &'static str,
    metadata: Value,
    spec: Value,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List {
    api_version: &'static str,
    kind: &'static str,
    items: Vec<Object>,
    /// The items as documents of YAML.
    #[serde(skip)]
    text: String,
}

impl View for List {
    fn table(&self, _: Style) -> String {
        self.text.clone()
    }
}

fn object(kind: &'static str, name: String, mut spec: Value) -> Object {
    if spec["space"] == DEFAULT_SPACE {
        spec["space"] = Value::Null;
    }
    remove_unset(&mut spec);
    Object { api_version: API_VERSION, kind, metadata: json!({"name": name}), spec }
}

fn pool(spec: v1::PoolSpec, is_subnet: bool, names: &mut Names) -> Result<Object> {
    let name = names.next(&spec.space, &spec.name);
    // An object for one node can count as a subnet if it has no name.
    let is_for_nodes = spec.placement.iter().any(|it| !it.nodes.is_empty());
    let needs_name = !is_subnet && (name != spec.name || is_for_nodes);
    let defaults = serde_json::to_value(Settings::from(v1::PoolSpec::default()))?;
    let mut keys = serde_json::to_value(Settings::from(spec))?;
    if let Some(keys) = keys.as_object_mut() {
        keys.retain(|key, value| defaults[key] != *value && (key != "name" || needs_name));
        let cool_down = keys.remove("coolDownMs").and_then(|ms| ms.as_u64());
        // A subnet has that of its parent.
        let cool_down = cool_down.filter(|_| !is_subnet);
        keys.insert("coolDown".to_owned(), json!(cool_down.map(duration_ms)));
    }
    Ok(object("Pool", name, keys))
}

fn reservation(reservation: v1::Reservation, names: &mut Names) -> Object {
    let v1::Reservation { space, first, last, identity, note, .. } = reservation;
    let set = |text: String| Some(text).filter(|text| !text.is_empty());
    let (name, last) = (names.next(&space, &first), set(last).filter(|last| *last != first));
    let (identity, note) = (set(identity), set(note));
    let keys =
        json!({"space": space, "first": first, "last": last, "identity": identity, "note": note});
    object("Reservation", name, keys)
}

/// Removes nulls and empty lists. An empty text stays: it can be the value of a label.
fn remove_unset(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_unset),
        Value::Object(keys) => keys.retain(|_, value| {
            remove_unset(value);
            !value.is_null() && *value != json!([])
        }),
        _ => {}
    }
}

/// Makes names that Kubernetes accepts, and no name twice.
struct Names {
    counts: BTreeMap<String, usize>,
    existing: BTreeSet<String>,
}

impl Names {
    fn beside(existing: BTreeSet<String>) -> Names {
        Names { counts: BTreeMap::new(), existing }
    }

    fn next(&mut self, space: &str, name: &str) -> String {
        let full = if space == DEFAULT_SPACE { name.to_owned() } else { format!("{space}-{name}") };
        let lower = full.to_lowercase();
        let words = lower.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
        let mut plain = words.collect::<Vec<_>>().join("-");
        plain.truncate(MAX_OBJECT_NAME - 10);
        let plain = Some(plain.trim_end_matches('-')).filter(|it| !it.is_empty()).unwrap_or("x");
        let count = self.counts.entry(plain.to_owned()).or_default();
        loop {
            *count += 1;
            // No first name has a dot.
            let name = if *count == 1 { plain.to_owned() } else { format!("{plain}.{count}") };
            if !self.existing.contains(&name) {
                return name;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_and_distinct() {
        let (mut names, long) = (Names::beside(["old".into()].into()), "a-".repeat(126));
        for (space, name, expected) in [
            ("default", "prod", "prod"),
            ("default", "PROD", "prod.2"),
            ("default", "prod.2", "prod-2"),
            ("lab", "10.0.0.0/24", "lab-10-0-0-0-24"),
            ("default", "fd00::/64", "fd00-64"),
            ("default", "::", "x"),
            ("default", "old", "old.2"),
            ("default", &long, &long[..189]),
        ] {
            assert_eq!(names.next(space, name), expected);
        }
    }
}
