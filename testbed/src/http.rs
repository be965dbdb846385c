//! HTTP requests as probes and scrapers send them.

use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Result, anyhow};
use reqwest::{Client, Method, RequestBuilder, redirect};

const PATIENCE: Duration = Duration::from_secs(2);

/// It keeps no connection, because each test has a runtime of its own, and some have network namespaces.
static CLIENT: LazyLock<reqwest::Result<Client>> = LazyLock::new(|| {
    // The library wants one even for plain text. This fails only if there is one already.
    #[expect(deprecated, reason = "the provider with post-quantum key exchange needs cmake")]
    drop(rustls::crypto::ring::default_provider().install_default());
    let plain = Client::builder().tls_certs_only([]).no_proxy().redirect(redirect::Policy::none());
    plain.pool_max_idle_per_host(0).build()
});

/// Requests a path from `HOST:PORT`, and returns the status code and the body.
///
/// # Errors
/// There is no answer within two seconds, or it is not HTTP.
pub async fn get(address: &str, path: &str) -> Result<(u16, String)> {
    send(request("GET", address, path)?.timeout(PATIENCE)).await
}

/// A request to `HOST:PORT`, for [`send`].
///
/// # Errors
/// The method is not a word.
pub fn request(method: &str, address: &str, path: &str) -> Result<RequestBuilder> {
    let client = CLIENT.as_ref().map_err(|error| anyhow!("no HTTP client: {error}"))?;
    Ok(client.request(method.parse::<Method>()?, format!("http://{address}{path}")))
}

/// The status code and the body.
///
/// # Errors
/// There is no answer in time, or it is not HTTP.
pub async fn send(request: RequestBuilder) -> Result<(u16, String)> {
    let response = request.send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}
