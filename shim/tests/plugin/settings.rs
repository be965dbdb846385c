//! Settings that would have no effect fail an ADD, and nothing else.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use crate::support::{Node, Server};

#[test]
fn a_misspelled_key_fails_an_add_with_a_reason_and_no_del() {
    let server = Server::healthy();
    let node = Node::of(&server);
    node.add_one().assert_ok();
    let config = node.config("1.0.0", json!({"range": "10.0.0.0/24", "excludes": ["10.0.0.9"]}));
    let message = node.run("ADD", &config).assert_error(7);
    assert!(message.starts_with("INVALID_CONFIG: ipam.excludes="), "{message}");
    node.run("DEL", &config).assert_silent();
    assert_eq!(server.names(), "allocate release");
}

#[test]
fn a_route_that_an_old_main_plugin_would_put_into_the_main_table_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    for (name, versions) in
        [("old", json!(["1.0.0"])), ("new", json!(["1.0.0", "1.1.0"])), ("odd", json!(null))]
    {
        let (file, answer) = (folder.path().join(name), json!({"supportedVersions": versions}));
        fs::write(&file, format!("#!/bin/sh\n[ $CNI_COMMAND = VERSION ] && echo '{answer}'\n"))
            .unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    }
    for key in ["table", "priority"] {
        let server = Server::healthy();
        let mut node = Node::of(&server);
        node.env("CNI_PATH", folder.path().to_str().unwrap());
        let add = |main_plugin: &str, version: &str| {
            let routes = json!([{"dst": "0.0.0.0/0", key: 500}]);
            let mut config =
                node.config(version, json!({"range": "10.0.0.0/24", "routes": routes}));
            config["type"] = json!(main_plugin);
            node.run("ADD", &config)
        };
        for (main_plugin, version) in [("old", "1.0.0"), ("odd", "1.0.0"), ("new", "0.2.0")] {
            let message = add(main_plugin, version).assert_error(7);
            assert!(message.contains(&format!("has a {key}")), "{message}");
            assert!(server.allocations().is_empty());
        }
        assert_eq!(add("new", "1.0.0").assert_ok()["routes"][0][key], 500);
    }
}
