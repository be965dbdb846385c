//! A full pool.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::runtime::network::Network;
use crate::runtime::pod::Pod;
use crate::stage::Stage;

/// The number of usable addresses in 10.68.0.0/29.
const USABLE: usize = 6;
/// The time between two attempts of kubelet.
const BACK_OFF: Duration = Duration::from_secs(1);
/// More than the time after which a released address can be assigned again, which is at least 5 s.
const REST: Duration = Duration::from_secs(40);

pub(super) async fn pool_full(stage: &mut Stage) -> Result<()> {
    // If the second network has no address for a pod, the one from the first has to be released again.
    let networks =
        [Network::bridge("wide", &["10.68.1.0/24"]), Network::bridge("narrow", &["10.68.0.0/29"])];
    let at = stage.node("node-1", &networks).await?;
    let mut ids = stage.run(at, &Pod::numbered("pod", USABLE)).await?;
    stage.check_count(2 * USABLE).await?;
    let mut late = Pod::new("late");
    let event =
        stage.try_run(at, &late).await?.err().context("it got an address from a full pool")?;
    super::error_contains(
        event.message(),
        &["POOL_EXHAUSTED", "10.68.0.0/29", "6/6 used", "widen"],
    )?;
    stage.until_held(2 * USABLE, REST).await?;
    let gone = ids.pop().context("six ids")?;
    stage.remove(at, &[gone]).await?;
    let (begin, mut refused) = (Instant::now(), 1);
    loop {
        late = late.again();
        match stage.try_run(at, &late).await? {
            Ok(id) => break ids.push(id),
            Err(event) => {
                super::error_contains(event.message(), &["POOL_EXHAUSTED", "1 cooling"])?;
                ensure!(begin.elapsed() < REST, "still refused: {event:?}");
                refused += 1;
                tokio::time::sleep(BACK_OFF).await;
            }
        }
    }
    stage.check_count(2 * USABLE).await?;
    stage.remove(at, &ids).await?;
    stage.exercised(format!("{refused} refusals with the pool, its size and the remedy"));
    Ok(())
}
