//! Backups in a folder, and in a model of S3. `make e2e` has a real service.

use std::fs;

use quorate_testbed::cluster::{Cluster, Config};
use serde_json::Value;

use super::site::Site;

async fn site(flag: &str) -> Site {
    let config = Config { replicas: 1, arguments: vec![flag.to_owned()], ..Config::default() };
    let site = Site::on(Cluster::start(config).await.unwrap(), &[]).await;
    fs::create_dir(site.cluster.folder().join("kept")).unwrap();
    site
}

fn names(site: &Site) -> Vec<String> {
    let list = site.expect("backup list kept -o json", 0, "");
    list["backups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| one["name"].as_str().unwrap().to_owned())
        .collect()
}

fn check(site: &Site) -> Value {
    let output = site.command("doctor -o json").output().unwrap();
    let checks = serde_json::from_slice::<Value>(&output.stdout).unwrap()["checks"].take();
    checks.as_array().unwrap().iter().find(|one| one["check"] == "backups").unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_oldest_backups_of_the_same_cluster_are_deleted() {
    let mut site = site("--backup-max-age-s=3600").await;
    let kept = site.cluster.folder().join("kept");
    site.expect("backup rotate missing", 1, "missing: no such folder");
    site.expect("backup s3://bucket/file", 2, "backup rotate");
    site.expect("backup fetch kept file", 1, "has no backups");
    assert_eq!(check(&site)["summary"], "the first one is not due yet");
    fs::write(kept.join("quorate-by-hand.backup"), "mine").unwrap();
    site.expect("backup rotate kept --keep 2", 0, "");
    let first = names(&site).remove(0);
    site.expect("backup rotate kept --keep 2", 0, "");
    site.start("web").unwrap();
    site.expect("backup rotate kept --keep 2", 0, &format!("deleted {first}"));
    assert_eq!((names(&site).len(), fs::read_dir(&kept).unwrap().count()), (2, 3));
    site.while_stopped(|_| ()).await;
    assert!(check(&site)["summary"].as_str().unwrap().starts_with("the newest is"));

    assert_eq!(site.expect("backup fetch kept newest -o json", 0, "")["allocations"], 1);
    site.expect("backup fetch kept newest", 1, "newest exists");
    let (lost, file) = (names(&site), site.cluster.folder().join("newest").display().to_string());
    site.while_stopped(|cluster| {
        cluster.wipe(0).unwrap();
        cluster.run_subcommand(0, &["restore", "--from", &file]).unwrap();
    })
    .await;
    for _ in 0..2 {
        site.expect("backup rotate kept --keep 1", 0, "");
    }
    assert_eq!(names(&site)[1..], lost);
    site.expect("backup fetch kept again", 1, "several clusters");
    fs::write(kept.join(&lost[0]), "damaged").unwrap();
    site.expect(&format!("backup fetch kept again --name {}", lost[0]), 1, &lost[0]);
    site.expect(&format!("backup fetch kept/{} again", lost[1]), 0, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_emptied_file_pushes_out_no_backup_and_a_future_one_is_named() {
    let site = site("--backup-max-age-s=3600").await;
    let kept = site.cluster.folder().join("kept");
    (0..2).for_each(|_| drop(site.expect("backup rotate kept", 0, "")));
    let before = names(&site);
    fs::write(kept.join(&before[0]), "").unwrap();
    site.expect("backup rotate kept --keep 2", 0, "");
    assert_eq!(names(&site)[1..], before);
    site.expect(&format!("backup fetch kept file --name kept/{}", before[0]), 1, "add --name");
    site.expect(&format!("backup list kept/{}", before[0]), 2, "that is a file");
    site.expect("backup fetch kept missing/file", 1, "missing: no such folder");
    fs::rename(kept.join(&before[1]), kept.join(before[1].replacen("-2", "-3", 1))).unwrap();
    site.expect("backup rotate kept --keep 2", 0, "dated in the future");
    assert_eq!(names(&site).len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_the_settings_are_counted_and_fetched_apart() {
    let site = site("--backup-max-age-s=3600").await;
    site.start("web").unwrap();
    site.expect("backup rotate kept --follow", 2, "--settings");
    site.expect("backup rotate missing --settings --follow", 1, "missing: no such folder");
    site.expect("backup rotate kept --settings", 0, "");
    assert_eq!(check(&site)["summary"], "the first one is not due yet");
    site.expect("backup fetch kept file", 1, "add --settings");
    let first = names(&site).remove(0);
    site.expect("backup rotate kept --keep 1", 0, "");
    site.expect("backup rotate kept --keep 1 --settings", 0, &format!("deleted {first}"));
    assert_eq!(names(&site).len(), 2);
    let whole = site.expect("backup fetch kept whole -o json", 0, "");
    assert_eq!((&whole["allocations"], &whole["settingsOnly"]), (&1.into(), &false.into()));
    let settings = site.expect("backup fetch kept settings --settings -o json", 0, "");
    assert_eq!((&settings["allocations"], &settings["settingsOnly"]), (&0.into(), &true.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_warns_of_an_overdue_backup() {
    let site = site("--backup-max-age-s=1").await;
    site.expect("backup rotate kept", 0, "");
    let warns = async || {
        let found = check(&site)["findings"].to_string();
        if found.contains("the last one is kept/quorate-") { Ok(()) } else { Err(found) }
    };
    quorate_testbed::wait::until("a warning", quorate_testbed::cluster::PATIENCE, warns)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_with_object_lock_gets_a_checksum() {
    use axum::body::Bytes;
    use axum::http::{HeaderMap, Method, StatusCode, Uri};

    let file = tokio::sync::watch::Sender::new(Bytes::new());
    let stored = file.subscribe();
    let bucket = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| async move {
        let refusal = "<Code>InvalidRequest</Code><Message>Content-MD5 is required</Message>";
        let (status, body) = match method {
            Method::PUT if headers.contains_key("x-amz-checksum-sha256") => {
                (StatusCode::OK, file.send_replace(body))
            }
            Method::PUT => (StatusCode::BAD_REQUEST, refusal.into()),
            _ if uri.query().is_some() => (StatusCode::OK, "<ListBucketResult/>".into()),
            _ => (StatusCode::OK, file.borrow().clone()),
        };
        (status, [("etag", "1")], body)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(bucket)).into_future());

    let site = site("--backup-max-age-s=3600").await;
    let variables =
        [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b"), ("AWS_ENDPOINT_URL", &url)];
    let output =
        site.command("backup rotate s3://locked/quorate").envs(variables).output().unwrap();
    assert!(output.status.success() && !stored.borrow().is_empty(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_warns_until_something_keeps_the_settings() -> anyhow::Result<()> {
    let cluster =
        Cluster::start(Config { replicas: 1, expects_backups: false, ..Config::default() }).await?;
    let doctor =
        || anyhow::Ok(String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?);
    assert!(doctor()?.contains("nothing keeps the settings"), "{}", doctor()?);
    cluster.ctl_line("backup rotate .")?;
    assert!(!doctor()?.contains("nothing keeps the settings"), "{}", doctor()?);
    Ok(())
}
