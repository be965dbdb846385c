//! How fast the console serves its screens.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::console::Console;
use quorate_testbed::latency::summary;
use serde::Serialize;

use super::POOL;

/// The longest median time of a screen.
const MOST_MS: f64 = 300.0;
const RUNS: usize = 5;

/// The median time of each screen, from the connection to its last byte.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Screens(Vec<(&'static str, f64)>);

impl Screens {
    /// Measures a cluster whose filling began at `began`, and took `filling`.
    pub(super) async fn measure(
        cluster: &Cluster,
        began: Instant,
        filling: Duration,
    ) -> Result<Screens> {
        let console = Console::start(cluster, &["--no-browser"]).await?;
        let pod = super::pod(700).pod.unwrap_or_default();
        // Nine tenths of the log have to be undone.
        let past = (std::time::UNIX_EPOCH.elapsed()? - began.elapsed() + filling / 10).as_millis();
        let mut times = Vec::new();
        for (name, screen, expected) in [
            ("console: overview", String::new(), POOL),
            ("console: map", format!("pool?name={POOL}&colour=node"), "worker-"),
            ("console: past map", format!("pool?name={POOL}&colour=node&at={past}"), "in use at"),
            ("console: address", "address?address=10.0.0.7".to_owned(), "worker-"),
            (
                "console: pod",
                format!("pod?namespace={}&name={}", pod.namespace, pod.name),
                "worker-",
            ),
            ("console: node", "node?cluster=local&name=worker-0007".to_owned(), "web-"),
            ("console: nodes", "nodes".to_owned(), "worker-"),
            ("console: live", "live".to_owned(), "web-"),
            ("console: part of a name", "search?q=web-0".to_owned(), "/web-0"),
            ("console: search", "search?q=10,0.0.7".to_owned(), "in use by"),
        ] {
            let mut runs = Vec::new();
            for _ in 0..RUNS {
                let started = Instant::now();
                let (code, page) = console.get(&screen).await?;
                runs.push(started.elapsed());
                ensure!(code == 200 && page.contains(expected), "{name} lacks {expected}: {page}");
            }
            times.push((name, summary(runs).p50_ms));
        }
        Ok(Screens(times))
    }

    pub(super) fn clean(&self) -> bool {
        self.0.iter().all(|(_, ms)| *ms <= MOST_MS)
    }

    /// Lines for the table of the report.
    pub(super) fn rows(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.0.iter().map(|(name, ms)| (*name, format!("{ms:.0} ms (at most {MOST_MS:.0})")))
    }
}
