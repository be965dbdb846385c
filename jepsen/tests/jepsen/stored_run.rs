//! Checks stored histories and their reports, without a cluster.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use quorate_jepsen::analyze::{self, ENDING, PLAN};
use quorate_jepsen::checker::Outcome;
use quorate_jepsen::ending::Ending;
use quorate_jepsen::history::call::{Answer, Call, Pool, Read, Refused, Revision, Stamp, Unknown};
use quorate_jepsen::history::event::{Event, Fault, Nemesis, Phase, Process, What};
use quorate_jepsen::history::owner::Owner;
use quorate_jepsen::history::store::Store;
use quorate_jepsen::plan::Plan;
use quorate_jepsen::report::results::Results;

const POOL: &str = "pool-0";

/// Builds a history with an event every 0.1 s and a new revision for each call.
#[derive(Default)]
struct Script {
    events: Vec<Event>,
    revision: u64,
}

impl Script {
    fn event(&mut self, process: Process, what: What) {
        let index = self.events.len() as u64;
        self.events.push(Event { index, time: (index + 1) * 100_000_000, process, what });
    }

    fn call(&mut self, client: u32, call: Call, end: impl FnOnce(Revision) -> What) {
        self.event(Process::Client(client), What::Invoke(call));
        self.revision += 1;
        let end = end(Revision { index: self.revision, position: 0 });
        self.event(Process::Client(client), end);
    }

    fn pool(&mut self) {
        let pool =
            Pool { name: POOL.to_owned(), cidr: "10.0.0.0/29".to_owned(), ..Pool::default() };
        self.call(0, Call::CreatePool { pool }, |revision| {
            What::Ok(Answer::CreatePool { revision })
        });
    }

    fn allocate(&mut self, client: u32, end: impl FnOnce(Revision) -> What) {
        let owner = owner(client);
        let stamp = Stamp { epoch: 1, at: u64::from(client) + 1 };
        let call = Call::Allocate {
            owner,
            slots: vec![vec![POOL.to_owned()]],
            requested: Vec::new(),
            stamp,
            pod: String::new(),
        };
        self.call(client, call, end);
    }

    fn list(&mut self, owners: &[(&str, u32)]) {
        let owners = owners
            .iter()
            .map(|(address, client)| ((*address).to_owned(), owner(*client)))
            .collect();
        let call = Call::List { pool: POOL.to_owned(), read: Read::default() };
        self.call(0, call, |revision| What::Ok(Answer::List { revision, owners }));
    }

    fn fault(&mut self, phase: Phase, in_force: bool) {
        let fault = Fault {
            fault: "kill-leader".to_owned(),
            number: 0,
            phase,
            targets: vec!["quorate-1".to_owned()],
            evidence: "quorate-1 <was> killed".to_owned(),
            in_force,
        };
        self.event(Process::Nemesis(Nemesis::Nemesis), What::Fault(fault));
    }
}

fn owner(client: u32) -> Owner {
    Owner::new("node-0", "net", &format!("container-{client}"), "eth0")
}

fn assigned(address: &str) -> impl FnOnce(Revision) -> What {
    let addresses = vec![address.to_owned()];
    move |revision| What::Ok(Answer::Allocate { revision, addresses, fresh: true })
}

fn plan() -> Plan {
    Plan {
        workload: "allocate".to_owned(),
        nemesis: vec!["kill-leader".to_owned()],
        seed: 42,
        seconds: 3,
        rate: 10,
        replicas: 3,
        overlap: 1,
        ..Plan::default()
    }
}

/// Two owners (the second one with the given address), a refusal, a call with unknown outcome, and a fault.
fn history(second: &str) -> Script {
    let mut script = Script::default();
    script.pool();
    script.fault(Phase::Begin, false);
    script.allocate(1, assigned("10.0.0.1"));
    script.allocate(2, assigned(second));
    script.fault(Phase::End, true);
    script.allocate(3, |_| {
        What::Fail(Refused {
            f: "allocate".to_owned(),
            reason: String::new(),
            decided: false,
            message: "no \"leader\"".to_owned(),
        })
    });
    script.allocate(4, |_| {
        What::Info(Unknown { f: "allocate".to_owned(), message: "deadline".to_owned() })
    });
    script.list(&[("10.0.0.1", 1), (second, 2)]);
    script
}

/// Writes the files of a run, except for results and reports.
fn store(folder: &Path, script: &Script, failed: Option<&str>) -> Result<()> {
    let store = Store::create(folder.to_owned())?;
    store.write_json(PLAN, &plan())?;
    store.write_history(&script.events)?;
    let ending = Ending {
        failed: failed.map(str::to_owned),
        events: script.events.len() as u64,
        ..Ending::default()
    };
    store.write_json(ENDING, &ending)
}

fn read(folder: &Path, name: &str) -> String {
    std::fs::read_to_string(folder.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[test]
fn a_history_without_its_last_lines_is_not_checked() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), &history("10.0.0.2"), None).unwrap();
    let path = folder.path().join("history.jsonl");
    let lines: Vec<String> =
        std::fs::read_to_string(&path).unwrap().lines().map(str::to_owned).collect();
    for kept in 0..lines.len() {
        std::fs::write(&path, lines[..kept].join("\n")).unwrap();
        let error = analyze::analyze(folder.path()).unwrap_err();
        assert!(error.to_string().contains("were recorded"), "{error:#}");
    }
}

