//! Whether `helm` lines fit the chart: its folder, and the names of its values.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// Checks the arguments of a call of `helm` in the folder `here`.
pub(crate) fn check(call: &[&str], here: &Path) -> Result<()> {
    ensure!(call.windows(2).any(|pair| pair == ["-n", "quorate"]), "it has no `-n quorate`");
    if !matches!(call.first(), Some(&"install" | &"upgrade")) {
        return Ok(());
    }
    let chart = call.iter().filter(|word| !word.starts_with('-')).nth(2).context("no chart")?;
    let values = std::fs::read_to_string(here.join(chart).join("values.yaml"));
    let values: Value =
        serde_saphyr::from_str(&values.with_context(|| format!("no chart in {chart}"))?)?;
    for pair in call.windows(2).filter(|pair| pair[0] == "--set") {
        for key in pair[1].split(',').filter_map(|setting| setting.split('=').next()) {
            let mut value = &values;
            for name in key.split('.') {
                // Maps such as labels take any key.
                if value.as_object().is_none_or(|map| !map.is_empty()) {
                    value =
                        value.get(name).with_context(|| format!("the chart has no value {key}"))?;
                }
            }
        }
    }
    Ok(())
}

#[test]
fn what_does_not_fit_the_chart_is_found() {
    for (line, fits) in [
        ("install q deploy/chart -n quorate --set image.tag=1,podMonitor.labels.a=b", true),
        ("install q deploy/chart -n quorate --set image.tag=1,image.repo=r", false),
        ("upgrade --install q deploy/charts -n quorate", false),
        ("uninstall q", false),
    ] {
        let call: Vec<&str> = line.split(' ').collect();
        assert_eq!(check(&call, Path::new("..")).is_ok(), fits, "{line}");
    }
}
