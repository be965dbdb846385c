//! `quoratectl recover` with real replicas: one command after each kind of loss.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_client::Reason;
use quorate_proto::{sources, v1};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::worker::Worker;

use super::recovery::{CALL, Container, RANGE, pool, with_two_nodes};

/// Runs the command with a list of these nodes, and returns its result.
pub(crate) fn recover(cluster: &Cluster, nodes: &[&str], flags: &str) -> Result<String> {
    fs::write(
        cluster.folder().join("nodes"),
        String::from_iter(nodes.iter().map(|it| format!("local/{it}\n"))),
    )?;
    cluster.ctl_line(&format!("recover --yes --nodes nodes --agents-call-within 1s {flags}"))
}

const BOTH: &[&str] = &["worker-1", "worker-2"];

pub(super) fn back_up(cluster: &Cluster, flags: &str) -> Result<()> {
    fs::create_dir_all(cluster.folder().join("kept"))?;
    cluster.ctl_line(&format!("backup rotate kept {flags}")).map(drop)
}

pub(crate) async fn lose(cluster: &mut Cluster, replicas: &[usize]) -> Result<()> {
    replicas.iter().try_for_each(|i| cluster.wipe(*i))?;
    replicas.iter().try_for_each(|i| cluster.restart(*i))?;
    for i in replicas {
        cluster.wait_for_answer(*i).await?;
    }
    Ok(())
}

/// Checks that all replicas are voters, and that new pods get exactly the addresses that no running pod has.
async fn assert_whole(cluster: &Cluster, worker: &Worker, running: &[Container]) -> Result<()> {
    cluster.ready().await?;
    let mut used = BTreeSet::from_iter(running.iter().map(|it| it.address.clone()));
    let mut next = until("an address", PATIENCE, async || worker.plugin.add("new")).await.ok();
    while let Some(address) = next {
        ensure!(used.insert(address.clone()), "G1: {address} is given to two containers");
        next = worker.plugin.add(&format!("new-{}", used.len())).ok();
    }
    ensure!(used.len() == 6, "{used:?} of {RANGE}, which has six");
    for i in 0..cluster.size() {
        cluster.voter_id(i).await?;
    }
    cluster.agreement().await.map(drop)
}

