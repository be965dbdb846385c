//! The reasons of errors, from their definitions and from what the plugin makes of them.

use anyhow::{Context, Result};
use quorate_client::{CallError, Effect, Reason};
use quorate_netconf::cni::Code;
use quorate_testbed::manual::{keep_generated, table};

/// The doc comment above the first line of a file that `is_it` accepts, without its links.
fn comment(source: &str, is_it: impl Fn(&str) -> bool) -> Result<String> {
    let lines = Vec::from_iter(source.lines().map(str::trim));
    let at = lines.iter().position(|line| is_it(line)).context("it is not in the source")?;
    let mut comment =
        Vec::from_iter(lines[..at].iter().rev().map_while(|line| line.strip_prefix("/// ")));
    comment.reverse();
    Ok(comment.join(" ").replace("[`", "`").replace("`]", "`"))
}

/// The CNI code that the plugin gives for a reason. Empty if no call of the plugin gets this reason.
fn cni_code(reason: Reason) -> String {
    let error = CallError {
        code: tonic::Code::Unknown,
        reason: Some(reason),
        message: String::new(),
        metadata: Default::default(),
        attempts: 1,
        effect: reason.effect(),
        endpoint: String::new(),
    };
    match quorate_shim::failure::of_call(&error).code {
        Code::Internal => String::new(),
        code => code.number().to_string(),
    }
}

#[test]
fn the_manual_has_every_reason_of_the_replicas() -> Result<()> {
    let source = std::fs::read_to_string("../proto/src/reason.rs")?;
    let mut rows = Vec::new();
    for reason in Reason::ALL {
        let meaning =
            comment(&source, |line| line.contains(&format!("= \"{}\",", reason.as_str())))?;
        let effect = match reason.effect() {
            Effect::Refused => "refused",
            Effect::NotProposed => "not tried",
            Effect::Unknown => "unknown",
        };
        rows.push([
            format!("`{}`", reason.as_str()),
            meaning,
            effect.to_owned(),
            cni_code(*reason),
        ]);
    }
    rows.sort();
    keep_generated(
        "reference/errors.md",
        "reasons",
        &table(["reason", "meaning", "outcome", "CNI code"], rows),
    )
}

#[test]
fn the_manual_has_every_cni_code() -> Result<()> {
    let source = std::fs::read_to_string("../netconf/src/cni/error.rs")?;
    let variants = source.lines().map(str::trim).filter_map(|line| {
        let number = line.split_once(" = ")?.1.strip_suffix(',')?;
        number.parse::<u32>().ok().map(|_| (line, number))
    });
    let row =
        |(line, number): (&str, &str)| Ok([number.to_owned(), comment(&source, |it| it == line)?]);
    let rows = variants.map(row).collect::<Result<Vec<_>>>()?;
    keep_generated("reference/errors.md", "codes", &table(["code", "meaning"], rows))
}

/// The plugin's own reasons are texts in its source, so their table is written by hand.
#[test]
fn the_manual_has_every_reason_of_the_plugin() -> Result<()> {
    let page = std::fs::read_to_string("../docs/reference/errors.md")?;
    let sources = crate::documents::architecture::files(&[".rs"]);
    let mut count = 0;
    for (path, source) in sources.iter().filter(|(path, _)| path.starts_with("../shim/src")) {
        let calls =
            source.split("failure::of_node").skip(1).filter_map(|call| call.split('"').nth(1));
        for reason in calls.filter(|text| text.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
        {
            assert!(
                reason.is_empty() || page.contains(&format!("`{reason}`")),
                "{}: {reason}",
                path.display()
            );
            count += 1;
        }
    }
    assert!(count > 10, "only {count} reasons: does the plugin still name them in that way?");
    Ok(())
}
