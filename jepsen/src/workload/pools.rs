//! Creates pools before a run and lists them after it.

use std::time::Duration;

use anyhow::Result;

use super::definition::Setting;
use crate::client::Client;
use crate::history::call::{Call, Pool, Read};
use crate::history::event::Process;

/// Process that creates the pools.
const CREATOR: Process = Process::Client(998);
/// Process that lists them at the end.
const LISTER: Process = Process::Client(999);
/// Time limit for each pool; there are no faults meanwhile.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Creates pools from a client host, and records the calls.
///
/// # Errors
/// A pool cannot be created.
pub async fn create(setting: &Setting, pools: Vec<Pool>) -> Result<()> {
    on_first_host(setting, CREATOR, async move |client| create_by(client, pools).await).await
}

/// Lists pools with linearizable reads from a client host, and records the calls.
///
/// # Errors
/// A pool cannot be listed.
pub async fn list(setting: &Setting, pools: Vec<Pool>) -> Result<()> {
    on_first_host(setting, LISTER, async move |client| list_by(client, pools).await).await
}

async fn on_first_host(
    setting: &Setting,
    process: Process,
    work: impl AsyncFnOnce(Client) -> Result<()> + Send + 'static,
) -> Result<()> {
    let host = setting.stage.clients.first();
    let host = host.ok_or_else(|| anyhow::anyhow!("there is no client host"))?;
    let (recorder, options) = (setting.recorder.clone(), setting.stage.options()?);
    host.run(async move || work(Client::with(recorder, process, &options)?).await).await
}

/// Creates pools.
///
/// # Errors
/// A pool cannot be created.
pub async fn create_by(mut client: Client, pools: Vec<Pool>) -> Result<()> {
    for pool in pools {
        // Creating an identical pool again changes nothing, so calls with unknown outcome can be repeated.
        client.repeat(Call::CreatePool { pool }, TIMEOUT).await?;
    }
    Ok(())
}

/// Lists pools with linearizable reads.
///
/// # Errors
/// A pool cannot be listed.
pub async fn list_by(mut client: Client, pools: Vec<Pool>) -> Result<()> {
    for pool in pools {
        client.repeat(Call::List { pool: pool.name, read: Read::default() }, TIMEOUT).await?;
    }
    Ok(())
}
