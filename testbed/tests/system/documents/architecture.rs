//! What the documents refer to exists: files, the items in them, links with their headings, and targets of the Makefile.
//! So do the pages that comments cite, and the messages that operators look up. No test starts an agent on its own.
//!
//! A reference to an item is a path in backticks followed by the item in backticks, with nothing but blanks, a comma, an
//! arrow or a colon between: `` `server/src/main.rs` `main` ``.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const CODE: &[&str] = &[".rs", ".proto", ".toml", ".sh", ".md", ".yaml", ".txt"];

/// Folders that a build, a run or a reader makes.
const MADE: &[&str] = &["target", "store", "quorate-certs", "new-certs"];

pub(super) fn root() -> PathBuf {
    Path::new("..").to_owned()
}

/// Files of the repository that end so, with their text.
pub(super) fn files(ends: &[&str]) -> Vec<(PathBuf, String)> {
    let (mut files, mut folders) = (Vec::new(), vec![root()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if path.is_dir() {
                let is_ours = !name.starts_with('.') && !MADE.contains(&name);
                folders.extend(is_ours.then_some(path));
            } else if ends.iter().any(|end| name.ends_with(end))
                && let Ok(text) = std::fs::read_to_string(&path)
            {
                files.push((path, text));
            }
        }
    }
    files
}

fn documents() -> Vec<(PathBuf, String)> {
    let documents = files(&[".md"]);
    assert!(documents.len() > 30, "only {} documents: is this the repository?", documents.len());
    documents
}

/// The lines of a document that are not in fenced blocks.
pub(super) fn prose(document: &str) -> Vec<&str> {
    let mut fenced = false;
    let lines = document.lines().filter(|line| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        !fenced && !fence
    });
    lines.collect()
}

/// What stands in backticks in a document, with the text before each.
fn quoted(document: &str) -> Vec<(String, String)> {
    let text = prose(document).join("\n");
    let parts: Vec<&str> = text.split('`').collect();
    parts.as_chunks().0.iter().map(|&[before, quoted]| (before.into(), quoted.into())).collect()
}

/// Whether a quoted text names a file or folder of this repository.
fn is_path(quoted: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    let outside = quoted.starts_with('/') || quoted.starts_with("..") || quoted.starts_with('-');
    let folder = quoted.split_once('/').map(|(folder, _)| folder);
    quoted.chars().all(plain)
        && !outside
        && folder.is_some_and(|folder| !MADE.contains(&folder))
        && (CODE.iter().any(|end| quoted.ends_with(end)) || quoted.ends_with('/'))
}

/// The name that an item is defined by, such as `apply` of `State::apply`; `None` for a text that is not an item.
fn item(quoted: &str) -> Option<&str> {
    let last = quoted.trim_end_matches("()").rsplit("::").next()?;
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let starts = last.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    (starts && last.chars().all(word)).then_some(last)
}

/// Whether Rust or protobuf source defines that name.
fn defines(source: &str, name: &str) -> bool {
    const KEYWORDS: &[&str] = &[
        "fn",
        "struct",
        "enum",
        "trait",
        "mod",
        "const",
        "static",
        "type",
        "macro_rules!",
        "message",
        "service",
        "rpc",
    ];
    source.lines().any(|line| {
        let words: Vec<&str> = line
            .split(|c: char| !(c.is_ascii_alphanumeric() || c == '_' || c == '!'))
            .filter(|word| !word.is_empty())
            .collect();
        let comment = line.trim_start().starts_with("//");
        !comment && words.windows(2).any(|two| KEYWORDS.contains(&two[0]) && two[1] == name)
    })
}

