//! A ConfigMap that remembers whether pods of this Kubernetes cluster may have addresses from Quorate.
//!
//! Pods keep their addresses when the Helm release, its namespace and the volumes are deleted. So the marker is not a
//! part of the release, and is in another namespace.

use k8s_openapi::api::core::v1::ConfigMap;

use crate::{Kubernetes, Result, metadata};

/// Namespace of the marker, unless the chart names another one.
pub(crate) const MARKER_NAMESPACE: &str = "kube-system";
const NAME: &str = "quorate-installation";

/// What is known of earlier installations. It decides how empty replicas are initialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum History {
    /// This is the first attempt of the first installation: `--fresh` is safe.
    New,
    /// An earlier attempt did not finish, or Quorate was uninstalled with no address in use. The nodes are asked all
    /// the same, and the recovery is finished if none holds an address.
    Empty,
    /// A cluster has given addresses. If its disks are gone, so are pools and reservations, which no node can report:
    /// a person must finish the recovery.
    InUse,
}

/// The marker as it was last read or written. It need not exist yet.
pub(crate) struct Marker {
    map: ConfigMap,
    home: Kubernetes,
    /// The namespace that is written into it.
    replicas_in: String,
}

impl Marker {
    /// Reads the marker from `namespace`.
    pub(crate) async fn read(kubernetes: &Kubernetes, namespace: &str) -> Result<Marker> {
        let home = kubernetes.in_namespace(namespace);
        let new = || ConfigMap { metadata: metadata(NAME), ..ConfigMap::default() };
        let map = home.get(NAME).await?.unwrap_or_else(new);
        Ok(Marker { map, home, replicas_in: kubernetes.namespace.clone() })
    }

    pub(crate) fn exists(&self) -> bool {
        self.map.metadata.resource_version.is_some()
    }

    /// A marker that is missing or cannot be understood proves nothing, so it counts as [`History::InUse`].
    pub(crate) fn history(&self) -> History {
        self.value("history").and_then(|word| word.parse().ok()).unwrap_or(History::InUse)
    }

    /// The namespace of the last installation.
    pub(crate) fn installed_in(&self) -> Option<String> {
        self.value("namespace").map(str::to_owned)
    }

    /// Writes the marker, if that changes it. Fails if another hook has written it meanwhile.
    pub(crate) async fn set(&mut self, history: History) -> Result<()> {
        let mut map = self.map.clone();
        let data = map.data.get_or_insert_default();
        data.insert("history".to_owned(), history.to_string());
        data.insert("namespace".to_owned(), self.replicas_in.clone());
        if map != self.map {
            self.map = self.home.put(&map).await?;
        }
        Ok(())
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.map.data.as_ref()?.get(key).map(String::as_str)
    }
}
