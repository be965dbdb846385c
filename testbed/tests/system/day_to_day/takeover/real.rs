//! Audit and import on what real Multus, whereabouts and Kubernetes wrote during a takeover. The addresses on the pods'
//! interfaces are the truth.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use quorate_proto::v1;
use quorate_testbed::cluster::PATIENCE;
use serde_json::{Value, json};

use crate::day_to_day::site::Site;

/// Its pod was deleted by force, so only its node knows it.
const GHOST: &str = "10.52.0.44";
const DUPLICATE: &str = "duplicate 10.52.0.23 default/thief default/victim";
const LEAK: &str = "leaked 10.52.0.19 default/leaky";

fn unpack(site: &Site) -> PathBuf {
    quorate_testbed::real_cluster::unpack(site.cluster.folder()).unwrap()
}

/// Makes a state that of the site's Kubernetes.
fn load(site: &Site, state: &Path) {
    let list: Value =
        serde_json::from_slice(&fs::read(state.join("cluster.json")).unwrap()).unwrap();
    site.save(list["items"].as_array().unwrap());
}

/// The addresses on interfaces, once for each interface.
fn truth(state: &Path) -> Vec<String> {
    let text = fs::read_to_string(state.join("interfaces.txt")).unwrap();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    let each = lines.flat_map(|(address, users)| users.matches("/cni-").map(move |_| address));
    each.map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the files of a real cluster"]
async fn the_audit_finds_what_was_wrong_in_a_real_cluster() {
    let site = Site::with(&[]).await;
    let states = unpack(&site);
    for (state, expected) in [
        ("1-whereabouts-healthy", &[][..]),
        ("2a-unrecorded", &["unrecorded 10.52.0.23 default/victim"]),
        ("2b-leak-and-duplicate", &[DUPLICATE, LEAK]),
        ("3-before-takeover", &[DUPLICATE, LEAK]),
        ("4-takeover-step2", &[DUPLICATE, LEAK]),
        ("5-takeover-step5", &[DUPLICATE]),
        ("6-after-takeover-blue", &[]),
        ("7-after-both-takeovers", &[]),
        ("8-after-back", &[]),
        ("9-thin-odd-definitions", &["gateway 10.70.0.17 default/o1"]),
    ] {
        load(&site, &states.join(state));
        let output = site.command("audit-whereabouts -o json").output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        let (mut found, in_use) = (Vec::new(), truth(&states.join(state)));
        for one in report["findings"].as_array().unwrap() {
            let words = [&one["kind"], &one["address"]].into_iter();
            let words = words.chain(one["subjects"].as_array().unwrap());
            let line = words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
            // whereabouts left IPv6 entries of pods that came and went. It must be true that they are free.
            if line.starts_with("leaked fd00:53:") {
                assert!(
                    !in_use.iter().any(|address| one["address"] == *address),
                    "{state}: {line}"
                );
            } else {
                found.push(line);
            }
        }
        assert_eq!(found, expected, "{state}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the files of a real cluster"]
async fn an_import_of_a_real_cluster_has_the_addresses_on_its_interfaces() {
    // Besides the ghost: an address from Quorate, and a static one.
    for (state, not_of_whereabouts, conflicts) in [
        ("1-whereabouts-healthy", &[][..], 0),
        ("2a-unrecorded", &[], 0),
        ("2b-leak-and-duplicate", &[], 2),
        ("3-before-takeover", &[GHOST], 2),
        ("9-thin-odd-definitions", &[GHOST, "10.62.0.1", "10.74.0.5"], 0),
    ] {
        let site = Site::with(&[]).await;
        let state = unpack(&site).join(state);
        load(&site, &state);
        let summary = site.expect("import --yes -o json", 0, "");
        assert_eq!(summary["conflicts"].as_array().unwrap().len(), conflicts, "{summary}");
        let mut expected = truth(&state);
        expected.retain(|address| !not_of_whereabouts.contains(&address.as_str()));
        let pools = site.expect("pool list -o json", 0, "");
        let spaces: BTreeSet<_> = pools["pools"]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["space"].as_str().unwrap())
            .collect();
        let mut imported = Vec::new();
        for space in spaces {
            let request =
                v1::ListAddressesRequest { space: space.to_owned(), ..Default::default() };
            let page = site.cluster.client().list_addresses(request, PATIENCE).await.unwrap();
            imported.extend(
                page.addresses.iter().map(|one| one.address.split('/').next().unwrap().to_owned()),
            );
        }
        imported.sort();
        expected.sort();
        assert_eq!(imported, expected, "{}", state.display());
        assert_eq!(site.expect("import --yes -o json", 0, "")["imported"], json!(0));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the files of a real cluster"]
async fn the_duplicate_of_a_real_takeover_is_named() {
    let site = Site::with(&[]).await;
    load(&site, &unpack(&site).join("5-takeover-step5"));
    site.expect("takeover default/blue --yes", 1, "address: 10.52.0.23 (default/thief on node-");
}