/// What a document refers to in this repository, and is not there.
fn missing_items(document: &str, root: &Path) -> Vec<String> {
    let (mut missing, mut file) = (Vec::new(), None::<String>);
    for (before, text) in quoted(document) {
        let joined = before.chars().all(|c| c.is_whitespace() || ",:→>-".contains(c));
        let follows = file.take().filter(|_| joined);
        if is_path(&text) {
            if !root.join(&text).exists() {
                missing.push(format!("`{text}` does not exist"));
            }
            file = (text.ends_with(".rs") || text.ends_with(".proto")).then_some(text);
        } else if let (Some(path), Some(name)) = (follows, item(&text)) {
            let source = std::fs::read_to_string(root.join(&path)).unwrap_or_default();
            if !source.is_empty() && !defines(&source, name) {
                missing.push(format!("`{path}` does not define `{name}`"));
            }
            // Several items of one file may follow it.
            file = Some(path);
        }
    }
    missing
}

/// The headings of a document, each after the name under which links reach it.
pub(super) fn headings(document: &str) -> Vec<(String, &str)> {
    let kept = |c: &char| c.is_alphanumeric() || "-_".contains(*c);
    let anchor =
        |heading: &str| heading.to_lowercase().replace(' ', "-").chars().filter(kept).collect();
    let lines = prose(document).into_iter().filter(|line| line.starts_with('#'));
    lines
        .map(|line| line.trim_start_matches('#').trim())
        .map(|heading| (anchor(heading), heading))
        .collect()
}

fn anchors(document: &str) -> BTreeSet<String> {
    headings(document).into_iter().map(|(anchor, _)| anchor).collect()
}

/// Whether a file is there, and has the heading after `#`.
fn leads_somewhere(target: &str, folder: &Path, own: &str) -> bool {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    if path.is_empty() {
        return anchors(own).contains(anchor);
    }
    let path = folder.join(path);
    let has = |text: String| anchors(&text).contains(anchor);
    path.exists() && (anchor.is_empty() || std::fs::read_to_string(path).is_ok_and(has))
}

/// Links of a document that lead nowhere.
fn broken_links(document: &str, folder: &Path) -> Vec<String> {
    let text = prose(document).join(" ");
    let targets = text.split("](").skip(1).filter_map(|piece| piece.split(')').next());
    let own = targets.filter(|target| !target.contains("://"));
    own.filter(|target| !leads_somewhere(target, folder, document)).map(ToOwned::to_owned).collect()
}

/// Targets of `make` that code in a document names.
fn make_targets(document: &str) -> BTreeSet<String> {
    // `make` is a word of English too: only code counts, and not the output of commands.
    let without_output = |piece: &'_ str| piece.split_once("```").map(|(_, rest)| rest.to_owned());
    let mut pieces = document.split("```text\n");
    let first = pieces.next().unwrap_or_default().to_owned();
    let document = first + &String::from_iter(pieces.filter_map(without_output));
    let code: Vec<&str> = document.split('`').skip(1).step_by(2).collect();
    let code = code.join("\n");
    let of_name = |c: &char| c.is_ascii_lowercase() || c.is_ascii_digit() || *c == '-';
    let names =
        code.split("make ").skip(1).map(|piece| piece.chars().take_while(of_name).collect());
    names.filter(|name: &String| !name.is_empty()).collect()
}

#[test]
fn paths_and_items_in_documents_exist() {
    for (path, document) in documents() {
        let missing = missing_items(&document, &root());
        assert_eq!(missing, Vec::<String>::new(), "in {}", path.display());
    }
}

#[test]
fn links_between_documents_lead_somewhere() {
    for (path, document) in documents() {
        let broken = broken_links(&document, path.parent().unwrap());
        assert_eq!(broken, Vec::<String>::new(), "in {}", path.display());
    }
}

#[test]
fn make_targets_in_documents_exist() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).unwrap();
    let targets: BTreeSet<&str> =
        makefile.lines().filter_map(|line| Some(line.split_once(':')?.0)).collect();
    for (path, document) in documents() {
        for name in make_targets(&document) {
            assert!(targets.contains(name.as_str()), "{} names `make {name}`", path.display());
        }
    }
}

