//! Whether `kubectl` lines fit the manifests: namespaces, names of objects, containers, ports and files.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use quorate_testbed::kubernetes::api::{items, text};
use serde_json::Value;

/// Kinds as a command names them. Others are of the reader's cluster, and their names are not checked.
const KINDS: &[(&str, &[&str])] = &[
    ("StatefulSet", &["statefulset", "sts"]),
    ("DaemonSet", &["daemonset", "ds"]),
    ("Service", &["service", "svc"]),
    ("Pod", &["pod", "pods"]),
    ("PersistentVolumeClaim", &["pvc"]),
    ("Secret", &["secret"]),
    ("Namespace", &["namespace"]),
];

/// Flags of `kubectl` that are followed by a value.
const WITH_VALUE: &[&str] = &["-n", "-f", "-k", "-c", "-o", "-l", "--for"];

/// What a cluster has once the manifests are applied.
pub(crate) struct Manifests {
    namespace: String,
    objects: Vec<Value>,
    /// Kind and name of each, with what Kubernetes makes of them.
    names: BTreeSet<(String, String)>,
}

impl Manifests {
    /// Those of `base`, as `kubectl kustomize` would render them, and its namespace.
    pub(crate) fn read(folder: &Path) -> Result<Manifests> {
        let base = folder.join("base");
        let overlay = &documents(&fs::read_to_string(base.join("kustomization.yaml"))?)?[0];
        let namespace = text(&overlay["namespace"]).to_owned();
        let mut manifests = Manifests { namespace, objects: Vec::new(), names: BTreeSet::new() };
        manifests.add(&fs::read_to_string(folder.join("namespace.yaml"))?)?;
        for file in items(&overlay["resources"]) {
            manifests.add(&fs::read_to_string(base.join(text(file)))?)?;
        }
        // A hook or the reader makes these, and neither replicas nor agents mount them.
        for name in [
            "quorate-ca",
            "quorate-admin-tls",
            "quorate-cluster-tls",
            "quorate-controller-tls",
            "quorate-s3",
        ] {
            manifests.names.insert(("Secret".to_owned(), name.to_owned()));
        }
        Ok(manifests)
    }

    fn add(&mut self, yaml: &str) -> Result<()> {
        for object in documents(yaml)? {
            let (kind, name) = (text(&object["kind"]), text(&object["metadata"]["name"]));
            let mut add = |kind: &str, name: String| self.names.insert((kind.to_owned(), name));
            add(kind, name.to_owned());
            for volume in items(&object["spec"]["template"]["spec"]["volumes"]) {
                add("Secret", text(&volume["secret"]["secretName"]).to_owned());
            }
            if kind == "StatefulSet" {
                for i in 0..object["spec"]["replicas"].as_u64().unwrap_or(1) {
                    add("Pod", format!("{name}-{i}"));
                    for claim in items(&object["spec"]["volumeClaimTemplates"]) {
                        let claim = text(&claim["metadata"]["name"]);
                        add("PersistentVolumeClaim", format!("{claim}-{name}-{i}"));
                    }
                }
            }
            self.objects.push(object);
        }
        Ok(())
    }

    /// Checks a call of `kubectl` or `helm`, the program first. Returns the command that would run inside a pod.
    pub(crate) fn check(&mut self, call: &[&str], here: &Path) -> Result<Vec<String>> {
        match call {
            ["helm", rest @ ..] => super::helm::check(rest, here).map(|()| Vec::new()),
            ["kubectl", rest @ ..] => self.check_kubectl(rest, here),
            other => bail!("not a program that is checked: {other:?}"),
        }
    }

