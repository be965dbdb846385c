//! Scenarios: prose, commands and their expected output, one file for each subject, in
//! `../scenarios/*.snap`.
//!
//! A file is its own snapshot, and consists of paragraphs. One with a line `----` has commands above it and their output
//! below; all others are prose. `INSTA_UPDATE=always cargo test -p quorate-state scenarios`
//! rewrites the output: check the difference before you commit it. The commands are described in
//! `scenario/command.rs`.

use std::fs;

use crate::recordings::Tape;
use crate::scenario::Runner;

/// The text of a scenario with the present output.
fn answered(text: &str) -> String {
    let _tape = Tape::start();
    let mut runner = Runner::new();
    let paragraphs: Vec<String> = text
        .trim_end()
        .split("\n\n")
        .map(|paragraph| {
            let lines: Vec<&str> = paragraph.trim_matches('\n').lines().collect();
            let Some(rule) = lines.iter().position(|line| *line == "----") else {
                return lines.join("\n");
            };
            let mut out: Vec<String> = lines[..=rule].iter().map(|l| (*l).to_owned()).collect();
            for line in &lines[..rule] {
                out.extend(runner.run(line).lines().map(str::to_owned));
            }
            out.join("\n")
        })
        .collect();
    paragraphs.join("\n\n") + "\n"
}

#[test]
fn a_pool_remembers_256_ranges_and_forgets_only_unused_ones() {
    let mut runner = Runner::new();
    let allocate = |runner: &mut Runner, n: usize| {
        let part = format!("10.{}.{}", n / 256, n % 256);
        let range = format!("range=10.0.0.0/8 first={part}.1 last={part}.9");
        let answer = runner.run(&format!("allocate container=c{n} network=n{n} {range}"));
        assert!(answer.contains(&format!("{part}.1")), "{answer}");
    };
    (0..300).for_each(|n| allocate(&mut runner, n));
    let ranges = runner.run("ranges");
    assert!(ranges.lines().count() == 256 && !ranges.contains("n256 "), "{ranges}");
    (0..256).for_each(|n| drop(runner.run(&format!("release container=c{n} network=n{n}"))));
    allocate(&mut runner, 300);
    assert_eq!(runner.run("ranges").trim_end(), "n300 10.1.44.1-10.1.44.9: 1 of 9 used");
}

#[test]
fn scenarios_answer_as_written() {
    let files = fs::read_dir("tests/scenarios").unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|path| path.extension().unwrap() == "snap").collect();
    assert!(!files.is_empty(), "no scenarios");
    for path in files {
        let text = fs::read_to_string(&path).unwrap();
        let (_header, scenario) = text.split_once("\n---\n").unwrap();
        let name = path.file_stem().unwrap().to_str().unwrap();
        insta::with_settings!({snapshot_path => "../scenarios", prepend_module_to_snapshot => false, omit_expression => true}, {
            insta::assert_snapshot!(name, answered(scenario));
        });
    }
}

#[test]
fn an_answer_that_differs_is_seen() {
    let text = "Prose.\n\nowners\n----\n10.0.0.1 somebody\n";
    assert_eq!(answered(text), "Prose.\n\nowners\n----\nnobody\n");
}
