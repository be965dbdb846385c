//! Where the audit gets its objects: files as people save them, and kubectl.

use std::path::Path;

use serde_json::{Value, json};

use super::{audit, findings, found, list, pod, troubled};
use crate::fake::{Ended, quoratectl_with};

/// Runs quoratectl with a shell script as the only program in its `PATH`. The script runs in `folder`.
pub(super) async fn with_program(
    folder: &Path,
    name: &str,
    script: &str,
    arguments: &[&str],
) -> Ended {
    // Another process writes it: a file that this one has open while a test forks cannot be executed.
    let text = format!("#!/bin/sh\ncd \"$PATH\"; PATH=/usr/bin:/bin\n{script}\n");
    let write = ["-c", r#"printf %s "$1" >"$0" && chmod +x "$0""#, name, &text];
    assert!(
        std::process::Command::new("sh")
            .args(write)
            .current_dir(folder)
            .status()
            .unwrap()
            .success()
    );
    quoratectl_with(&[("PATH", folder.to_str().unwrap())], arguments).await
}

#[tokio::test]
async fn encodings_and_repeated_objects_give_the_same_result() {
    let mut items = troubled();
    // In one of the two halves, a surrogate pair lies across the end of a piece.
    items[0]["metadata"]["labels"]["x"] = format!("{0}x{0}", "🙂".repeat(20_000)).into();
    let text = list(&items);
    let expected = findings(&audit(&text, "json").await);
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let singly: String = items.iter().map(ToString::to_string).collect();
    for file in [
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        marked.into_bytes(),
        (text.replace("10.0.0.128/25", "10.0.0.0/25") + &singly).into_bytes(),
    ] {
        assert_eq!(findings(&audit(file, "json").await), expected);
    }
}

#[tokio::test]
async fn all_kinds_of_dumps_give_the_same_result() {
    let items = troubled();
    let expected = found(&items).await;
    let yaml = |value: &Value| quorate_text::yaml::write(value).unwrap();
    // The API server names the kind only once, and may do so last.
    let (pods, others): (Vec<_>, Vec<_>) =
        items.iter().cloned().partition(|it| it["kind"] == "Pod");
    let bare = pods
        .iter()
        .map(|it| json!({"metadata": it["metadata"], "spec": it["spec"], "status": it["status"]}));
    let pod_list = json!({"apiVersion": "v1", "items": Value::from_iter(bare), "kind": "PodList"});
    let strangers = [
        json!({"apiVersion": "ipam.metal3.io/v1alpha1", "kind": "IPPool", "metadata": {"name": 7},
            "spec": {"range": {"start": "a"}, "allocations": {"a": "10.0.0.1"}}, "status": "ready"}),
        json!({"apiVersion": "nv-ipam.nvidia.com/v1alpha1", "kind": "IPPool",
            "spec": {"allocations": [{"nodeName": "a"}], "nodeName": []}, "status": {"phase": {}}}),
    ];
    let mixed = [&strangers[..], &items].concat();
    for file in [
        list(&mixed),
        yaml(&json!({"apiVersion": "v1", "items": mixed, "kind": "List"})),
        String::from_iter(items.iter().map(|it| format!("---\n{}", yaml(it))))
            .replace('\n', "\r\n"),
        format!("{}{pod_list}", json!(others)),
        format!("# dump\n{}---\n{}", yaml(&json!(others)), yaml(&pod_list)),
    ] {
        assert_eq!(findings(&audit(&file, "json").await), expected, "{file}");
    }
}

#[tokio::test]
async fn incomplete_input_is_refused_with_its_cause() {
    let items = troubled();
    for (file, cause) in [
        ("", "it is empty"),
        ("apiVersion: v1\n", "no `kind`"),
        ("items:\n- kind: Pod\n  spec: [\n", "line "),
        (&"NAME READY\n".repeat(999), "a text where an object"),
        ("PK\u{3}\u{4}", "compressed"),
        (&list(&items)[..900], "cut off in line"),
        (&list(&items[..4]), "contain no pods"),
        (&list(&items[2..]), "contain no ippools.whereabouts"),
        (r#"{"items": [{}]}"#, "no `kind`"),
        (r#"{"kind": "IPPool"}"#, "not a CIDR"),
        (&r#"{"items": ["#.repeat(9_999), "recursion limit"),
    ] {
        audit(file, "table").await.assert_refusal(1, &[cause]);
    }
}

#[tokio::test]
async fn a_living_cluster_is_read_twice() {
    let folder = tempfile::tempdir().unwrap();
    for (file, ip) in [("now", "10.0.0.50"), ("later", "10.0.0.51")] {
        let items = [troubled(), vec![pod(file, "Running", "blue", &[ip])]].concat();
        std::fs::write(folder.path().join(file), list(&items)).unwrap();
    }
    let script = r#"echo "$@" >>calls; cat now; cp later now"#;
    let arguments = ["audit-whereabouts", "--kubeconfig", "a b", "--context", "east", "-o", "json"];
    let ended = with_program(folder.path(), "kubectl", script, &arguments).await;
    assert_eq!(findings(&ended), found(&troubled()).await);
    assert!(ended.stdout.contains("kubectl --kubeconfig 'a b' --context east describe pod"));
    let call = "--kubeconfig a b --context east get network-attachment-definitions.k8s.cni.cncf.io,\
        ippools.whereabouts.cni.cncf.io,overlappingrangeipreservations.whereabouts.cni.cncf.io,pods -A -o json\n";
    assert_eq!(std::fs::read_to_string(folder.path().join("calls")).unwrap(), call.repeat(2));
}

#[tokio::test]
async fn a_failure_of_kubectl_is_not_a_clean_result() {
    for (program, script, message) in [
        ("other", "", "cannot run kubectl"),
        (
            "kubectl",
            r#"echo '{"items": []}'; echo Forbidden >&2; exit 1"#,
            "kubectl failed: Forbidden",
        ),
        ("kubectl", "exec yes", "cannot read the output of kubectl"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let ended = with_program(folder.path(), program, script, &["audit-whereabouts"]).await;
        ended.assert_exit(1, &[message]);
    }
}
