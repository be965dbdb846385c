//! The help of every command, and the commands that messages of the whole project advise.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::fake::quoratectl;

/// The help of every command, by its words. That of the program itself has none.
async fn help_of_all() -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    // The help does not list the commands that only the chart runs.
    let mut left = ["", "controller", "hook"].map(str::to_owned).to_vec();
    while let Some(command) = left.pop() {
        let words = command.split_whitespace().chain(["--help"]).collect::<Vec<_>>();
        let ended = quoratectl(&words).await.assert_success();
        let (start, end) = if command.is_empty() {
            ("<COMMAND>\n", "\nOptions:")
        } else {
            ("\nCommands:\n", "\n\n")
        };
        let listed = ended.stdout.split(start).nth(1).and_then(|rest| rest.split(end).next());
        let listed = listed.unwrap_or_default().lines();
        // A line that goes on with a description is indented further.
        let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let names = names.filter(|name| !name.is_empty() && *name != "help");
        left.extend(names.map(|name| format!("{command} {name}").trim().to_owned()));
        all.insert(command, ended.stdout);
    }
    all
}

#[tokio::test]
async fn help_fits_a_terminal_of_80_columns() {
    let mut text = String::new();
    for (command, help) in help_of_all().await {
        for line in help.lines() {
            assert!(line.chars().count() <= 80, "{command}: {line}");
        }
        text.push_str(&format!("$ quoratectl {}\n{help}\n", format!("{command} --help").trim()));
    }
    assert!(text.contains("Back up and recover:\n  backup ") && !text.contains("\n  hook "));
    let same = quoratectl(&["help", "node", "retire"]).await.stdout;
    assert_eq!(same, quoratectl(&["node", "retire", "--help"]).await.stdout);
}

/// Files that have messages for operators.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            if !["tests", "target"].contains(&name) && !name.starts_with('.') {
                sources(&path, found);
            }
        } else if [".rs", ".sh", ".yaml", ".tpl", ".py"].iter().any(|end| name.ends_with(end)) {
            found.push(path);
        }
    }
}

/// Messages name commands as `quoratectl NOUN VERB --flag`, in backticks.
#[tokio::test]
async fn commands_that_messages_advise_exist_and_are_followed_by_a_test() {
    let all = help_of_all().await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    for folder in
        ["client", "ctl", "deploy", "netconf", "proto", "scripts", "server", "shim", "text", "tls"]
    {
        sources(&root.join(folder), &mut files);
    }
    let cases =
        std::fs::read_to_string(root.join("testbed/tests/system/advice/cases.yaml")).unwrap();
    let (mut count, mut advised) = (0, BTreeSet::new());
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        // Texts that go on in the next line of the source.
        let text = text.split("\\\n").map(str::trim_start).collect::<String>();
        let is_message = |at: usize| {
            let line = text[..at].rsplit('\n').next().unwrap().trim_start();
            !line.starts_with("//") && file.extension().is_some_and(|it| it == "rs")
        };
        for (at, start) in text.match_indices("`quoratectl ") {
            let advice = text[at + start.len()..].split('`').next().unwrap();
            let mut command = String::new();
            for word in advice.split_whitespace() {
                // Stands for any words, as in the first line of a module.
                if word.starts_with(['…', '{']) {
                    break;
                }
                let next = format!("{command} {word}").trim().to_owned();
                if let Some(flag) = word.strip_prefix("--") {
                    let flag = format!("--{}", flag.split('=').next().unwrap());
                    let known = [&all[&command], &all[""]].iter().any(|help| help.contains(&flag));
                    assert!(known, "{}: `quoratectl {advice}`: no {flag}", file.display());
                } else if all.contains_key(&next) {
                    command = next;
                } else {
                    let has_verbs = command.is_empty() || all[&command].contains("\nCommands:\n");
                    let is_verb = !has_verbs || command == "backup";
                    assert!(is_verb, "{}: `quoratectl {advice}`: no {next}", file.display());
                }
            }
            count += 1;
            if is_message(at) {
                advised.insert(format!("quoratectl {command}"));
            }
        }
        for program in ["helm", "kubectl", "quorate", "quorate-agent", "quorate-server"] {
            for (at, start) in text.match_indices(&format!("`{program} ")) {
                let mut words = text[at + start.len()..].split([' ', '`']);
                let verb = words.find(|word| !word.starts_with(['-', '{'])).unwrap();
                advised.extend(is_message(at).then(|| format!("{program} {verb}")));
            }
        }
        for page in text.split("docs/operate/").skip(1) {
            let page = page.split(".md").next().unwrap();
            let path = root.join(format!("docs/operate/{page}.md"));
            assert!(path.is_file(), "{}: no {}", file.display(), path.display());
        }
    }
    assert!(count > 30, "{count}");
    // As the beginning of an advice, a key or an item of a list.
    advised.retain(|command| {
        !["[", "\n  ", "- "].iter().any(|it| cases.contains(&format!("{it}{command}")))
    });
    assert!(advised.is_empty(), "add these to the cases of advice: {advised:?}");
}
