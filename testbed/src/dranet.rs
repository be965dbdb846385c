//! Calls the agent as DRANET does.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// DRANET's time limit for a call.
pub const PATIENCE: Duration = Duration::from_secs(10);
/// The call for addresses.
pub const GET: &str = "POST /GetProfileConfig";
/// The call that releases them.
pub const RELEASE: &str = "POST /ReleaseProfileConfig";

/// One device of a ResourceClaim.
#[derive(Clone, Debug)]
pub struct ClaimedDevice {
    /// The name of the device.
    pub name: String,
    /// Its configuration in the claim.
    pub config: Value,
    /// The uid of the claim.
    pub claim_uid: String,
    /// The claim. `None` for the request of DRANET 1.4.0, which lacks it.
    pub claim: Option<Value>,
}

impl ClaimedDevice {
    /// The device `pci-0000-8a-00-0` of the claim `NAME-nic` with the uid `claim-UID`, for the pod `NAMESPACE/NAME` with this uid.
    pub fn of(pod: &str, uid: &str, profile: &str) -> ClaimedDevice {
        let (namespace, name) = pod.split_once('/').unwrap_or(("default", pod));
        let claim_uid = format!("claim-{uid}");
        let claim = json!({
            "metadata": {"namespace": namespace, "name": format!("{name}-nic"), "uid": claim_uid, "creationTimestamp": null},
            "spec": {"devices": {}},
            "status": {"reservedFor": [{"resource": "pods", "name": name, "uid": uid}]},
        });
        let config = json!({"profile": profile, "interface": {}});
        ClaimedDevice { name: "pci-0000-8a-00-0".to_owned(), config, claim_uid, claim: Some(claim) }
    }

    /// The same for DRANET 1.4.0.
    pub fn without_pod(self) -> ClaimedDevice {
        ClaimedDevice { claim: None, ..self }
    }

    /// The same with a claim that another pod has had.
    pub fn with_claim(mut self, uid: &str) -> ClaimedDevice {
        self.claim.iter_mut().for_each(|claim| claim["metadata"]["uid"] = json!(uid));
        ClaimedDevice { claim_uid: uid.to_owned(), ..self }
    }

    /// The body of [`GET`].
    pub fn request(&self) -> Value {
        let device = json!({"name": self.name, "mac_address": "02:00:00:00:00:01", "pci_address": "0000:8a:00.0"});
        match &self.claim {
            Some(claim) => json!({"device": device, "config": self.config, "claim": claim}),
            None => json!({"device": device, "config": self.config, "claim_uid": self.claim_uid}),
        }
    }

    /// The body of [`RELEASE`]. By then the configuration has the name of the interface.
    pub fn release(&self) -> Value {
        let mut config = self.config.clone();
        config["interface"]["name"] = json!("ens138");
        json!({"device": {"name": self.name}, "config": config, "claim_uid": self.claim_uid})
    }
}

/// A client of the agent's socket at this path.
#[derive(Clone, Debug)]
pub struct Dranet(pub PathBuf);

/// A call that was sent. Dropping it closes the connection.
#[derive(Debug)]
pub struct SentCall(UnixStream);

impl SentCall {
    /// The status code and the body.
    ///
    /// # Errors
    /// There is no answer within [`PATIENCE`].
    pub async fn answer(mut self) -> Result<(u16, String)> {
        let mut answer = String::new();
        timeout(PATIENCE, self.0.read_to_string(&mut answer))
            .await
            .context("no answer in time")??;
        let (head, body) = answer.split_once("\r\n\r\n").context("the headers do not end")?;
        Ok((head.split(' ').nth(1).context("no status code")?.parse()?, body.to_owned()))
    }
}

impl Dranet {
    /// Sends a call such as [`GET`], without waiting for its answer.
    ///
    /// # Errors
    /// The socket does not take it.
    pub async fn send(&self, call: &str, body: &str) -> Result<SentCall> {
        let length = body.len();
        self.send_raw(&format!(
            "{call} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
        .await
    }

    /// Sends a request as it is written. It must ask the agent to close the connection.
    ///
    /// # Errors
    /// The socket does not take it.
    pub async fn send_raw(&self, request: &str) -> Result<SentCall> {
        let mut stream =
            UnixStream::connect(&self.0).await.with_context(|| self.0.display().to_string())?;
        stream.write_all(request.as_bytes()).await?;
        Ok(SentCall(stream))
    }

    /// Makes a call, and returns the status code and the body.
    ///
    /// # Errors
    /// There is no answer within [`PATIENCE`].
    pub async fn call(&self, call: &str, body: &Value) -> Result<(u16, String)> {
        self.send(call, &body.to_string()).await?.answer().await
    }

    /// The configuration for a device.
    ///
    /// # Errors
    /// The status is not 200.
    pub async fn prepare(&self, device: &ClaimedDevice) -> Result<Value> {
        Ok(serde_json::from_str(&self.succeed(GET, &device.request()).await?)?)
    }

    /// The first address of that configuration, with its prefix length.
    ///
    /// # Errors
    /// The status is not 200.
    pub async fn address(&self, device: &ClaimedDevice) -> Result<String> {
        let config = self.prepare(device).await?;
        Ok(config["interface"]["addresses"][0].as_str().context("no address")?.to_owned())
    }

    /// Releases the addresses of a device.
    ///
    /// # Errors
    /// The status is not 200.
    pub async fn release(&self, device: &ClaimedDevice) -> Result<()> {
        self.succeed(RELEASE, &device.release()).await.map(drop)
    }

    async fn succeed(&self, call: &str, body: &Value) -> Result<String> {
        let (code, body) = self.call(call, body).await?;
        ensure!(code == 200, "webhook returned HTTP {code}: {body}");
        Ok(body)
    }
}
