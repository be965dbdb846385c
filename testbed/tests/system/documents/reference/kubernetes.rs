//! The values of the chart, and the fields of its CRDs.

use anyhow::{Context, Result};
use quorate_testbed::manual::{keep_generated, table};
use serde_json::Value;

use super::link;

/// Turns each page that a text names into a link.
fn with_links(text: &str) -> Result<String> {
    let mut linked = text.to_owned();
    for word in text.split_whitespace().map(|word| word.trim_end_matches(['.', ',', ';'])) {
        let page = word.trim_matches('`');
        if page.starts_with("docs/") {
            linked = linked.replace(word, &link(page)?);
        }
    }
    Ok(linked)
}

/// `make manifests` writes the chart's README from `values.yaml`. The page has the same rows, by their first key.
#[test]
fn the_manual_has_every_value_of_the_chart() -> Result<()> {
    let readme = std::fs::read_to_string("../deploy/chart/README.md")?;
    let rows = Vec::from_iter(readme.lines().filter(|line| line.starts_with("| `")));
    let key = |row: &str| row.split(['`', '.']).nth(1).map(str::to_owned);
    let mut text = String::new();
    for rows in rows.chunk_by(|one, other| key(one) == key(other)) {
        text += &format!("## `{}`\n\n", key(rows[0]).unwrap_or_default());
        text += &table(["value", "default", "meaning"], []);
        for row in rows {
            text += &(with_links(row)? + "\n");
        }
        text.push('\n');
    }
    keep_generated("reference/chart.md", "values", &text)
}

/// A row for each field of an object or of the items of a list, and for the fields of these.
fn fields(path: &str, schema: &Value) -> Vec<[String; 3]> {
    if schema["type"] == "array" {
        return fields(&format!("{path}[]"), &schema["items"]);
    }
    let mut rows = Vec::new();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        let is_required =
            schema["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name));
        let kind = field["type"]
            .as_str()
            .map_or("string", |kind| if kind == "array" { "list" } else { kind });
        let kind = if is_required { format!("{kind}, required") } else { kind.to_owned() };
        let meaning = field["description"].as_str().unwrap_or_default().replace('\n', " ");
        rows.push([format!("`{path}`"), kind, meaning]);
        rows.extend(fields(&path, field));
    }
    rows
}

#[test]
fn the_manual_has_every_field_of_the_objects() -> Result<()> {
    let definitions: Vec<Value> =
        serde_saphyr::from_multiple(&std::fs::read_to_string("../deploy/chart/files/crds.yaml")?)?;
    let mut text = String::new();
    for definition in definitions.iter().rev() {
        let kind = definition["spec"]["names"]["kind"].as_str().context("no kind")?;
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        text += &format!(
            "## {kind}\n\n{}\n\n",
            schema["description"].as_str().context("no description")?
        );
        for part in ["spec", "status"].into_iter().filter(|it| schema["properties"][it].is_object())
        {
            text += &table(["field", "type", "meaning"], fields(part, &schema["properties"][part]));
            text.push('\n');
        }
    }
    keep_generated("reference/objects.md", "fields", &text)
}
