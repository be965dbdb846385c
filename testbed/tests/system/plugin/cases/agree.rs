//! Compares the verdict of `quorate validate` on a configuration with the outcome of an ADD with it.

use quorate_testbed::plugin::Outcome;
use serde_json::Value;

/// The error codes that a configuration can cause by itself.
const OF_CONFIGURATION: [u64; 4] = [1, 2, 6, 7];

/// Describes how the verdict of `quorate validate` contradicts the outcome of the ADD, if it does.
pub(crate) fn judge(add: &Outcome, verdict: &Outcome) -> Option<String> {
    let printed = format!("{} {}", verdict.stdout.trim(), verdict.stderr.trim());
    if add.success {
        return (!verdict.success).then(|| format!("validate: an ADD succeeds, but: {printed}"));
    }
    let failure: Value = serde_json::from_str(&add.stdout).unwrap_or_default();
    let msg = failure["msg"].as_str().unwrap_or_default();
    let code = failure["code"].as_u64().unwrap_or_default();
    // Errors that the service or the environment causes begin with a reason in capitals: POOL_NOT_FOUND, CNI_ARGS.
    let has_reason = msg.starts_with(|c: char| c.is_ascii_uppercase()) && msg.contains('_');
    // An ADD cannot read a list of plugins (conflist), whose ipam sections are nested. `validate` can.
    let is_list = msg.starts_with("ipam is missing");
    if !OF_CONFIGURATION.contains(&code) || has_reason || is_list {
        return None;
    }
    if verdict.success {
        return Some(format!("validate: no error, but an ADD fails: {msg}"));
    }
    if code == 6 {
        // `validate` also reads YAML, and so describes a syntax error differently.
        return None;
    }
    let document: Value = serde_json::from_str(&verdict.stdout).unwrap_or_default();
    let networks = document["networks"].as_array()?;
    let mut errors = networks.iter().filter_map(|network| network["errors"].as_array()).flatten();
    let same = errors.any(|error| error["text"].as_str() == Some(msg));
    (!same).then(|| format!("validate: an ADD says {msg:?}, but: {printed}"))
}