    fn check_kubectl(&mut self, call: &[&str], here: &Path) -> Result<Vec<String>> {
        let end = call.iter().position(|word| *word == "--").unwrap_or(call.len());
        let (own, inner) = call.split_at(end);
        let (mut plain, mut words) = (Vec::new(), own.iter());
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                plain.push(*word);
            } else if WITH_VALUE.contains(word) {
                let value = words.next().with_context(|| format!("{word} has no value"))?;
                self.check_flag(word, value, here)?;
            }
        }
        let [verb, objects @ ..] = plain.as_slice() else { bail!("kubectl without a verb") };
        let objects =
            if *verb == "rollout" { objects.get(1..).unwrap_or_default() } else { objects };
        match *verb {
            "create" if objects.first() == Some(&"secret") => {
                self.has("Secret", objects.last().unwrap_or(&""))?
            }
            "cp" => {
                for (pod, _path) in objects.iter().filter_map(|word| word.split_once(':')) {
                    self.has("Pod", pod)?;
                }
            }
            "exec" if !objects.iter().any(|word| word.contains('/')) => {
                objects.iter().try_for_each(|pod| self.has("Pod", pod))?;
            }
            _ => self.check_objects(objects)?,
        }
        Ok(inner.iter().skip(1).map(|word| (*word).to_owned()).collect())
    }

    fn check_flag(&mut self, flag: &str, value: &str, here: &Path) -> Result<()> {
        match flag {
            "-n" => {
                // The applications of the examples are in `shop`.
                let known = [&self.namespace, "default", "kube-system", "shop"].contains(&value);
                ensure!(known, "the namespace is {}, not {value}", self.namespace);
            }
            "-k" => ensure!(here.join(value).is_dir(), "no folder {value}"),
            "-f" => {
                let yaml =
                    fs::read_to_string(here.join(value)).with_context(|| value.to_owned())?;
                self.check_volumes(&yaml)?;
                self.add(&yaml)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// A pod of a page mounts what is there.
    fn check_volumes(&self, yaml: &str) -> Result<()> {
        for object in documents(yaml)? {
            for volume in items(&object["spec"]["volumes"]) {
                if let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str() {
                    self.has("PersistentVolumeClaim", claim)?;
                }
                if let Some(secret) = volume["secret"]["secretName"].as_str() {
                    self.has("Secret", secret)?;
                }
            }
        }
        Ok(())
    }

    /// `KIND/NAME`, or a kind and then names.
    fn check_objects(&self, words: &[&str]) -> Result<()> {
        let mut kind = None;
        for word in words {
            if let Some((of, name)) = word.split_once('/') {
                kind = kind_of(of);
                ensure!(kind.is_some(), "unknown kind {of}");
                self.has(kind.unwrap_or_default(), name)?;
            } else if let Some((_local, port)) = word.split_once(':') {
                let port: u64 = port.parse()?;
                let mut ports =
                    self.objects.iter().flat_map(|object| items(&object["spec"]["ports"]));
                ensure!(ports.any(|one| one["port"] == port), "no service has port {port}");
            } else if let Some(kind) = kind {
                self.has(kind, word)?;
            } else {
                kind = kind_of(word);
                if kind.is_none() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn has(&self, kind: &str, name: &str) -> Result<()> {
        let has = |kind: &str, name: &str| self.names.contains(&(kind.to_owned(), name.to_owned()));
        // Kubernetes draws the last part of a pod's name.
        let daemon = name.rsplit_once('-').filter(|_| kind == "Pod");
        let is_there = has(kind, name) || daemon.is_some_and(|(set, _)| has("DaemonSet", set));
        ensure!(is_there, "the manifests have no {kind} {name}");
        Ok(())
    }

    /// An overlay of a page names files and images that exist.
    pub(crate) fn check_overlay(&self, yaml: &str, here: &Path) -> Result<()> {
        let overlay = &documents(yaml)?[0];
        for path in items(&overlay["resources"]).iter().chain(items(&overlay["components"])) {
            let path = text(path);
            ensure!(here.join(path).join("kustomization.yaml").exists(), "no overlay in {path}");
        }
        for image in items(&overlay["images"]) {
            let all = serde_json::to_string(&self.objects)?;
            let name = text(&image["name"]);
            ensure!(all.contains(&format!("\"image\":\"{name}:")), "no container of image {name}");
        }
        Ok(())
    }
}

fn kind_of(word: &str) -> Option<&'static str> {
    KINDS.iter().find(|(_, names)| names.contains(&word)).map(|(kind, _)| *kind)
}

fn documents(yaml: &str) -> Result<Vec<Value>> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(yaml)?;
    ensure!(!documents.is_empty(), "an empty file");
    Ok(documents.into_iter().filter(|document| !document.is_null()).collect())
}

#[test]
fn what_does_not_fit_the_manifests_is_found() {
    let mut manifests = Manifests::read(Path::new("../deploy/kustomize")).unwrap();
    let mut check = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        manifests.check(&words, Path::new(".")).map_err(|error| error.to_string())
    };
    let inner = check("kubectl -n quorate exec ds/quorate-agent -- quorate-agent status").unwrap();
    assert_eq!(inner, ["quorate-agent", "status"]);
    for line in [
        "kubectl -n quorate delete pvc data-quorate-1 --wait=false",
        "kubectl -n quorate port-forward svc/quorate-0 17600:7600",
        "kubectl get net-attach-def -A -o yaml",
    ] {
        assert_eq!(check(line), Ok(Vec::new()), "{line}");
    }
    for line in [
        "kubectl -n ipam get pods",
        "kubectl -n quorate delete pvc data-quorate-7",
        "kubectl -n quorate rollout status deployment/quorate",
        "kubectl -n quorate port-forward svc/quorate-0 17600:7700",
        "kubectl apply -f no-such-file.yaml",
    ] {
        assert!(check(line).is_err(), "{line}");
    }
}
