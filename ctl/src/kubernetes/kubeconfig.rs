//! Reads the kubeconfig from where kubectl takes it.

use std::path::PathBuf;

use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};

use super::{KubernetesError, Result};
use crate::cli::Cli;

/// The chosen context of the kubeconfig. `None` if there is no kubeconfig.
pub(super) async fn load(cli: &Cli) -> Result<Option<Config>> {
    let invalid = |error| KubernetesError::config(&error);
    let files = cli.kubeconfig.clone().map_or_else(usual_files, |file| vec![file]);
    if files.is_empty() {
        return Ok(None);
    }
    let merge = |all: Kubeconfig, file| all.merge(normalized(Kubeconfig::read_from(file)?));
    let merged = files.iter().try_fold(Kubeconfig::default(), merge).map_err(invalid)?;
    let options =
        KubeConfigOptions { context: cli.kube_context.clone(), ..KubeConfigOptions::default() };
    let config = Config::from_custom_kubeconfig(merged, &options).await.map_err(invalid)?;
    // The client would panic.
    if config.cluster_url.scheme().is_none() {
        let server = config.cluster_url;
        return Err(KubernetesError::Config(format!(
            "its server {server} does not start with https://"
        )));
    }
    Ok(Some(config))
}

/// The files of `KUBECONFIG`, or else `~/.kube/config`, without those that do not exist.
fn usual_files() -> Vec<PathBuf> {
    let mut files = match std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        Some(list) => std::env::split_paths(&list).collect(),
        None => Vec::from_iter(
            std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".kube/config")),
        ),
    };
    files.retain(|file| file.exists());
    files
}

/// kubectl writes an empty text for what is not set.
fn normalized(mut file: Kubeconfig) -> Kubeconfig {
    file.current_context.take_if(|name| name.is_empty());
    for context in file.contexts.iter_mut().filter_map(|named| named.context.as_mut()) {
        context.namespace.take_if(|name| name.is_empty());
    }
    file
}
