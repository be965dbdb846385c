//! A killed process loses nothing that it had acknowledged.
//!
//! Each test starts its own binary again as the victim, with a folder in the variable [`FOLDER`]. The victim reports on its
//! standard output, and is killed with SIGKILL at random moments that depend on a seed.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use openraft::EntryPayload;
use openraft::storage::RaftLogStorage;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::super::Options;
use super::kit::{Store, blank, folder, id, options, replay, replayed, work};
use crate::types::{Entry, LogId, TypeConfig};

/// Environment variable with the folder of the victim.
const FOLDER: &str = "QUORATE_CRASH_FOLDER";
const KILLS: u64 = 25;
const VICTIM: &str = "storage::tests::crash::victim_of_a_kill";
const INSTALLER: &str = "storage::tests::crash::victim_of_installations";

/// Runs a victim until it has printed `reports` lines that begin with `word`, waits for `after`, and kills it. Returns all
/// printed lines.
fn kill(victim: &str, folder: &Path, word: &str, reports: usize, after: Duration) -> Vec<String> {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", victim, "--ignored", "--nocapture", "--test-threads=1"])
        .env(FOLDER, folder)
        // It is killed before it can delete its temporary files.
        .env("TMPDIR", folder)
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut reported = Vec::new();
    let mut left = reports;
    while left > 0 {
        let line = lines.next().expect("the victim ended by itself");
        left -= usize::from(line.starts_with(word));
        reported.push(line);
    }
    let rest = std::thread::spawn(move || lines.collect::<Vec<_>>());
    std::thread::sleep(after);
    child.kill().unwrap();
    child.wait().unwrap();
    reported.extend(rest.join().unwrap());
    reported
}

fn number(line: &str, word: &str) -> Option<u64> {
    line.strip_prefix(word)?.trim().parse().ok()
}

/// Everything happens often, so that the process is killed in every kind of operation.
fn busy() -> Options {
    let checkpoint_interval = Duration::from_millis(3);
    Options { checkpoint_interval, log_tail_bytes: 4_000, log_write_buffer: 64 << 10, ..options() }
}

#[tokio::test]
async fn acknowledged_entries_survive_kills() {
    let folder = folder();
    let mut seed = StdRng::seed_from_u64(7);
    // A replica that is never killed.
    let mut never_stopped = quorate_state::State::new();
    let (mut applied, mut acknowledged) = (0, 0);
    let (mut purged, mut checkpointed, mut cut) = (0, 0, 0);
    for round in 0..KILLS {
        let (reports, after) = (seed.random_range(1..120), seed.random_range(0..20_000));
        let after = Duration::from_micros(after);
        let lines = kill(VICTIM, folder.path(), "ack", reports, after);
        // From all rounds so far: what survived once must survive again.
        let reported = lines.iter().rev().find_map(|line| number(line, "ack"));
        acknowledged = acknowledged.max(reported.unwrap_or(0));
        let vote = lines.iter().rev().find_map(|line| number(line, "vote")).unwrap();
        cut += lines.iter().filter(|line| line.starts_with("cut")).count();

        let mut store = Store::open(folder.path(), options()).unwrap();
        let (found_vote, last) = store.log.position();
        assert!(found_vote.unwrap().leader_id.term >= vote, "round {round}: vote {vote} is lost");
        let last = last.map_or(0, |last| last.index);
        assert!(
            last >= acknowledged,
            "round {round}: {acknowledged} is lost, the log ends at {last}"
        );

        let from = store.state.applied().map_or(0, |id| id.index + 1);
        checkpointed += u64::from(from > 0);
        purged += u64::from(store.log.first_index() > 0);
        let entries = store.entries(from..=acknowledged).await;
        for entry in &entries {
            assert!(*entry == work(1, entry.log_id.index), "round {round}: {:?}", entry.log_id);
        }
        store.apply(entries).await.unwrap();
        let reached = store.state.applied().map_or(0, |id| id.index);
        assert!(reached >= acknowledged);
        for index in applied..=reached {
            replay(&mut never_stopped, &work(1, index));
        }
        applied = applied.max(reached + 1);
        assert_eq!(store.digest(), never_stopped.digest(), "round {round}, at {reached}");
    }
    let counts =
        format!("{applied} entries, {checkpointed} checkpoints, {purged} purges, {cut} cuts");
    assert!(applied > 500 && checkpointed > 15 && purged > 15 && cut > 15, "too tame: {counts}");
}

