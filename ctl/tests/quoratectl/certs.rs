//! Certificates that the real program creates, used by the real program and by connections.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use quorate_tls::{Client, Expect, Identity, Pem, Server, Source};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

use crate::fake::{Ended, Replica, quoratectl, quoratectl_with, snapshot};

/// A folder for certificates, which does not exist yet.
fn folder() -> (TempDir, String) {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("certs").display().to_string();
    (parent, path)
}

async fn certs(arguments: &[&str]) -> Ended {
    quoratectl(&[&["certs"], arguments].concat()).await
}

async fn init(dir: &str, more: &[&str]) -> Ended {
    certs(&[&["init", "--dir", dir], more].concat()).await.assert_success()
}

fn source(dir: &str, stem: &str) -> Source {
    let file = |name: String| Path::new(dir).join(name);
    Source {
        ca: file("ca.crt".into()),
        certificate: file(format!("{stem}.crt")),
        key: file(format!("{stem}.key")),
    }
}

/// Connects a client to a replica, with certificates of the folder. Returns who the client is to the replica.
async fn connect(dir: &str, client: &str, server: &str) -> Identity {
    let pem: Pem = source(dir, client).read().unwrap();
    let client = Client::new(&pem).unwrap();
    let accepting = Server::new(source(dir, server)).unwrap();
    let (here, there) = tokio::io::duplex(64 * 1024);
    let expected = Expect::Peer(server.to_owned());
    let (here, there) = tokio::join!(client.connect(here, expected), accepting.accept(there));
    here.unwrap();
    there.unwrap().credential.unwrap().identity
}

/// Writes a certificate that has expired. Returns its key.
fn write_expired(file: &str, is_ca: rcgen::IsCa) -> rcgen::KeyPair {
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = is_ca;
    params.not_after = std::time::SystemTime::UNIX_EPOCH.into();
    let key = rcgen::KeyPair::generate().unwrap();
    std::fs::write(file, params.self_signed(&key).unwrap().pem()).unwrap();
    key
}

/// The folder and its files, with their modes.
fn modes(dir: &str) -> Vec<(String, u32)> {
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o7777;
    let mut found = vec![(".".to_owned(), mode(Path::new(dir)))];
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        found.push((path.file_name().unwrap().to_str().unwrap().to_owned(), mode(&path)));
    }
    found.sort();
    found
}

#[tokio::test]
async fn init_creates_private_files_for_every_role() {
    let (_parent, dir) = folder();
    let ended = init(&dir, &["--dns", "quorate.example.org"]).await;
    let names =
        ["admin", "ca-nodes", "ca", "node", "quorate-0", "quorate-1", "quorate-2", "viewer"];
    let mut expected = vec![(".".to_owned(), 0o700)];
    expected.extend(
        names
            .iter()
            .flat_map(|name| [(format!("{name}.crt"), 0o600), (format!("{name}.key"), 0o600)]),
    );
    assert_eq!(modes(&dir), expected);
    for part in ["--tls-cert", "QUORATE_TLS_CERT=", "ca.key to a safe place"] {
        assert!(ended.stderr.contains(part), "{}", ended.stderr);
    }
    // On a line of its own, so that it can be copied.
    let export = |line: &str| line.starts_with("  export QUORATE_TLS_CA=");
    assert!(ended.stderr.lines().any(export), "{}", ended.stderr);
    // Every role can connect to a replica.
    for (client, uri) in [
        ("node", "quorate://node/*"),
        ("admin", "quorate://admin/admin"),
        ("viewer", "quorate://viewer/viewer"),
        ("quorate-2", "quorate://peer/quorate-2"),
    ] {
        assert_eq!(connect(&dir, client, "quorate-1").await.to_string(), uri);
    }
}