/// Such as `docs/develop/semantics.md#cool-down`.
#[test]
fn pages_that_comments_cite_exist() {
    for (path, text) in files(&[".rs", ".proto", ".txt", ".yaml", ".sh", ".toml", "Makefile"]) {
        let of_target = |c: &char| c.is_ascii_alphanumeric() || "/._-#".contains(*c);
        for piece in text.split("docs/").skip(1) {
            let target: String = piece.chars().take_while(of_target).collect();
            let target = format!("docs/{}", target.trim_end_matches(['.', '/']));
            let is_page = target.contains(".md");
            let there = !is_page || leads_somewhere(&target, &root(), "");
            assert!(there, "{} cites {target}", path.display());
        }
    }
}

/// A message in quotes at the beginning of a row is one that a program writes.
#[test]
fn messages_that_operators_look_up_are_those_of_the_programs() {
    // As the compiler joins a text over several lines.
    let mut sources = String::new();
    for (_, source) in files(&[".rs"]) {
        for line in source.lines() {
            match line.strip_suffix('\\') {
                Some(text) => sources.push_str(text.trim_start()),
                None => sources.extend([line.trim_start(), "\n"]),
            }
        }
    }
    let mut messages = 0;
    for (path, page) in documents() {
        let rows = page.lines().filter_map(|line| line.strip_prefix("| \"")?.split_once("\" |"));
        for (message, _) in rows {
            messages += 1;
            let there = message.split('…').all(|part| sources.contains(part.trim()));
            assert!(there, "{} has {message:?}, which no program writes", path.display());
        }
    }
    assert!(messages > 20, "only {messages} messages: is the form of the tables the same?");
}

/// An agent with its defaults would call the container runtime of the developer's machine.
#[test]
fn tests_start_agents_only_in_the_shared_way() {
    // What leads around `quorate_testbed::agent`, and the files that may use it.
    let ways: [(&str, &[&str]); 5] = [
        ("unconfined_agent", &["testbed/src/binaries.rs", "testbed/e2e/src/"]),
        ("join(\"quorate-agent\")", &["testbed/src/binaries.rs", "agent/support/node.rs"]),
        ("CARGO_BIN_EXE_quorate-agent", &["agent/support/node.rs", "reconcile/support.rs"]),
        ("Sockets::Usual", &["shim/agent/src/"]),
        ("reconcile::CACHE_DIRS", &["shim/agent/src/"]),
    ];
    for (path, text) in files(&[".rs"]) {
        let path = path.display().to_string();
        // An agent that runs by means of another program can get the variables alone.
        let has_variables = text.contains("agent::variables(");
        for (way, allowed) in ways.iter().filter(|_| !path.ends_with(file!())) {
            let is_allowed = allowed.iter().any(|part| path.contains(part))
                || has_variables && *way == "unconfined_agent";
            assert!(is_allowed || !text.contains(way), "{path} has {way}: use `Binaries::agent`");
        }
    }
}

#[test]
fn false_references_are_found() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("server")).unwrap();
    let source = "// fn gone() {}\npub(crate) async fn there<T>() {}\nstruct Pool;\n";
    std::fs::write(folder.path().join("server/a.rs"), source).unwrap();
    std::fs::write(folder.path().join("server/a.md"), "# Who, when\n").unwrap();
    let missing = |document: &str| missing_items(document, folder.path());
    let none = Vec::<String>::new();
    assert_eq!(missing("`server/a.rs` → `there`, `Pool::there()` and `whatever`"), none);
    assert_eq!(missing("`server/a.rs` `Pool`, `b`"), ["`server/a.rs` does not define `b`"]);
    assert_eq!(missing("see `server/a.rs`: `gone`"), ["`server/a.rs` does not define `gone`"]);
    assert_eq!(missing("see `server/b.rs`"), ["`server/b.rs` does not exist"]);
    assert_eq!(missing("```\n`server/b.rs`\n```\n`/etc/x.md` `b.rs`"), none);
    let broken = |document: &str| broken_links(document, folder.path());
    assert_eq!(broken("# Y\n[a](server/a.md#who-when) [b](#y) [c](https://z/)"), none);
    assert_eq!(broken("[a](server/a.md#what) [d](d.md)"), ["server/a.md#what", "d.md"]);
    assert_eq!(make_targets("`make run KEEP=1; make test`, make it").len(), 2);
}
