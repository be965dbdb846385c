//! Reads the kubeconfig from where kubectl takes it.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::Uri;
use kube::Config;
use kube::config::{Cluster, Kubeconfig};
use quorate_ctl_core::options::Options;
use quorate_text::file::{self, Limited};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::{KubernetesError, Result, proxy};

/// Largest kubeconfig, and largest file of authorities, in MiB.
const MAX_MIB: u64 = 16;

type Problem = Box<dyn std::error::Error>;

/// The chosen context of the kubeconfig. `None` if there is no kubeconfig.
pub(crate) fn load(options: &Options) -> Result<Option<Config>> {
    let files = options.kubeconfig.clone().map_or_else(usual_files, |file| vec![file]);
    if files.is_empty() {
        return Ok(None);
    }
    let config = merged(&files).and_then(|all| choose(all, options.kube_context.clone()));
    config.map(Some).map_err(|error| KubernetesError::config(&*error))
}

fn merged(files: &[PathBuf]) -> Result<Kubeconfig, Problem> {
    files.iter().try_fold(Kubeconfig::default(), |all, file| {
        // The library reads the file itself, whatever its size.
        if file.metadata().is_ok_and(|it| it.len() > MAX_MIB << 20) {
            return Err(format!("{} has more than {MAX_MIB} MiB", file.display()).into());
        }
        Ok(all.merge(normalized(Kubeconfig::read_from(file)?))?)
    })
}

/// The library can do this too, but it would also choose the proxy.
fn choose(all: Kubeconfig, context: Option<String>) -> Result<Config, Problem> {
    let name = context.or(all.current_context).ok_or("it has no current context")?;
    let context = all.contexts.into_iter().find(|it| it.name == name).and_then(|it| it.context);
    let context = context.ok_or(format!("it has no context {name}"))?;
    let cluster = all.clusters.into_iter().find(|it| it.name == context.cluster);
    let cluster = cluster.and_then(|it| it.cluster);
    let cluster = cluster.ok_or(format!("it has no cluster {}", context.cluster))?;
    let user = all.auth_infos.into_iter().find(|it| Some(&it.name) == context.user.as_ref());

    let server = cluster.server.as_deref().unwrap_or_default();
    // Without a scheme, the client would panic.
    let url = server.parse::<Uri>().ok().filter(|url| url.scheme().is_some());
    let url = url.ok_or(format!("its server {server} does not start with https://"))?;
    let proxy = cluster.proxy_url.clone().filter(|url| !url.is_empty());
    let proxy = proxy.or_else(|| proxy::of_environment(&url, |name| std::env::var(name).ok()));
    let mut config = Config::new(url);
    config.proxy_url =
        proxy.map(|url| url.parse()).transpose().or(Err("its proxy is not a URL"))?;
    config.default_namespace = context.namespace.unwrap_or(config.default_namespace);
    config.root_cert = authorities(&cluster)?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.auth_info = user.and_then(|it| it.auth_info).unwrap_or_default();
    if let Some(exec) = config.auth_info.exec.as_mut().filter(|exec| exec.provide_cluster_info) {
        exec.cluster = Some((&cluster).try_into()?);
    }
    Ok(config)
}

/// The certificates that the server's must be signed by. `None` for those of this machine.
fn authorities(cluster: &Cluster) -> Result<Option<Vec<Vec<u8>>>, Problem> {
    let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let pem =
        match (given(&cluster.certificate_authority_data), given(&cluster.certificate_authority)) {
            (Some(data), _) => BASE64_STANDARD
                .decode(String::from_iter(data.split_whitespace()))
                .or(Err("its certificate-authority-data is not base64"))?,
            (None, Some(path)) => file::open(path.as_ref(), MAX_MIB)
                .and_then(Limited::into_bytes)
                .map_err(|error| format!("{path}: {error}"))?,
            (None, None) => return Ok(None),
        };
    let all = CertificateDer::pem_slice_iter(&pem).map(|one| Ok(one?.to_vec()));
    all.collect::<Result<_, _>>().map(Some)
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