/// Appends, applies, purges and truncates until it is killed.
#[tokio::test]
#[ignore = "another test runs it as a child process"]
async fn victim_of_a_kill() {
    let folder = std::env::var_os(FOLDER).expect("the parent names a folder");
    end_of_the_harness_line();
    let mut store = Store::open(Path::new(&folder), busy()).unwrap();
    let term = store.log.position().0.map_or(1, |vote| vote.leader_id.term + 1);
    store.vote(term).await;
    println!("vote {term}");
    let mut next = recover(&mut store).await;
    loop {
        // Entries without a majority, which another leader replaces.
        if next % 5 == 0 && next > 0 {
            store.append(vec![blank(1, next), blank(1, next + 1)]).await.unwrap();
            store.truncate_after(Some(id(1, next - 1))).await.unwrap();
            println!("cut {next}");
        }
        let burst = next % 7 + 1;
        let mut flushed = Vec::new();
        for index in next..next + burst {
            let wait = store.queue(vec![work(1, index)]).await;
            flushed.push((index, wait));
        }
        // A majority has them, so they are applied before they are synced here.
        store.apply((next..next + burst).map(|index| work(1, index)).collect()).await.unwrap();
        for (index, wait) in flushed {
            wait.await.unwrap();
            println!("ack {index}");
        }
        RaftLogStorage::<TypeConfig>::save_committed(&mut store.log, Some(id(1, next)))
            .await
            .unwrap();
        next += burst;
        let checkpoint = store.state.checkpoint_index();
        if checkpoint > 10 {
            store.purge(id(1, checkpoint - 10)).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_full_disk_stops_the_acknowledgements_and_loses_none() {
    let folder = folder();
    drop(Store::fresh(folder.path()));
    // Files cannot grow beyond 64 KiB. Further writes fail as on a full disk.
    let script = "trap '' XFSZ; ulimit -f 128; exec \"$0\" --exact \"$1\" --ignored --nocapture";
    let output = Command::new("sh")
        .args(["-c", script])
        .arg(std::env::current_exe().unwrap())
        .arg("storage::tests::crash::victim_of_a_full_disk")
        .env(FOLDER, folder.path())
        .env("TMPDIR", folder.path())
        .output()
        .unwrap();
    let output = String::from_utf8(output.stdout).unwrap();
    let acknowledged = output.lines().filter_map(|line| number(line, "ack")).max().unwrap();
    assert!(output.contains("\nrefused all\n"), "{output}");
    let mut store = Store::fresh(folder.path());
    let entries = store.entries(..=acknowledged).await;
    let expected: Vec<Entry> = (0..=acknowledged).map(|index| work(1, index)).collect();
    assert!(entries == expected, "something up to {acknowledged} is lost");
}

/// Appends until the disk is full, and checks that nothing is acknowledged after that.
#[tokio::test]
#[ignore = "another test runs it as a child process"]
async fn victim_of_a_full_disk() {
    let folder = std::env::var_os(FOLDER).expect("the parent names a folder");
    end_of_the_harness_line();
    let mut store = Store::open(Path::new(&folder), options()).unwrap();
    store.vote(1).await;
    let mut index = 0;
    let error = loop {
        match store.append(vec![work(1, index)]).await {
            Ok(()) => println!("ack {index}"),
            Err(error) => break error,
        }
        index += 1;
    };
    assert!(error.to_string().contains("cannot write the log"), "{error}");
    assert!(store.log.failed().borrow().is_some());
    for _ in 0..3 {
        index += 1;
        store.append(vec![work(1, index)]).await.unwrap_err();
        let vote = crate::types::Vote::new(9, 1);
        RaftLogStorage::<TypeConfig>::save_vote(&mut store.log, &vote).await.unwrap_err();
        store.log.barrier().await.unwrap_err();
    }
    println!("refused all");
}

/// Truncates entries without a majority, applies the rest, and returns the next index.
async fn recover(store: &mut Store) -> u64 {
    let from = store.state.applied().map_or(0, |id| id.index + 1);
    let mut entries: Vec<Entry> = store.entries(from..).await;
    let blank = entries.iter().position(|entry| entry.payload == EntryPayload::Blank);
    if let Some(blank) = blank {
        let before: Option<LogId> = entries[blank].log_id.index.checked_sub(1).map(|i| id(1, i));
        store.truncate_after(before).await.unwrap();
        entries.truncate(blank);
    }
    store.apply(entries).await.unwrap();
    store.state.applied().map_or(0, |id| id.index + 1)
}

#[tokio::test]
async fn a_killed_installation_leaves_the_old_or_the_new_state() {
    let folder = folder();
    let mut seed = StdRng::seed_from_u64(11);
    let known = [replayed(ENDS[0]), replayed(ENDS[1])];
    let mut found = [0, 0];
    let mut installed = 0;
    for round in 0..KILLS {
        let (reports, after) = (seed.random_range(1..4), seed.random_range(0..40_000));
        let after = Duration::from_micros(after);
        let lines = kill(INSTALLER, folder.path(), "installed", reports, after);
        installed += lines.iter().filter(|line| line.starts_with("installed")).count();
        let last = lines.iter().rev().find_map(|line| number(line, "installed")).unwrap();
        let store = Store::open(folder.path(), options()).unwrap();
        let which = known.iter().position(|digest| *digest == store.digest());
        let which = which.unwrap_or_else(|| panic!("round {round}: neither the old nor the new"));
        // The last reported snapshot, or the next one.
        found[which] += usize::from(ENDS[which] != last);
        assert_eq!(store.state.applied(), Some(id(1, ENDS[which])));
        let folders = std::fs::read_dir(folder.path().join("state")).unwrap().count();
        assert!(folders <= 4, "round {round}: {folders} folders are left");
    }
    assert!(installed > 30, "too tame: {installed} installations, {found:?} unreported");
}

/// Log indexes of the two snapshots.
const ENDS: [u64; 2] = [30, 60];

/// Installs two snapshots in turn until it is killed.
#[tokio::test]
#[ignore = "another test runs it as a child process"]
async fn victim_of_installations() {
    let target = std::env::var_os(FOLDER).expect("the parent names a folder");
    end_of_the_harness_line();
    let mut sources = Vec::new();
    for end in ENDS {
        let (folder, mut source) = Store::temporary();
        source.commit((0..=end).map(|index| work(1, index)).collect()).await;
        sources.push((end, source.snapshot().await, source, folder));
    }
    let mut store = Store::open(Path::new(&target), busy()).unwrap();
    store.vote(store.log.position().0.map_or(1, |vote| vote.leader_id.term + 1)).await;
    loop {
        for (end, snapshot, ..) in &sources {
            store.install(snapshot, 1 << 16).await;
            println!("installed {end}");
        }
    }
}

/// The test harness prints the beginning of a line before the test, and its end after it.
fn end_of_the_harness_line() {
    println!();
}