/// Other programs accept the certificates too, not only our own library.
#[tokio::test]
async fn openssl_reads_and_verifies_them() {
    let (_parent, dir) = folder();
    init(&dir, &["--replica", "q-0", "--dns", "q.example.org"]).await;
    let openssl = |arguments: &[&str]| {
        let mut command = std::process::Command::new("openssl");
        let output =
            command.args(arguments).current_dir(&dir).output().expect("openssl is installed");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let verify = ["verify", "-x509_strict", "-CAfile", "ca.crt"];
    let server = [&verify[..], &["-purpose", "sslserver", "q-0.crt"]].concat();
    openssl(&server);
    openssl(&[&verify[..], &["-purpose", "sslclient", "q-0.crt", "node.crt"]].concat());
    let text = openssl(&["x509", "-in", "q-0.crt", "-noout", "-text"]);
    for part in ["URI:quorate://peer/q-0", "DNS:q-0", "DNS:q.example.org", "ASN1 OID: prime256v1"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// A table without what differs from run to run.
fn steady(text: &str, dir: &str) -> String {
    let text = text.replace(dir, "DIR");
    let line = |line: &str| {
        let words = line.split_whitespace().map(|word| match word {
            word if word.starts_with("20") && word.ends_with('Z') => "TIME".to_owned(),
            // The certificate may be a second old, so that the last day is not a whole one.
            "29" => "30".to_owned(),
            "3649" => "3650".to_owned(),
            word => word.to_owned(),
        });
        let mut words = words.collect::<Vec<_>>();
        if let Some(at) = words.iter().position(|word| word == "CA") {
            words[at + 1] = "MARK".to_owned();
        }
        words.join(" ")
    };
    text.lines().map(|text| line(text) + "\n").collect()
}

#[tokio::test]
async fn what_was_made_is_shown() {
    let (_parent, dir) = folder();
    let ended = init(&dir, &["--days", "30"]).await;
    snapshot("certs-init.table", &steady(&ended.stdout, &dir));
    let crt = |name: &str| format!("{dir}/{name}.crt");
    let arguments = ["-o", "json", "certs", "show", &crt("node"), &crt("quorate-0")];
    let ended = quoratectl(&arguments).await;
    assert_eq!((ended.code, ended.stderr.as_str()), (0, ""));
    let shown: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    let shown = &shown["certificates"];
    assert_eq!(shown[0]["identity"], "quorate://node/*");
    assert_eq!(shown[1]["dns"], serde_json::json!(["quorate-0"]));
    assert_eq!(shown[1]["validNow"], true);
    assert!([29, 30].contains(&shown[1]["daysLeft"].as_i64().unwrap()), "{shown}");
}

#[tokio::test]
async fn nothing_is_overwritten_without_force() {
    let (_parent, dir) = folder();
    init(&dir, &[]).await;
    let before = std::fs::read(format!("{dir}/ca.crt")).unwrap();
    let parts = ["exists", "--force", "certs issue", "of the old one must then be replaced"];
    certs(&["init", "--dir", &dir]).await.assert_refusal(1, &parts);
    assert_eq!(std::fs::read(format!("{dir}/ca.crt")).unwrap(), before);
    // Nor is another file that init would write.
    let (_parent, other) = folder();
    std::fs::create_dir(&other).unwrap();
    std::fs::write(format!("{other}/viewer.key"), "precious").unwrap();
    certs(&["init", "--dir", &other]).await.assert_exit(1, &[]);
    assert_eq!(std::fs::read_dir(&other).unwrap().count(), 1);

    init(&dir, &["--force"]).await;
    assert_ne!(std::fs::read(format!("{dir}/ca.crt")).unwrap(), before);
    connect(&dir, "node", "quorate-0").await;
}

#[tokio::test]
async fn more_are_issued_by_the_same_authority() {
    let (_parent, dir) = folder();
    init(&dir, &["--replica", "q-0"]).await;
    for (role, name, stem) in [
        ("admin", "alice", "admin-alice"),
        ("viewer", "grafana", "viewer-grafana"),
        ("node", "worker-17", "node-worker-17"),
        ("peer", "q-1", "q-1"),
    ] {
        let arguments = ["issue", "--dir", &dir, "--role", role, "--name", name];
        certs(&arguments).await.assert_success();
        let identity = connect(&dir, stem, "q-0").await;
        assert_eq!(identity.to_string(), format!("quorate://{role}/{name}"));
        certs(&arguments).await.assert_exit(1, &["exists"]);
    }
    let before = std::fs::read(format!("{dir}/node.crt")).unwrap();
    let renew = ["issue", "--dir", &dir, "--role", "node", "--name", "*", "--force"];
    assert_eq!(certs(&renew).await.code, 0);
    assert_ne!(std::fs::read(format!("{dir}/node.crt")).unwrap(), before);
    connect(&dir, "node", "q-1").await;
}

#[tokio::test]
async fn an_authority_that_cannot_sign_says_so() {
    let (_parent, dir) = folder();
    let issue = ["issue", "--dir", &dir, "--role", "admin", "--name", "a"];
    certs(&issue).await.assert_exit(1, &["there is no authority in"]);
    init(&dir, &[]).await;
    // The key is kept elsewhere, as it should be.
    std::fs::remove_file(format!("{dir}/ca.key")).unwrap();
    let remedy = format!("{dir}/ca.key is missing: put the key back for this command");
    let ended = certs(&issue).await.assert_exit(1, &[&remedy]);
    assert!(!ended.stderr.contains("certs init"), "{}", ended.stderr);
    certs(&["init", "--dir", &dir]).await.assert_exit(1, &["must then be replaced"]);
    std::fs::copy(format!("{dir}/node.key"), format!("{dir}/ca.key")).unwrap();
    certs(&issue).await.assert_exit(1, &["do not belong together"]);
    std::fs::write(format!("{dir}/ca.key"), "nonsense").unwrap();
    certs(&issue).await.assert_exit(1, &["cannot be used"]);
    assert!(!PathBuf::from(format!("{dir}/admin-a.key")).exists());
}

#[tokio::test]
async fn wrong_names_exit_with_2_and_make_nothing() {
    let (_parent, dir) = folder();
    #[rustfmt::skip]
    let cases: [(&[&str], &str); 9] = [
        (&["init", "--dir", &dir, "--replica", "node"], "cannot be named node"),
        (&["init", "--dir", &dir, "--replica", "a/b"], "is not a valid name"),
        (&["init", "--dir", &dir, "--replica", "a", "--replica", "a"], "named twice"),
        (&["init", "--dir", &dir, "--dns", "10.0.0.1"], "not a host name"),
        (&["init", "--dir", &dir, "--days", "0"], "--days"),
        (&["init", "--dir", &dir, "--namespace", "x"], "--kubernetes"),
        (&["init", "--dir", &dir, "--with-admin"], "--kubernetes"),
        (&["issue", "--dir", &dir, "--role", "admin", "--name", "a", "--dns", "a"], "--dns is only for"),
        (&["issue", "--dir", &dir, "--role", "peer", "--name", "*"], "is not a valid name"),
    ];
    for (arguments, part) in cases {
        certs(arguments).await.assert_refusal(2, &[part]);
    }
    assert!(!Path::new(&dir).exists());
}

#[tokio::test]
async fn an_expired_certificate_fails_the_show() {
    let (_parent, dir) = folder();
    std::fs::create_dir(&dir).unwrap();
    let file = format!("{dir}/old.crt");
    let key = write_expired(&file, rcgen::IsCa::NoCa);
    let ended = certs(&["show", &file]).await.assert_exit(1, &["1 of these certificates"]);
    assert!(ended.stdout.contains("expired"), "{}", ended.stdout);
    for other in [key.serialize_pem(), "nonsense".to_owned()] {
        std::fs::write(&file, other).unwrap();
        certs(&["show", &file]).await.assert_exit(1, &["has no certificate"]);
    }
}

#[tokio::test]
async fn secrets_hold_all_that_pods_need_and_not_the_authoritys_key() {
    let (_parent, dir) = folder();
    let ended = init(&dir, &["--kubernetes", "--namespace", "ipam", "--with-admin"]).await;
    assert!(ended.stderr.contains("kubectl apply --server-side"), "{}", ended.stderr);
    let text = std::fs::read_to_string(format!("{dir}/secrets.yaml")).unwrap();
    let file = |name: &str| std::fs::read_to_string(format!("{dir}/{name}")).unwrap();
    let mut names = Vec::new();
    for document in text.split("\n---\n").skip(1) {
        let secret = &quorate_text::yaml::values(document).unwrap()[0];
        assert_eq!(secret["metadata"]["namespace"], "ipam");
        let data = secret["stringData"].as_object().unwrap();
        assert_eq!(data["ca.crt"], file("ca.crt").as_str());
        names.push(secret["metadata"]["name"].as_str().unwrap().to_owned());
        match names.last().unwrap().as_str() {
            "quorate-server-tls" => {
                assert_eq!(data.len(), 7);
                assert_eq!(data["quorate-2.key"], file("quorate-2.key").as_str());
            }
            "quorate-node-tls" => assert_eq!(data["tls.crt"], file("node.crt").as_str()),
            "quorate-node-ca" => assert_eq!(data["tls.key"], file("ca-nodes.key").as_str()),
            _ => assert_eq!(data["tls.key"], file("admin.key").as_str()),
        }
    }
    assert_eq!(
        names,
        ["quorate-server-tls", "quorate-node-tls", "quorate-admin-tls", "quorate-node-ca"]
    );
    assert!(!text.contains(file("ca.key").lines().nth(1).unwrap()));
    assert!(modes(&dir).contains(&("secrets.yaml".to_owned(), 0o600)));
    // A renewed certificate gets into the Secrets when they are written again.
    certs(&["issue", "--dir", &dir, "--role", "node", "--name", "*", "--force"]).await;
    certs(&["secrets", "--dir", &dir]).await.assert_exit(0, &["note: quorate-admin-tls"]);
    let text = std::fs::read_to_string(format!("{dir}/secrets.yaml")).unwrap();
    assert!(text.contains(file("node.key").lines().nth(1).unwrap()));
}

#[tokio::test]
async fn with_enrolment_there_is_an_authority_for_nodes_and_no_shared_key() {
    let (_parent, dir) = folder();
    init(&dir, &["--enrolment", "--kubernetes"]).await;
    let file = |name: &str| std::fs::read_to_string(format!("{dir}/{name}")).unwrap();
    let secret = |name: &str| {
        let all = quorate_text::yaml::values(&file("secrets.yaml")).unwrap();
        all.iter().find(|secret| secret["metadata"]["name"] == name).unwrap()["stringData"].clone()
    };
    assert_eq!(secret("quorate-node-tls")["ca.crt"], file("ca.crt"));
    assert_eq!(secret("quorate-node-tls")["tls.key"], "");
    let first = file("ca-nodes.key");
    assert_eq!(secret("quorate-node-ca")["tls.key"], first);

    assert_ne!(certs(&["node-authority", "--dir", &dir]).await.code, 0);
    assert_eq!(file("ca-nodes.key"), first);
    certs(&["node-authority", "--dir", &dir, "--force"]).await.assert_success();
    certs(&["secrets", "--dir", &dir]).await.assert_success();
    assert_ne!(secret("quorate-node-ca")["tls.key"], first);
    assert!(modes(&dir).contains(&("ca-nodes.key".to_owned(), 0o600)));
}

#[tokio::test]
async fn secrets_make_nobody_an_admin_and_stay_in_their_namespace() {
    let (_parent, dir) = folder();
    init(&dir, &["--kubernetes", "--namespace", "ipam"]).await;
    let file = format!("{dir}/secrets.yaml");
    let key = std::fs::read_to_string(format!("{dir}/admin.key")).unwrap();
    let key = key.lines().nth(1).unwrap();
    assert!(!std::fs::read_to_string(&file).unwrap().contains(key));
    let secrets = ["secrets", "--dir", &dir];
    for (more, namespace, admin) in [
        (&[][..], "ipam", false),
        (&["--with-admin"], "ipam", true),
        (&["--namespace", "other"], "other", false),
        (&[], "other", false),
    ] {
        certs(&[&secrets[..], more].concat()).await.assert_success();
        let text = std::fs::read_to_string(&file).unwrap();
        let count = text.matches(&format!("  namespace: {namespace}\n")).count();
        assert_eq!(count, if admin { 4 } else { 3 }, "{more:?}");
        assert_eq!(
            [text.contains("quorate-admin-tls"), text.contains(key)],
            [admin; 2],
            "{more:?}"
        );
    }
    std::fs::remove_file(&file).unwrap();
    certs(&secrets).await.assert_exit(2, &["--namespace is missing"]);
    assert!(!Path::new(&file).exists());
}

/// Serves a replica with fixed answers over TLS.
async fn serve_tls(dir: &str, stem: &str, replica: &Replica) -> String {
    let server = Server::new(source(dir, stem)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let behind = replica.serve();
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            let Ok(mut accepted) = server.accept(tcp).await else { continue };
            let mut behind = TcpStream::connect(&behind).await.unwrap();
            // Ends with either side. Errors do not matter here.
            drop(tokio::io::copy_bidirectional(&mut accepted.stream, &mut behind).await);
        }
    });
    address
}

#[tokio::test]
async fn the_program_speaks_tls_and_names_what_is_wrong() {
    let (_parent, dir) = folder();
    init(&dir, &[]).await;
    let replica = Replica::default();
    let address = serve_tls(&dir, "quorate-0", &replica).await;
    let file = |name: &str| format!("{dir}/{name}");
    let (ca, crt, key) = (file("ca.crt"), file("admin.crt"), file("admin.key"));
    let flags = ["--tls-ca", &ca, "--tls-cert", &crt, "--tls-key", &key];
    let other = ["quorate://peer/quorate-0, and not", "remedy: `quoratectl certs show FILE`"];
    for (name, code, parts) in [("quorate-0=", 0, &[][..]), ("", 0, &[]), ("quorate-1=", 1, &other)]
    {
        let endpoint = format!("{name}{address}");
        let command = ["--endpoints", &endpoint, "pool", "list"];
        quoratectl(&[&flags[..], &command].concat()).await.assert_exit(code, parts);
    }
    let endpoint = format!("quorate-0={address}");
    let command = ["--endpoints", &endpoint, "pool", "list"];
    #[rustfmt::skip]
    let cases: [(&[&str], &str); 5] = [
        (&[], "loopback interface that run without TLS need --insecure"),
        (&["--insecure", "--tls-ca", &ca], "--insecure cannot be combined"),
        (&["--tls-ca", &ca, "--tls-key", &key], "--tls-cert is missing"),
        (&["--tls-ca", &ca, "--tls-cert", &crt, "--tls-key", "/no/file"], "cannot read /no/file"),
        (&["--tls-ca", &ca, "--tls-cert", &ca, "--tls-key", &key], "does not match"),
    ];
    for (flags, part) in cases {
        quoratectl(&[flags, &command].concat()).await.assert_exit(2, &[part]);
    }
    // A certificate of another authority is refused at once, not tried again until the time is up.
    let (_parent, other) = folder();
    init(&other, &[]).await;
    let both = format!("{dir}/both.crt");
    let roots =
        [&ca, &format!("{other}/ca.crt")].map(|file| std::fs::read_to_string(file).unwrap());
    std::fs::write(&both, roots.concat()).unwrap();
    let (crt, key) = (format!("{other}/admin.crt"), format!("{other}/admin.key"));
    let flags = ["--tls-ca", &both, "--tls-cert", &crt, "--tls-key", &key, "--timeout", "30s"];
    let started = std::time::Instant::now();
    quoratectl(&[&flags[..], &command].concat()).await.assert_exit(1, &["does not trust the CA"]);
    assert!(started.elapsed() < std::time::Duration::from_secs(15));
}

/// What the errors about an authority advise.
#[tokio::test]
async fn an_authority_without_its_key_or_time_can_be_used_again() {
    let (_parent, dir) = folder();
    init(&dir, &[]).await;
    let issue = ["issue", "--dir", &dir, "--role", "admin", "--name", "admin", "--force"];
    let (key, away) = (format!("{dir}/ca.key"), format!("{dir}/away"));
    std::fs::rename(&key, &away).unwrap();
    assert!(certs(&issue).await.stderr.contains("put the key back"));
    std::fs::rename(&away, &key).unwrap();
    assert_eq!(certs(&issue).await.code, 0);

    let crt = format!("{dir}/admin.crt");
    write_expired(&crt, rcgen::IsCa::NoCa);
    let ended = certs(&["show", &crt]).await;
    assert!(ended.stderr.contains("`quoratectl certs renew`"), "{}", ended.stderr);
    assert_eq!(certs(&issue).await.code, 0);
    assert_eq!(certs(&["show", &crt]).await.code, 0);

    let is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    write_expired(&format!("{dir}/ca.crt"), is_ca);
    let ended = certs(&issue).await;
    assert!(ended.stderr.contains("`quoratectl certs init --force`"), "{}", ended.stderr);
    init(&dir, &["--force"]).await;
    assert_eq!(certs(&issue).await.code, 0);
}

#[tokio::test]
async fn the_variables_that_init_prints_work() {
    let (_parent, dir) = folder();
    let ended = init(&dir, &[]).await;
    let line = ended.stderr.lines().find_map(|line| line.strip_prefix("  export ")).unwrap();
    let mut variables: Vec<_> = line.split(' ').map(|pair| pair.split_once('=').unwrap()).collect();
    let address = serve_tls(&dir, "quorate-0", &Replica::default()).await;
    let endpoint = format!("quorate-0={address}");
    variables.push(("QUORATE_ENDPOINTS", &endpoint));
    quoratectl_with(&variables, &["pool", "list"]).await.assert_success();
}

/// What `certs show` says about each file, without what a renewal changes.
async fn lasting_facts(dir: &str, stems: &[&str]) -> Vec<serde_json::Value> {
    let files = Vec::from_iter(stems.iter().map(|stem| format!("{dir}/{stem}.crt")));
    let words = ["show", "-o", "json"].into_iter().chain(files.iter().map(String::as_str));
    let shown: serde_json::Value =
        serde_json::from_str(&certs(&Vec::from_iter(words)).await.stdout).unwrap();
    let days = |it: &serde_json::Value| it["daysLeft"].as_i64().unwrap() / 10;
    let facts = |it: &serde_json::Value| serde_json::json!([it["identity"], it["dns"], days(it)]);
    shown["certificates"].as_array().unwrap().iter().map(facts).collect()
}

#[tokio::test]
async fn renew_gives_every_holder_a_new_key_and_keeps_the_rest() {
    let (_parent, dir) = folder();
    init(&dir, &["--dns", "q.example.org", "--kubernetes", "--with-admin", "--namespace", "ipam"])
        .await;
    certs(&["issue", "--dir", &dir, "--role", "viewer", "--name", "tool", "--days", "95"])
        .await
        .assert_success();
    let stems = ["quorate-0", "quorate-2", "node", "admin", "viewer-tool"];
    let read = |name: &str| std::fs::read_to_string(format!("{dir}/{name}")).unwrap();
    let (facts, authority) = (lasting_facts(&dir, &stems).await, read("ca.crt"));
    let keys = stems.map(|stem| read(&format!("{stem}.key")));

    certs(&["renew", "--dir", &dir]).await.assert_exit(0, &["kubectl apply --server-side"]);
    assert_eq!(lasting_facts(&dir, &stems).await, facts);
    assert_eq!(read("ca.crt"), authority);
    for (stem, old) in stems.iter().zip(keys) {
        assert_ne!(read(&format!("{stem}.key")), old, "{stem}");
        connect(&dir, stem, "quorate-1").await;
    }
    let secrets = read("secrets.yaml");
    assert!(secrets.contains("namespace: ipam"), "{secrets}");
    assert!(secrets.contains(read("admin.key").lines().nth(2).unwrap()));
    let renewed = certs(&["renew", "--dir", &dir, "--days", "3000"]).await.assert_success();
    assert!(
        renewed
            .stdout
            .lines()
            .skip(1)
            .all(|line| line.ends_with(" 2999") || line.ends_with(" 3000"))
    );
}

#[tokio::test]
async fn renew_signs_nothing_for_a_certificate_of_another_authority() {
    let ((_parent, dir), (_other_parent, other)) = (folder(), folder());
    init(&dir, &["--replica", "q"]).await;
    init(&other, &["--replica", "stranger"]).await;
    let copy =
        |name: &str| std::fs::copy(format!("{other}/{name}"), format!("{dir}/{name}")).unwrap();
    for name in ["stranger.crt", "stranger.key"] {
        copy(name);
    }
    let renewed = certs(&["renew", "--dir", &dir])
        .await
        .assert_exit(0, &["another authority", "stranger.crt", "copy"]);
    assert!(!renewed.stdout.contains("stranger"), "{}", renewed.stdout);
    let stranger = |dir: &str| std::fs::read(format!("{dir}/stranger.crt")).unwrap();
    assert_eq!(stranger(&dir), stranger(&other));

    std::fs::remove_file(format!("{dir}/ca.key")).unwrap();
    certs(&["renew", "--dir", &dir]).await.assert_refusal(1, &["ca.key is missing"]);
    for stem in ["stranger", "node", "admin", "viewer"] {
        std::fs::remove_file(format!("{other}/{stem}.key")).unwrap();
    }
    certs(&["renew", "--dir", &other]).await.assert_refusal(1, &["nothing was renewed"]);
}
