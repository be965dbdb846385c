//! `audit-host-local` on the folders of a node.

use std::fs::{self, File};
use std::path::Path;
use std::time::UNIX_EPOCH;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;

use super::findings;
use super::input::with_program;
use crate::fake::{quoratectl, snapshot};

fn write_old(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    File::open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
}

fn node() -> tempfile::TempDir {
    let node = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("blue/last_reserved_ip.0", "10.0.0.6"),
        ("blue/10.0.0.2", "a\r\neth0"),
        ("blue/10.0.0.3", "gone\r\neth0"),
        ("blue/10.0.0.4", ""),
        ("blue/10.0.0.5", "0123456789abcdef0123"),
        ("red/lock", ""),
        ("six/fd00::2", "a\r\nnet2"),
    ] {
        write_old(&node.path().join("networks").join(file), text);
    }
    fs::write(node.path().join("networks/blue/10.0.0.6"), "starting\r\neth0").unwrap();
    for (folder, network, id, plugin, ip) in [
        ("results", "blue", "a", "host-local", "10.0.0.2/29"),
        ("results", "blue", "b", "host-local", "10.0.0.2/29"),
        ("results", "blue", "ended", "host-local", "10.0.0.5/29"),
        ("multus/results", "red", "a", "host-local", "10.0.0.5/29"),
        ("multus/results", "red", "b", "quorate", "10.0.0.6/29"),
    ] {
        let config = json!({"ipam": {"type": plugin, "ranges": [[{"subnet": "10.0.0.0/29"}]]}});
        let result = json!({"kind": (id == "b").then_some("cniCacheV1"), "containerId": id, "networkName": network,
            "ifName": (id == "b").then_some("eth0"),
            "config": BASE64_STANDARD.encode(config.to_string()), "result": {"ips": [{"address": ip}]},
            "netns": null, "cniArgs": [["K8S_POD_NAMESPACE", "shop"], ["K8S_POD_NAME", format!("web-{id}")]]});
        write_old(&node.path().join(format!("{folder}/{network}-{id}-eth0")), &result.to_string());
    }
    write_old(&node.path().join("ids"), "\u{feff}a\r\nb\r\n\r\n0123456789ABC\r\n");
    node
}

/// The findings in a folder, with a file that lists the running sandboxes.
async fn of_folder(folder: &str, ids: &str) -> Vec<String> {
    findings(&quoratectl(&["audit-host-local", folder, "--containers", ids, "-ojson"]).await)
}

#[tokio::test]
async fn files_are_compared_with_sandboxes_and_results() {
    let node = node();
    let root = node.path().canonicalize().unwrap().display().to_string();
    let (all, red, ids) =
        (format!("{root}/networks"), format!("{root}/networks/red"), format!("{root}/ids"));
    let crictl = r#"[ "$*" = "pods --quiet --state ready" ] && cat ids"#;
    let ended =
        with_program(node.path(), "crictl", crictl, &["audit-host-local", &all, "-ojson"]).await;
    let expected = [
        "duplicate 10.0.0.2 a b",
        "unrecorded 10.0.0.5 a",
        "full blue",
        "leaked 10.0.0.3 gone",
        "leaked 10.0.0.4",
        "sharedRange blue red",
        "unchecked six",
        "unchecked 10.0.0.6 starting",
    ];
    assert_eq!(findings(&ended), expected);
    assert_eq!(of_folder(&red, &ids).await, ["unrecorded 10.0.0.5 a"]);
    let ended = quoratectl(&["audit-host-local", &all, "--containers", &ids]).await;
    snapshot("audit-host-local.table", &ended.stdout.replace(&root, "/var/lib/cni"));
    fs::write(format!("{root}/multus/results/red-a-eth0"), "{").unwrap();
    assert_eq!(of_folder(&red, &ids).await, ["unchecked"; 2]);
}

#[tokio::test]
async fn a_wrong_folder_or_list_is_refused() {
    let node = node();
    let path = |name| node.path().join(name).display().to_string();
    for (folder, ids, cause) in [
        ("multus/results", "a", "no files of host-local"),
        ("networks", "\n", "it is empty"),
        ("networks", "POD ID  CREATED", "line 1 is not one id"),
    ] {
        fs::write(path("ids"), ids).unwrap();
        let ended =
            quoratectl(&["audit-host-local", &path(folder), "--containers", &path("ids")]).await;
        ended.assert_exit(1, &[cause]);
    }
}

/// The findings about addresses, with these ids of running sandboxes.
async fn of_addresses(node: &Path, ids: &str) -> Vec<String> {
    let path = |name| node.join(name).display().to_string();
    fs::write(path("ids"), ids).unwrap();
    let mut all = of_folder(&path("networks"), &path("ids")).await;
    all.retain(|finding| finding.contains("10.0.0."));
    all
}

#[tokio::test]
async fn a_folder_that_was_emptied_or_removed_is_compared_too() {
    let node = node();
    let (all, blue) = (node.path().join("networks"), node.path().join("networks/blue"));
    let expected = ["duplicate 10.0.0.2 a b", "unrecorded 10.0.0.5 a"];
    fs::remove_dir_all(&blue).unwrap();
    assert_eq!(of_addresses(node.path(), "a\nb").await, expected);
    fs::remove_dir_all(&all).unwrap();
    fs::create_dir_all(&blue).unwrap();
    assert_eq!(of_addresses(node.path(), "a\nb").await, expected);

    let (folder, ids) = (blue.display().to_string(), node.path().join("ids").display().to_string());
    assert_eq!(of_folder(&folder, &ids).await, expected[..1]);
    fs::remove_dir_all(node.path().join("results")).unwrap();
    fs::write(blue.join("lock"), "").unwrap();
    assert_eq!(of_folder(&folder, &ids).await, ["unchecked"]);
}

#[tokio::test]
async fn a_list_without_any_known_sandbox_proves_no_leak() {
    let node = node();
    let leaks = async |ids| {
        let all = of_addresses(node.path(), ids).await;
        all.iter().filter(|finding| finding.starts_with("leaked")).count()
    };
    assert_eq!((leaks("fedcba9876543210").await, leaks("none").await), (0, 4));
}

#[tokio::test]
async fn a_container_that_crictl_cannot_list_is_not_leaked() {
    let node = node();
    let result = json!({"containerId": "gone", "networkName": "blue", "config": BASE64_STANDARD.encode("{}")});
    write_old(&node.path().join("results/blue-gone-eth0"), &result.to_string());
    let folder = node.path().join("networks").display().to_string();
    let ended =
        with_program(node.path(), "crictl", "cat ids", &["audit-host-local", &folder, "-ojson"])
            .await;
    assert!(findings(&ended).contains(&"unchecked 10.0.0.3 gone".to_owned()), "{ended:?}");
}