#[test]
fn a_correct_history_is_valid_and_has_complete_reports() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), &history("10.0.0.2"), None).unwrap();
    let results = analyze::analyze(folder.path()).unwrap();
    assert_eq!(results.verdict, Outcome::Valid, "{}", results.text());
    assert_eq!(results.exit_code(), 0);
    let total = results.total();
    assert_eq!((total.ok, total.fail, total.info), (4, 1, 1));
    assert_eq!((results.faults.len(), results.in_force()), (1, 1));
    assert!(results.repeat.contains("--nemesis kill-leader --time 3 --seed 42 --rate 10"));

    let results: serde_json::Value =
        serde_json::from_str(&read(folder.path(), "results.json")).unwrap();
    assert_eq!(results["verdict"], "valid");
    assert_eq!(results["seed"], 42);
    assert_eq!(results["faults"][0]["evidence"], "quorate-1 <was> killed");
    let report = read(folder.path(), "report.html");
    let verdict = report.find("<h1>valid</h1>").expect("the verdict");
    for later in
        ["What was run", "Checkers", "quorate-1 &lt;was&gt; killed", "Calls over time", "--seed 42"]
    {
        assert!(report.find(later).expect(later) > verdict, "{later}");
    }
    for elsewhere in ["<script", "src=\"http", "href=\"http", "@import"] {
        assert!(!report.contains(elsewhere), "{elsewhere}");
    }
    for cell in ["<th>median wait</th>", "<td>kill-leader</td>"] {
        assert!(report.contains(cell), "{cell} is not in {report}");
    }
    let timeline = read(folder.path(), "timeline.html");
    assert!(timeline.contains("quorate-1 &lt;was&gt; killed") && timeline.contains("10.0.0.2"));
}

#[test]
fn a_duplicate_address_is_a_finding_with_links_to_its_operations() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), &history("10.0.0.1"), None).unwrap();
    let results = analyze::analyze(folder.path()).unwrap();
    assert_eq!(results.exit_code(), 1, "{}", results.text());
    assert!(results.broken().contains(&"G1".to_owned()), "{:?}", results.broken());
    let named = results.verdicts.iter().flat_map(|verdict| &verdict.findings);
    let operation = named.flat_map(|finding| &finding.operations).next().unwrap();
    let report = read(folder.path(), "report.html");
    assert!(report.contains("<h1>INVALID</h1>"));
    assert!(report.contains(&format!("timeline.html#op-{operation}")));
    assert!(read(folder.path(), "timeline.html").contains(&format!("id=\"op-{operation}\"")));
}

#[test]
fn analyze_returns_the_same_verdict_and_exit_code_again() {
    for (script, failed, code) in [
        (history("10.0.0.2"), None, 0),
        (history("10.0.0.1"), None, 1),
        (Script::default(), None, 2),
        (history("10.0.0.2"), Some("a host has disappeared"), 3),
        (history("10.0.0.1"), Some("a host has disappeared"), 1),
    ] {
        let folder = tempfile::tempdir().unwrap();
        store(folder.path(), &script, failed).unwrap();
        let first = analyze::analyze(folder.path()).unwrap();
        assert_eq!(first.exit_code(), code, "{}", first.text());
        std::fs::remove_file(folder.path().join("results.json")).unwrap();
        let ended = Command::new(env!("CARGO_BIN_EXE_quorate-jepsen"))
            .args(["analyze", "--output", "json"])
            .arg(folder.path())
            .output()
            .unwrap();
        assert_eq!(ended.status.code(), Some(i32::from(code)), "{ended:?}");
        let printed: Results = serde_json::from_slice(&ended.stdout).unwrap();
        assert_eq!(printed, first);
        let written: Results = serde_json::from_str(&read(folder.path(), "results.json")).unwrap();
        assert_eq!(written, first);
    }
}

#[test]
fn invalid_arguments_are_reported_as_a_failure_of_the_test() {
    let nowhere = tempfile::tempdir().unwrap();
    let nowhere = nowhere.path().to_str().unwrap();
    for arguments in [
        &["analyze", nowhere][..],
        &["test", "--workload", "nothing"],
        &["test", "--nemesis", "nothing"],
        &["test", "--replicas", "4"],
        &["test", "--option", "pods"],
    ] {
        let program = env!("CARGO_BIN_EXE_quorate-jepsen");
        let ended = Command::new(program).args(arguments).output().unwrap();
        assert_eq!(ended.status.code(), Some(3), "{arguments:?}: {ended:?}");
        assert!(!ended.stderr.is_empty(), "{arguments:?}");
    }
    let listed =
        Command::new(env!("CARGO_BIN_EXE_quorate-jepsen")).args(["test", "--list"]).output();
    let listed = listed.unwrap();
    assert!(listed.status.success(), "{listed:?}");
    let text = String::from_utf8(listed.stdout).unwrap();
    assert!(text.contains("allocate") && text.contains("kill-leader"), "{text}");
}
