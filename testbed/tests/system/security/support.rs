//! What the tests of enrolment share.

use anyhow::{Result, bail, ensure};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::tokens::TokenSigner;

/// A cluster with TLS and the pool `blue`.
pub(super) async fn start(replicas: usize, lifetime_s: u64) -> Result<Cluster> {
    let config = Config::with_arguments(&format!(
        "--node-certificate-s={lifetime_s} --pool-controller=local --healing-controller=local"
    ));
    let cluster = Cluster::start(Config { replicas, tls: true, ..config }).await?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    Ok(cluster)
}

/// Registers a new Kubernetes cluster.
pub(super) async fn register(cluster: &Cluster, name: &str) -> Result<TokenSigner> {
    let signer = TokenSigner::default();
    cluster.client().register_cluster(signer.registration(name), PATIENCE).await?;
    Ok(signer)
}

/// Checks that something failed with these words.
pub(crate) fn refused<T>(result: Result<T, impl Into<anyhow::Error>>, words: &str) -> Result<()> {
    let Err(error) = result else { bail!("it succeeded instead of saying {words:?}") };
    let error = format!("{:#}", error.into());
    ensure!(error.contains(words), "no {words:?} in {error}");
    Ok(())
}
