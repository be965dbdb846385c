//! Which pools and reservations have an object.

use std::collections::BTreeSet;

use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;

use super::api::of_kind;
use super::object::{Kind, Object};
use super::status::Key;
use crate::{Kubernetes, KubernetesError};

/// The objects of one kind in a Kubernetes cluster.
#[derive(Debug, Default)]
pub struct Declarations {
    /// The names of the objects.
    pub names: BTreeSet<String>,
    keys: BTreeSet<Key>,
}

impl Declarations {
    /// Lists the Reservations and the Pools of the kubeconfig's cluster, in this order.
    pub async fn read(options: &Options) -> Result<[Declarations; 2]> {
        let (kubernetes, mut all) = (Kubernetes::of_this_pod(options)?, <[Self; 2]>::default());
        for (kind, found) in Kind::ALL.into_iter().zip(&mut all) {
            let (api, object) = (of_kind(&kubernetes, kind), |raw| Some(Object::new(kind, raw)));
            let objects = match kubernetes.list_as(kind.plural(), api, object).await {
                // The CRD is not installed yet.
                Err(KubernetesError::Refused { code: 404, .. }) => Vec::new(),
                objects => objects?,
            };
            found.keys = objects.iter().filter_map(Object::key).collect();
            found.names = objects.into_iter().map(|object| object.name).collect();
        }
        Ok(all)
    }

    /// Whether an object stands for the pool of this name, or for the reservation that begins at this address.
    pub fn has(&self, space: &str, name: &str) -> bool {
        self.keys.contains(&Key { space: space.to_owned(), name: name.to_owned() })
    }
}