pub(super) async fn inspect(cluster: &Cluster, i: usize) -> Result<v1::InspectResponse> {
    Ok(cluster
        .client()
        .only(cluster.endpoint(i))
        .inspect(v1::InspectRequest::default(), CALL)
        .await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_newest_settings_and_the_older_addresses_of_a_silent_node_are_loaded() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let of_silent = Container::start(&two, "b")?;
    back_up(&cluster, "")?;
    let running = [of_silent, Container::start(&one, "a")?];
    cluster.create_pool("green", "10.21.0.0/24").await?;
    back_up(&cluster, "--settings")?;
    drop(two);
    lose(&mut cluster, &[0, 1, 2]).await?;

    ensure!(recover(&cluster, BOTH, "--backups kept --dry-run")?.contains("nothing was changed"));
    ensure!(inspect(&cluster, 0).await?.disk() == v1::DiskContent::Empty);
    let stopped =
        recover(&cluster, BOTH, "--backups kept --wait 1s").err().context("a node is silent")?;
    ensure!(format!("{stopped:#}").contains("--skip-silent"), "{stopped:#}");
    let formed = inspect(&cluster, 0).await?.replica;
    until_contains("done", async || cluster.ctl_line("recovery status")).await?;
    let done = recover(&cluster, BOTH, "--backups kept --wait 1s --skip-silent")?;
    ensure!(done.contains("local/worker-2") && !done.contains("local/worker-1"), "{done}");
    ensure!(inspect(&cluster, 0).await?.replica == formed, "the backups were loaded again");
    ensure!(cluster.ctl_line("pool list")?.contains("green"));
    ensure!(allocated::addresses(cluster.client()).await?.len() == 2);
    cluster.ctl_line("recovery skip-node local/worker-2 --force --yes")?;
    assert_whole(&cluster, &one, &running).await?;
    ensure!(recover(&cluster, BOTH, "--backups kept")?.contains("nothing to recover"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_that_went_with_the_disks_is_not_blamed_on_its_limits() -> Result<()> {
    let (mut cluster, _one, _two) = with_two_nodes().await?;
    let events = cluster.client().list_events(Default::default(), CALL).await?.events;
    let at_wall_ms = events.last().context("no event")?.wall_ms;
    back_up(&cluster, "--settings")?;
    lose(&mut cluster, &[0, 1, 2]).await?;
    recover(&cluster, BOTH, "--backups kept")?;
    let request =
        v1::GetAddressRequest { address: "10.20.0.1".into(), at_wall_ms, ..Default::default() };
    let said = cluster.client().get_address(request, CALL).await.unwrap_err().to_string();
    ensure!(said.contains("the cluster has lost them") && !said.contains("limit"), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_is_loaded_and_a_disk_that_returns_joins() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    back_up(&cluster, "")?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];
    cluster.create_pool("green", "10.21.0.0/24").await?;
    cluster.agreement().await?;
    cluster.kill(0)?;
    let old = cluster.copy_disk(0, "old")?;
    lose(&mut cluster, &[0, 1]).await?;

    recover(&cluster, BOTH, "--backups kept")?;
    ensure!(cluster.ctl_line("pool list")?.contains("green"));
    cluster.ready().await?;
    let before = cluster.voter_id(0).await?;
    cluster.restore_disk(0, &old)?;
    cluster.restart(0)?;
    until("the old disk to join", PATIENCE, async || {
        ensure!(cluster.voter_id(0).await? != before && inspect(&cluster, 0).await?.kept.is_none());
        anyhow::Ok(())
    })
    .await?;
    assert_whole(&cluster, &one, &running).await
}

#[tokio::test(flavor = "multi_thread")]
async fn two_replicas_recover_without_a_backup_and_the_third_joins_later() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];
    cluster.wipe(0)?;
    cluster.kill(2)?;
    lose(&mut cluster, &[1]).await?;
    let refusal = |cluster: &Cluster| {
        recover(cluster, BOTH, "").err().map(|it| format!("{it:#}")).unwrap_or_default()
    };
    ensure!(refusal(&cluster).contains("do not answer: quorate-0, quorate-2"));
    lose(&mut cluster, &[2]).await?;
    ensure!(refusal(&cluster).contains("--without-backup"));
    let empty_list = recover(&cluster, &[], "--without-backup").err().context("no list")?;
    ensure!(format!("{empty_list:#}").contains("it names no node"), "{empty_list:#}");
    ensure!(recover(&cluster, BOTH, "--without-backup")?.contains("Create your pools"));
    pool(&cluster).await?;
    cluster.restart(0)?;
    assert_whole(&cluster, &one, &running).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_loaded_into_a_cluster_that_was_initialized_first() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    pool(cluster).await?;
    let worker = Worker::start(cluster, "worker-1", RANGE).await?;
    let running = [Container::start(&worker, "a")?];
    back_up(cluster, "--settings")?;
    lose(cluster, &[0]).await?;
    cluster.ctl_line("cluster init")?;
    cluster.create_pool("green", "10.21.0.0/24").await?;

    recover(cluster, &["worker-1"], "--backups kept")?;
    let pools = cluster.ctl_line("pool list")?;
    ensure!(pools.contains("blue") && pools.contains("green"), "{pools}");
    assert_whole(cluster, &worker, &running).await
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_settings_are_loaded_over_old_volumes_by_two_callers_at_once() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    cluster.for_all(Cluster::kill)?;
    let copies = [0, 1, 2].map(|i| cluster.copy_disk(i, &format!("copy-{i}")));
    cluster.restart_all().await?;
    cluster.ready().await?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];
    cluster.create_pool("green", "10.21.0.0/24").await?;
    back_up(&cluster, "--settings")?;
    for (i, copy) in copies.into_iter().enumerate() {
        cluster.restore_disk(i, &copy?)?;
    }
    cluster.restart_all().await?;
    until_contains("the cluster is recovering", async || cluster.ctl_line("recovery status"))
        .await?;

    recover(&cluster, BOTH, "--dry-run")?;
    let line = "recover --yes --nodes nodes --backups kept";
    let results = std::thread::scope(|scope| {
        [(); 2].map(|()| scope.spawn(|| cluster.ctl_line(line))).map(|it| it.join())
    });
    for result in results {
        result.ok().context("a panic")??;
    }
    ensure!(cluster.ctl_line("pool list")?.contains("green"));
    assert_whole(&cluster, &one, &running).await
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_settings_are_loaded_over_an_old_volume_whose_log_has_passed_them() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    let head = async |cluster: &Cluster| inspect(cluster, 0).await?.state.context("no state");
    cluster.kill(0)?;
    let copy = cluster.copy_disk(0, "copy")?;
    // The old volume runs first, so that the lost time can be made longer on any machine.
    cluster.restart_all().await?;
    for number in 0..12 {
        cluster.create_pool(&format!("p{number}"), &format!("10.9.{number}.0/24")).await?;
    }
    let old_head = head(cluster).await?;
    cluster.kill(0)?;
    let old = cluster.copy_disk(0, "old")?;

    cluster.restore_disk(0, &copy)?;
    cluster.restart_all().await?;
    pool(cluster).await?;
    cluster.create_pool("red", "10.22.0.0/24").await?;
    tokio::time::sleep(Duration::from_nanos(old_head.clock_ns)).await;
    cluster.create_pool("green", "10.21.0.0/24").await?;
    let kept = head(cluster).await?;
    back_up(cluster, "--settings")?;
    let index = |head: &v1::BackupHead| head.revision.map(|it| it.index);
    ensure!(index(&head(cluster).await?) < index(&old_head));

    cluster.restore_disk(0, &old)?;
    cluster.restart_all().await?;
    let answer = cluster
        .client()
        .backup_settings(sources::request_of_controller(Some(&kept)), PATIENCE)
        .await;
    ensure!(answer.err().and_then(|it| it.reason) == Some(Reason::Recovering));
    recover(cluster, &["a"], "--backups kept --wait 1s --skip-silent")?;
    ensure!(cluster.ctl_line("pool list")?.contains("green"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_replaces_a_cluster_that_has_a_majority_of_its_disks() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    pool(&cluster).await?;
    cluster.agreement().await?;
    let incarnation = cluster.status(0).await?.header.context("no header")?.incarnation;
    let closed =
        cluster.client().close_recovery(v1::CloseRecoveryRequest { incarnation }, CALL).await;
    ensure!(closed.is_err_and(|it| it.reason == Some(Reason::RevisionMismatch)));

    // One disk is lost, and another is only down.
    cluster.kill(1)?;
    lose(&mut cluster, &[2]).await?;
    let [survivor, empty] = [0, 2].map(|i| cluster.client().only(cluster.endpoint(i)));
    let ids = [inspect(&cluster, 0).await?.replica, inspect(&cluster, 2).await?.replica];
    let set_aside =
        survivor.set_data_aside(v1::SetDataAsideRequest { replica: ids[0].clone() }, CALL).await;
    ensure!(set_aside.is_err_and(|it| it.reason == Some(Reason::RevisionMismatch)));
    for named in [&ids[..], &ids[1..]] {
        let request = v1::FormClusterRequest {
            replicas: named.iter().flatten().cloned().collect(),
            backups: Vec::new(),
        };
        ensure!(
            empty
                .form_cluster(request, CALL)
                .await
                .is_err_and(|it| it.reason == Some(Reason::RevisionMismatch))
        );
    }
    ensure!(
        recover(&cluster, BOTH, "--without-backup")
            .is_err_and(|it| format!("{it:#}").contains("do not answer: quorate-1"))
    );
    cluster.restart(1)?;
    cluster.ready().await?;
    ensure!(cluster.ctl_line("pool list")?.contains("blue"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_copy_of_a_request_forms_no_cluster() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    lose(cluster, &[0]).await?;
    let request = v1::FormClusterRequest {
        replicas: Vec::from_iter(inspect(cluster, 0).await?.replica),
        backups: Vec::new(),
    };
    let replica = cluster.client().only(cluster.endpoint(0));
    replica.form_cluster(request.clone(), CALL).await?;
    for _ in 0..2 {
        ensure!(
            replica
                .form_cluster(request.clone(), CALL)
                .await
                .is_err_and(|it| it.reason == Some(Reason::RevisionMismatch))
        );
        lose(cluster, &[0]).await?;
    }
    Ok(())
}

const BY_HAND: &str = "recover --backups kept --wait 3s --agents-call-within 1s";

/// `quoratectl` with these arguments on a terminal.
pub(super) fn on_terminal(cluster: &Cluster, arguments: &str) -> Command {
    let ctl = cluster.ctl_command();
    let words = [ctl.get_program()]
        .into_iter()
        .chain(ctl.get_args())
        .map(|it| format!("'{}' ", it.display()));
    let line = String::from_iter(words) + arguments;
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--command", &line, "/dev/null"]).current_dir(cluster.folder());
    terminal.envs(ctl.get_envs().filter_map(|(name, value)| Some((name, value?))));
    terminal
}

/// Runs the command on a terminal, and types these lines. Returns all that was printed.
fn recover_by_hand(cluster: &Cluster, answers: &str) -> Result<String> {
    let file = cluster.folder().join("answers");
    fs::write(&file, answers)?;
    Ok(String::from_utf8(
        on_terminal(cluster, BY_HAND).stdin(fs::File::open(file)?).output()?.stdout,
    )?)
}

/// Loses the disk, and answers until the command asks whether to finish. Returns its keyboard and the file of its screen.
async fn at_the_last_question(cluster: &mut Cluster) -> Result<(Child, ChildStdin, PathBuf)> {
    pool(cluster).await?;
    cluster.allocate("a", "blue", "web").await?;
    back_up(cluster, "")?;
    lose(cluster, &[0]).await?;
    let screen = cluster.folder().join("screen");
    let mut terminal = on_terminal(cluster, BY_HAND)
        .stdin(Stdio::piped())
        .stdout(fs::File::create(&screen)?)
        .spawn()?;
    let mut keys = terminal.stdin.take().context("no input")?;
    keys.write_all(b"recover\nunknown\n")?;
    until_contains("or type finish", async || Ok(fs::read_to_string(&screen)?)).await?;
    Ok((terminal, keys, screen))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answers_of_a_person_outlast_the_loss_of_the_leader() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    let (mut terminal, mut keys, screen) = at_the_last_question(cluster).await?;
    let shown = async || Ok(fs::read_to_string(&screen)?);
    cluster.kill(0)?;
    keys.write_all(b"finish\n")?;
    until_contains("to have a leader again", shown).await?;
    cluster.restart(0)?;
    until_contains("only after a probe: local/a.", shown).await?;
    drop(keys);
    ensure!(terminal.wait()?.success());

    // Without a list, nobody has seen the nodes.
    lose(cluster, &[0]).await?;
    let flags = "--backups kept --wait 1s --agents-call-within 1s --skip-silent";
    let refused =
        cluster.ctl_line(&format!("recover --yes {flags}")).err().context("it has ended")?;
    ensure!(format!("{refused:#}").contains("all nodes with pods: local/a. Write"), "{refused:#}");
    ensure!(cluster.ctl_line("recovery status")?.contains("the cluster is recovering"));
    recover(cluster, &["a"], "--backups kept --wait 1s --skip-silent")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answers_of_a_person_do_not_finish_the_next_recovery() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    let (mut terminal, mut keys, screen) = at_the_last_question(cluster).await?;
    let shown = async || Ok(fs::read_to_string(&screen)?);

    lose(cluster, &[0]).await?;
    let waits = recover(cluster, &["a"], "--backups kept --wait 1s");
    ensure!(waits.is_err_and(|it| format!("{it:#}").contains("have not reported")));
    keys.write_all(b"finish\n")?;
    until_contains("has changed meanwhile", shown).await?;
    ensure!(cluster.ctl_line("recovery status")?.contains("the cluster is recovering"));
    keys.write_all(b"unknown\nfinish\n")?;
    until_contains("only after a probe: local/a.", shown).await?;
    drop(keys);
    ensure!(terminal.wait()?.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_confirms_and_says_what_became_of_each_silent_node() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    pool(cluster).await?;
    for node in ["a", "b"] {
        cluster.allocate(node, "blue", "web").await?;
    }
    back_up(cluster, "")?;
    lose(cluster, &[0]).await?;
    let too_short = cluster.ctl_line("recover --yes --backups kept --wait 34s --skip-silent");
    ensure!(too_short.is_err_and(|it| format!("{it:#}").contains("at least 35s")));
    ensure!(recover_by_hand(cluster, "yes\n")?.contains("nothing was done"));
    ensure!(inspect(cluster, 0).await?.disk() == v1::DiskContent::Empty);

    // An empty line does not finish. The person then remembers a third node, and is asked again about all.
    let printed = recover_by_hand(
        cluster,
        "recover\nunknown\nunknown\n\nlocal/c\nperhaps\nDead\nunknown\nunknown\nfinish\n",
    )?;
    ensure!(printed.contains("only after a probe: local/b, local/c."), "{printed}");
    ensure!(printed.contains("all nodes with pods: local/a, local/b."), "{printed}");
    ensure!(!printed.contains("takeover") && !printed.contains("virtual machine"), "{printed}");
    ensure!(cluster.ctl_line("address list -o name")?.trim() == "10.20.0.2");

    lose(cluster, &[0]).await?;
    recover(cluster, &["a", "b"], "--backups kept --wait 1s --dead local/b --skip-silent")?;
    ensure!(cluster.ctl_line("address list -o name")?.trim() == "10.20.0.1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_and_console_name_the_command_and_show_the_progress() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    pool(cluster).await?;
    cluster.allocate("a", "blue", "web").await?;
    back_up(cluster, "")?;
    lose(cluster, &[0]).await?;
    let console = Console::start(cluster, &["--no-browser"]).await?;
    let both_say = async |part: &str| {
        let doctor = String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?;
        let page = console.get("").await?.1;
        for (text, command) in [(doctor, "run: quoratectl recover"), (page, "<span>recover</span>")]
        {
            ensure!(text.contains(part) && text.contains(command), "{text}");
        }
        Ok(())
    };
    both_say("disks are lost").await?;
    ensure!(recover(cluster, &["a"], "--backups kept --wait 1s").is_err());
    both_say("0 of 1 node reported, waiting for local/a").await
}
