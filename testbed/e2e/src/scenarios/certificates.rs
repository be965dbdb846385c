//! Nodes with certificates.

use anyhow::{Context, Result};

use crate::runtime::agent::Visible;
use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

pub(super) async fn certificates(stage: &mut Stage) -> Result<()> {
    let network = [Network::bridge("pods", &["10.75.0.0/24"])];
    let files = stage.cluster.files("quorate://node/node-1")?;
    let first = stage.node("node-1", &network).await?;
    stage.start_agent_as(first, Visible::All, Some(&files)).await?;
    let ids = stage.run(first, &Pod::numbered("pod", 4)).await?;
    stage.check_count(4).await?;

    let second = stage.node("node-2", &network).await?;
    stage.start_agent_as(second, Visible::All, Some(&files)).await?;
    let pod = Pod::new("elsewhere");
    let event = stage
        .try_run(second, &pod)
        .await?
        .err()
        .context("it got an address with the certificate of node-1")?;
    // The agent notices it before any call, and writes no node file.
    super::error_contains(event.message(), &["NODE_FILE", "quorate agent"])?;
    stage.check_count(4).await?;
    stage.stop_agent(second).await?;

    let files = stage.cluster.files("quorate://node/node-2")?;
    stage.start_agent_as(second, Visible::All, Some(&files)).await?;
    let elsewhere = stage.run(second, &[pod.again()]).await?;
    stage.check_count(5).await?;
    stage.remove(second, &elsewhere).await?;
    stage.remove(first, &ids).await?;
    stage.exercised("4 pods over TLS; a second node got an address only with its own certificate");
    Ok(())
}
