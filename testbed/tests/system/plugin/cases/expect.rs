//! Compares the outcome of a call with the expectations of its step.

use quorate_testbed::plugin::Outcome;
use serde_json::Value;

use super::row::Step;
use super::text::{Names, lacking};

/// A pod's event shows only so many characters of an error. The expected words must be among them.
const SHOWN: usize = 120;

/// Lists all expectations of a step that a call does not meet.
pub(crate) fn judge(step: &Step, outcome: &Outcome, log: &str, names: &Names) -> Vec<String> {
    let mut wrong = Vec::new();
    let document: Value = match outcome.stdout.trim() {
        "" => Value::Null,
        text => serde_json::from_str(text).unwrap_or_else(|error| {
            wrong.push(format!("stdout is not one JSON document: {error}"));
            Value::Null
        }),
    };
    exit(step, outcome, &document, &mut wrong);
    let msg: String = document["msg"].as_str().unwrap_or_default().chars().take(SHOWN).collect();
    for (what, parts, text) in [
        ("msg", &step.msg, msg.as_str()),
        ("details", &step.details, document["details"].as_str().unwrap_or_default()),
        ("log", &step.log, log),
    ] {
        for part in parts.iter().map(|part| names.fill(part)) {
            if !text.contains(&part) {
                wrong.push(format!("{what}: expected {part:?} in it, got {text:?}"));
            }
        }
    }
    for part in step.silent.iter().map(|part| names.fill(part)) {
        if log.contains(&part) || outcome.stdout.contains(&part) {
            wrong.push(format!("silent: {part:?} is in {log:?} {:?}", outcome.stdout));
        }
    }
    if let Some(expected) = &step.ips {
        let got = addresses(&document);
        if *expected != got {
            wrong.push(format!("ips: expected {expected:?}, got {got:?}"));
        }
    }
    if let Some(expected) = &step.result {
        let expected = names.fill_value(expected);
        if expected != document {
            wrong.push(format!("result: expected {expected}, got {document}"));
        }
    }
    if let Some(expected) = &step.part
        && let Some(difference) = lacking(&names.fill_value(expected), &document)
    {
        wrong.push(format!("part: {difference} in {document}"));
    }
    if let Some(expected) = &step.stdout
        && names.fill(expected) != outcome.stdout.trim()
    {
        wrong.push(format!("stdout: expected {expected:?}, got {:?}", outcome.stdout.trim()));
    }
    if let Some(limit) = step.within_ms
        && outcome.elapsed.as_millis() > u128::from(limit)
    {
        wrong.push(format!("time: expected {limit} ms at most, got {:?}", outcome.elapsed));
    }
    wrong
}

fn exit(step: &Step, outcome: &Outcome, document: &Value, wrong: &mut Vec<String>) {
    match step.code {
        None if !outcome.success => {
            let output = [outcome.stdout.trim(), outcome.stderr.trim()].join(" ");
            wrong.push(format!("exit: expected 0, got a failure: {output}"));
        }
        Some(code) if outcome.success => {
            let output = outcome.stdout.trim();
            wrong.push(format!("exit: expected code {code}, got success: {output}"));
        }
        Some(code) if document["code"].as_u64() != Some(code) => {
            wrong.push(format!("code: expected {code}, got {document}"));
        }
        _ => {}
    }
}

/// The addresses of a CNI result of any version.
fn addresses(document: &Value) -> Vec<String> {
    let listed = document["ips"].as_array().into_iter().flatten().map(|ip| &ip["address"]);
    let by_family = [&document["ip4"]["ip"], &document["ip6"]["ip"]];
    listed.chain(by_family).filter_map(Value::as_str).map(ToOwned::to_owned).collect()
}

/// Compares the allocations of a space, as `ADDRESS CONTAINER/INTERFACE`, with the expected ones. An expectation may
/// leave out the interface, or also the container.
pub(crate) fn judge_held(space: &str, expected: &[String], mut got: Vec<String>) -> Option<String> {
    let all = got.clone();
    let mut expected: Vec<&String> = expected.iter().collect();
    expected.retain(|wanted| {
        let fits = |held: &String| {
            held.strip_prefix(wanted.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '/']))
        };
        match got.iter().position(fits) {
            Some(at) => {
                got.swap_remove(at);
                false
            }
            None => true,
        }
    });
    if expected.is_empty() && got.is_empty() {
        return None;
    }
    Some(format!("held in {space}: missing {expected:?}, unexpected {got:?}, all {all:?}"))
}
