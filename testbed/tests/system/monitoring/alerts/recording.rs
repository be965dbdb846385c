//! Scrapes of real replicas on a stretched time axis, and the alerts that fire over them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::http;
use serde_json::{Value, json};

use super::rules;

/// The values of all replicas at one moment, by name and labels.
#[derive(Clone)]
pub(crate) struct Scrape(BTreeMap<(String, String), f64>);

impl Scrape {
    /// Reads the running replicas, and adds what Prometheus adds: `up`, and the labels of the target.
    pub(crate) async fn of(cluster: &Cluster) -> Result<Scrape> {
        let mut values = BTreeMap::new();
        for i in 0..cluster.size() {
            let target = format!(r#"job="quorate",namespace="quorate",instance="{i}""#);
            let runs = cluster.pid(i).is_some();
            values.insert(("up".to_owned(), target.clone()), f64::from(runs));
            if !runs {
                continue;
            }
            let (_, page) = http::get(cluster.http(i), "/metrics").await?;
            for line in page.lines().filter(|line| !line.starts_with('#')) {
                let (series, value) = line.rsplit_once(' ').context("a line has no value")?;
                let series = series.trim_end_matches('}');
                let (name, labels) = series.split_once('{').unwrap_or((series, ""));
                let mut value: f64 = value.parse()?;
                // These are Unix times, and the clock of promtool starts at 0.
                if name.contains("certificate_expir") {
                    value -= UNIX_EPOCH.elapsed()?.as_secs_f64();
                }
                // A minute is added, because 0 means that there is no backup or healing.
                if name.contains("_last_timestamp") && value > 0.0 {
                    value -= UNIX_EPOCH.elapsed()?.as_secs_f64() - 60.0;
                }
                values.insert((name.to_owned(), format!("{target},{labels}")), value);
            }
        }
        Ok(Scrape(values))
    }

    /// The sum of a metric over all replicas and labels. `metric` is without the prefix `quorate_`.
    pub(crate) fn sum(&self, metric: &str) -> f64 {
        let wanted = format!("quorate_{metric}");
        self.0.iter().filter(|((name, _), _)| *name == wanted).map(|(_, value)| value).sum()
    }

    /// Whether the labels of one series of a metric contain all these texts.
    pub(crate) fn has_labels(&self, metric: &str, texts: &[&str]) -> bool {
        let wanted = format!("quorate_{metric}");
        let mut series = self.0.keys().filter(|(name, _)| *name == wanted);
        series.any(|(_, labels)| texts.iter().all(|text| labels.contains(text)))
    }
}

/// One scrape for each minute.
#[derive(Default)]
pub(crate) struct Recording {
    minutes: Vec<Scrape>,
    healthy_minutes: usize,
}

impl Recording {
    /// Lets a scrape stand for the next minutes.
    pub(crate) fn hold(&mut self, scrape: Scrape, minutes: usize) {
        self.minutes.extend(std::iter::repeat_n(scrape, minutes));
    }

    /// Declares that no alert may be firing, or even pending, up to now.
    pub(crate) fn healthy_so_far(&mut self) {
        self.healthy_minutes = self.minutes.len();
    }

    /// Checks that each of these alerts fires exactly once at the end, and that no other one has ever fired.
    pub(crate) fn fires(&self, alerts: &[&str]) -> Result<()> {
        let expect = |minutes: usize, series: &str, alerts: &[&str]| {
            let once = |name| json!({"labels": format!("{{alertname={name:?}}}"), "value": 1});
            json!({
                "expr": format!("count by (alertname) ({series})"),
                "eval_time": format!("{}m", minutes - 1),
                "exp_samples": alerts.iter().map(once).collect::<Value>(),
            })
        };
        let end = self.minutes.len();
        let checks = [
            expect(self.healthy_minutes, "last_over_time(ALERTS[1d])", &[]),
            expect(end, r#"ALERTS{alertstate="firing",namespace="quorate"}"#, alerts),
            expect(end, r#"last_over_time(ALERTS{alertstate="firing"}[1d])"#, alerts),
        ];
        let test = json!({
            "rule_files": [std::fs::canonicalize(rules::FILE)?],
            "tests": [{"interval": "1m", "input_series": self.series()?, "promql_expr_test": checks}],
        });
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, test.to_string())?;
        rules::run_test(file.path())
    }

    /// The series that the rules name, as promtool reads them.
    fn series(&self) -> Result<Value> {
        let rules = std::fs::read_to_string(rules::FILE)?;
        let all: BTreeSet<_> = self.minutes.iter().flat_map(|scrape| scrape.0.keys()).collect();
        let named = all.into_iter().filter(|(name, _)| rules.contains(name));
        let series = named.map(|key @ (name, labels)| {
            let value = |scrape: &Scrape| scrape.0.get(key).map_or("stale".into(), f64::to_string);
            let values: Vec<String> = self.minutes.iter().map(value).collect();
            json!({"series": format!("{name}{{{labels}}}"), "values": values.join(" ")})
        });
        Ok(series.collect())
    }
}
