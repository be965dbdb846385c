//! Imports run one way, as `docs/develop/architecture.md` says.

use std::collections::{BTreeMap, BTreeSet};

use super::architecture::{files, root};

/// The layers of the state, the lowest first.
const LAYERS: [&str; 4] = ["model", "index", "rules", "query"];

/// For each module of a crate, as in `rules::allocate`, the other ones that it names.
type Imports = BTreeMap<String, BTreeSet<String>>;

fn imports(folder: &str) -> Imports {
    let module = |(path, text): (std::path::PathBuf, String)| {
        let name = path.strip_prefix(root().join(folder)).ok()?.to_str()?;
        let name = name.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::");
        (!name.contains("tests") && name != "lib").then_some((name, text))
    };
    imports_of(&files(&[".rs"]).into_iter().filter_map(module).collect())
}

fn imports_of(sources: &BTreeMap<String, String>) -> Imports {
    let of_module = |(own, text): (&String, &String)| {
        let named = paths(text).into_iter().filter_map(|path| {
            let mut full: Vec<&str> = own.split("::").collect();
            for part in path.split("::") {
                match part {
                    "crate" => full.clear(),
                    "super" => drop(full.pop()),
                    "self" => {}
                    _ => full.push(part),
                }
            }
            (1..=full.len())
                .rev()
                .map(|length| full[..length].join("::"))
                .find(|it| sources.contains_key(it))
        });
        (own.clone(), named.filter(|it| it != own).collect())
    };
    sources.iter().map(of_module).collect()
}

/// The paths in a file, without its comments and tests. `a::{b, c}` has two.
fn paths(text: &str) -> Vec<String> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code: String =
        lines.filter_map(|line| line.split("//").next()).map(|line| format!("{line} ")).collect();
    let (mut paths, mut groups) = (Vec::new(), Vec::new());
    let is_separator = |c: char| !(c.is_alphanumeric() || c == '_' || c == ':');
    for piece in code.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if piece.ends_with("::{") {
            groups.push(word);
        } else if !word.is_empty() && (word.contains("::") || !groups.is_empty()) {
            paths.push(groups.concat() + word);
        }
        if piece.ends_with('}') {
            groups.pop();
        }
    }
    paths
}

/// The modules that are in a circle, or import one.
fn circles(mut imports: Imports) -> Vec<String> {
    while let Some((leaf, _)) =
        imports.iter().find(|(_, named)| !named.iter().any(|it| imports.contains_key(it)))
    {
        imports.remove(&leaf.clone());
    }
    imports.into_keys().collect()
}

#[test]
fn no_files_import_each_other_in_a_circle() {
    for folder in ["server/state/src", "jepsen/src"] {
        let imports = imports(folder);
        assert!(imports.values().flatten().count() > 100, "{folder} was not read");
        assert_eq!(circles(imports), [""; 0], "{folder}");
    }
}

#[test]
fn no_layer_of_the_state_imports_a_higher_one() {
    let layer = |module: &str| LAYERS.iter().position(|it| module.starts_with(it)).expect(module);
    for (module, named) in imports("server/state/src") {
        assert_eq!(named.iter().find(|it| layer(it) > layer(&module)), None, "{module}");
    }
}

#[test]
fn a_circle_is_found_however_it_is_written() {
    let sources = [
        ("a", "fn f() { b::g() }"),
        ("a::b", "use crate::{c::C, d};"),
        ("c", "use super::a::f;"),
        ("d", "// crate::c"),
    ];
    let sources = sources.map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(circles(imports_of(&sources.into())), ["a", "a::b", "c"]);
}
