//! The flat file of whereabouts, with defaults for all networks of a node. It sets keys that the network's own `ipam`
//! section does not have.
//!
//! It is optional. `enable_overlapping_ranges` is not read from it, because it must be the same on all nodes.

use std::io;
use std::path::{Path, PathBuf};

use quorate_text::{bounded, encoding};
use serde_json::Value;

use super::error::{Error, cut_path};
use super::fields::Fields;
use super::remark::Remark;

/// Paths that are tried after `configuration_path`. The first existing file is used.
pub const SEARCHED: [&str; 3] = [
    "/etc/kubernetes/cni/net.d/whereabouts.d/whereabouts.conf",
    "/etc/cni/net.d/whereabouts.d/whereabouts.conf",
    "/host/etc/cni/net.d/whereabouts.d/whereabouts.conf",
];
const MAX_BYTES: usize = 64 << 10;
/// The key that is not read from the file.
const IGNORED: &str = "enable_overlapping_ranges";

/// Reads `configuration_path`, and fills the section from the first file that exists.
///
/// # Errors
/// If the path is not a string, or the file is not a JSON object.
pub fn fill(ipam: &mut Fields, searched: &[&str], remarks: &mut Vec<Remark>) -> Result<(), Error> {
    let field = ipam.name("configuration_path");
    let named = ipam.string("configuration_path")?.map(PathBuf::from);
    if let Some(path) = &named
        && !filled_from(path, &field, ipam, remarks)?
    {
        let text = "does not exist";
        remarks.push(Remark { value: cut_path(path), ..Remark::warning(&field, text) });
    } else if named.is_some() {
        return Ok(());
    }
    for path in searched {
        if filled_from(Path::new(path), "flat file", ipam, remarks)? {
            break;
        }
    }
    Ok(())
}

/// Fills the section from a file. Returns whether the file exists.
fn filled_from(
    path: &Path,
    field: &str,
    ipam: &mut Fields,
    remarks: &mut Vec<Remark>,
) -> Result<bool, Error> {
    let unusable = |problem: String| {
        let problem = format!("correct or remove it: it {problem}");
        Err(Error::Invalid { field: field.to_owned(), value: cut_path(path), problem })
    };
    let bytes = match bounded::read(path, MAX_BYTES) {
        Ok(bytes) => bytes,
        Err(error) if is_missing(&error) => return Ok(false),
        Err(error) => return unusable(format!("cannot be read ({error})")),
    };
    let text = match encoding::text(&bytes) {
        Ok(text) => text,
        Err(error) => return unusable(format!("cannot be read ({error})")),
    };
    match serde_json::from_str(&text) {
        Ok(Value::Object(mut file)) => {
            file.retain(|key, _| !key.eq_ignore_ascii_case(IGNORED));
            let filled = ipam.fill(file);
            let text = match filled.as_slice() {
                [] => "was read, but every key in it is already set".to_owned(),
                filled => format!("sets {}", filled.join(", ")),
            };
            remarks.push(Remark { value: cut_path(path), ..Remark::note("flat file", text) });
            Ok(true)
        }
        Ok(_) => unusable("is not a JSON object".to_owned()),
        Err(error) => unusable(format!("is not JSON ({error})")),
    }
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use super::{Fields, fill};
    use serde_json::{Value, json};

    /// The section after the file was read, and the remarks.
    fn filled(own: Value, file: &str) -> Result<(Value, Vec<String>), String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("flat.conf");
        std::fs::write(&path, file).unwrap();
        let mut ipam = Fields::of("ipam", own).unwrap();
        let mut remarks = Vec::new();
        let searched = [folder.path().join("none"), path];
        let searched: Vec<&str> = searched.iter().map(|path| path.to_str().unwrap()).collect();
        fill(&mut ipam, &searched, &mut remarks).map_err(|error| error.to_string())?;
        Ok((ipam.to_value(), remarks.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn the_file_only_sets_missing_keys() {
        for (row, own, file, expected) in [
            (
                "C4",
                json!({"gateway": "192.168.10.1", "leader_lease_duration": 3000}),
                r#"{"log_file": "/l", "log_level": "debug", "gateway": "192.168.5.5",
                    "leader_lease_duration": 1500, "kubernetes": {"kubeconfig": "/k"}}"#,
                json!({"gateway": "192.168.10.1", "leader_lease_duration": 3000, "log_file": "/l",
                    "log_level": "debug", "kubernetes": {"kubeconfig": "/k"}}),
            ),
            (
                "C5",
                json!({"enable_overlapping_ranges": true}),
                r#"{"enable_overlapping_ranges": false}"#,
                json!({"enable_overlapping_ranges": true}),
            ),
            ("C5 absent", json!({}), r#"{"enable_overlapping_ranges": false}"#, json!({})),
            (
                "empty ones",
                json!({"Gateway": "", "exclude": [], "dns": null}),
                r#"{"gateway": "10.0.0.1", "exclude": ["10.0.0.9"], "dns": {"domain": "d"}}"#,
                json!({"Gateway": "10.0.0.1", "exclude": ["10.0.0.9"], "dns": {"domain": "d"}}),
            ),
            (
                "deep",
                json!({"dns": {"domain": "d"}}),
                r#"{"dns": {"domain": "e", "search": ["s"]}}"#,
                json!({"dns": {"domain": "d", "search": ["s"]}}),
            ),
        ] {
            assert_eq!(filled(own, file).unwrap().0, expected, "{row}");
        }
    }

    #[test]
    fn a_missing_file_is_a_warning_if_configured_and_a_broken_one_an_error() {
        let (_, remarks) = filled(json!({"configuration_path": "/none/x"}), "{}").unwrap();
        assert!(
            remarks[0].contains("ipam.configuration_path=/none/x does not exist"),
            "{remarks:?}"
        );
        assert!(remarks[1].contains("already set"), "the search goes on: {remarks:?}");
        let mut none = Vec::new();
        fill(&mut Fields::default(), &["/none/y"], &mut none).unwrap();
        assert!(none.is_empty());
        for file in ["{", "[]", ""] {
            let text = filled(json!({}), file).unwrap_err();
            assert!(text.starts_with("flat file \"/"), "{text}");
            assert!(text.contains(": correct or remove it: it "), "{text}");
        }
    }
}
