//! Waiting for a condition, by polling until a deadline.

use std::fmt::Display;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// How long to wait for what a healthy cluster does within a second or two: the machine may be busy with other
/// tests.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// The time between two checks is a fifth of the wait so far, within these limits. Checks cost processor time, which
/// other tests need.
const PAUSE: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(200)];

/// Repeats `ask` until it succeeds, and returns its result. `what` completes the sentence "waited for ...".
///
/// # Errors
/// `ask` still failed after `within`. The message contains its last error.
pub async fn until<T, Why: Display>(
    what: &str,
    within: Duration,
    mut ask: impl AsyncFnMut() -> Result<T, Why>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(why) if start.elapsed() >= within => {
                bail!("waited {within:?} for {what}: {why:#}")
            }
            Err(_) => tokio::time::sleep((start.elapsed() / 5).clamp(PAUSE[0], PAUSE[1])).await,
        }
    }
}

/// Waits until a condition holds.
///
/// # Errors
/// That takes longer than [`PATIENCE`].
pub async fn until_true(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    until(what, PATIENCE, async || holds().await?.then_some(()).context("it is not so")).await
}

/// Waits until a text contains `part`.
///
/// # Errors
/// That takes longer than [`PATIENCE`]. The message contains the last text.
pub async fn until_contains(
    part: &str,
    mut read: impl AsyncFnMut() -> Result<String>,
) -> Result<()> {
    until(&format!("{part:?}"), PATIENCE, async || {
        let text = read().await?;
        text.contains(part).then_some(()).context(text)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_message_contains_the_last_error() {
        let mut left = 3;
        let answer = until("zero", Duration::from_secs(5), async || {
            left -= 1;
            if left == 0 { Ok("zero") } else { Err("not yet") }
        });
        assert_eq!(answer.await.unwrap(), "zero");
        let error = until::<(), _>("rain", Duration::ZERO, async || Err("sun")).await.unwrap_err();
        assert_eq!(error.to_string(), "waited 0ns for rain: sun");
    }
}
