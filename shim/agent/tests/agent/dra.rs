//! The socket for DRANET, with a script in place of the plugin: requests, answers, order and limits.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use quorate_testbed::agent::DRA_SOCKET;
use quorate_testbed::dranet::{ClaimedDevice, Dranet, GET, RELEASE};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Agent, Node, wait_for};

/// Notes its call and the spool, dies once if `die` exists, waits while `hold-VERB` exists, and prints `result`.
const PLUGIN: &str = r#"#!/bin/sh
[ "$CNI_COMMAND" = VERSION ] && exec echo '{"supportedVersions": ["1.1.0"]}'
[ -n "$CNI_COMMAND" ] || exit 1
cd FOLDER
echo "$CNI_COMMAND $CNI_CONTAINERID $CNI_IFNAME $CNI_NETNS $CNI_ARGS $(cat)" >>calls
echo $$ >pid
echo "$QUORATE_BOOT_NS" >stamp
cat state/spool/* >spooled 2>/dev/null
[ ! -e die ] || { rm die; kill -KILL $$; }
while [ -e "hold-$CNI_COMMAND" ]; do sleep 0.05; done
[ "$CNI_COMMAND" = DEL ] || { cat result; ! grep -q '"code"' result; }
"#;

struct Site {
    agent: Agent,
    dranet: Dranet,
    node: Node,
}

impl Site {
    fn start() -> Site {
        Site::start_as(|_, agent| agent)
    }

    /// Each opening of this ledger record takes two seconds.
    fn with_slow_record(name: &str) -> Site {
        Site::start_as(|node, agent| {
            let mut slow = Command::new("/usr/bin/strace");
            // With `-D`, the agent is still the child of this process.
            slow.args(["-D", "-f", "-o", "/dev/null", "--inject=/^open:delay_enter=2s", "-P"]);
            slow.arg(node.path("state/ledger").join(name));
            slow.arg(agent.get_program()).args(agent.get_args()).env_clear();
            slow.envs(agent.get_envs().filter_map(|(name, value)| Some((name, value?))));
            slow
        })
    }

    fn start_as(wrap: impl FnOnce(&Node, Command) -> Command) -> Site {
        let node = Node::new();
        fs::write(
            node.path("built"),
            PLUGIN.replace("FOLDER", &node.path("").display().to_string()),
        )
        .unwrap();
        fs::write(node.path("profiles.yaml"), "dra:\n  profiles:\n    rail0: {pools: [[rail0]]}\n")
            .unwrap();
        let mut command = node.run_command(&["q=127.0.0.1:1"]);
        command.arg("--dra-profiles").arg(node.path("profiles.yaml"));
        let agent = node.start(wrap(&node, command));
        let site = Site { agent, dranet: Dranet(node.path(DRA_SOCKET)), node };
        site.result(&json!({"ips": [{"address": "10.0.0.5/24"}]}));
        site
    }

    fn result(&self, result: &Value) {
        fs::write(self.node.path("result"), result.to_string()).unwrap();
    }

    fn hold(&self, verb: &str, holds: bool) {
        let path = self.node.path(&format!("hold-{verb}"));
        if holds { fs::write(path, "") } else { fs::remove_file(path) }.unwrap();
    }

    fn calls(&self) -> Vec<String> {
        fs::read_to_string(self.node.path("calls"))
            .unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    fn verbs(&self) -> Vec<String> {
        self.calls().iter().map(|call| call[..3].to_owned()).collect()
    }

    /// Replaces the file as the kubelet does, and waits until the agent's status has this text.
    fn profiles(&self, content: &str, status: &str) {
        fs::write(self.node.path("next"), content).unwrap();
        fs::rename(self.node.path("next"), self.node.path("profiles.yaml")).unwrap();
        wait_for(status, || self.agent.get("/readyz").1.contains(status));
    }

    fn counted(&self, call: &str, code: u16) -> f64 {
        self.agent.metric(&format!(r#"dra_calls_total{{call="{call}",code="{code}"}}"#))
    }

    async fn refuses(&self, call: &str, body: &Value, code: u16, cause: &str) {
        let (status, text) = self.dranet.call(call, body).await.unwrap();
        assert!(status == code && text.contains(cause), "{status} {text}: expected {code} {cause}");
    }
}

fn device(uid: &str) -> ClaimedDevice {
    ClaimedDevice::of("ml/train-0", uid, "rail0")
}

#[tokio::test]
async fn both_forms_and_the_release_name_the_same_attachment() {
    let site = Site::start();
    let mut device = device("u1");
    device.config["interface"]["addresses"] = json!(["10.0.0.5/24"]);
    site.dranet.prepare(&device).await.unwrap();
    site.dranet.prepare(&device.clone().without_pod()).await.unwrap();
    site.dranet.release(&device).await.unwrap();
    let starts = [
        "ADD claim-u1 0000-8a-00-0 claim:train-0-nic K8S_POD_NAMESPACE=ml;K8S_POD_NAME=train-0;K8S_POD_UID=u1;IP=10.0.0.5/24 ",
        "ADD claim-u1 0000-8a-00-0 claim: K8S_POD_NAMESPACE=;K8S_POD_NAME=;K8S_POD_UID=;IP=10.0.0.5/24 ",
        "DEL claim-u1 0000-8a-00-0   ",
    ];
    assert_eq!(site.calls().len(), starts.len());
    for (call, start) in site.calls().iter().zip(starts) {
        let network: Value = serde_json::from_str(call.strip_prefix(start).expect(call)).unwrap();
        assert_eq!(network["name"], "rail0");
        let (key, most) = if start.starts_with("ADD") {
            ("addTimeoutMs", 8_000)
        } else {
            ("delTimeoutMs", 2_000)
        };
        assert!((500..=most).contains(&network["ipam"][key].as_u64().unwrap()), "{network}");
    }
}

#[tokio::test]
async fn routes_get_their_gateways_and_tables_their_rules() {
    let site = Site::start();
    site.result(&json!({
        "ips": [{"address": "10.0.0.5/28", "gateway": "10.0.0.1"}, {"address": "fd00::5/64"}],
        "routes": [
            {"dst": "10.0.0.9/16", "mtu": 9000}, {"dst": "0.0.0.0/0", "table": 100}, {"dst": "10.1.0.0/16", "table": 254},
            {"dst": "10.2.0.0/16", "scope": 253}, {"dst": "10.3.0.0/16", "gw": "10.9.9.9"},
            {"dst": "fd01::/64"}, {"dst": "::/0", "gw": "fe80::1", "table": 100},
        ],
    }));
    let mut device = device("u1");
    device.config["interface"]["addresses"] = json!(["FD00:0::5/64"]);
    let link = |destination: &str| json!({"destination": destination, "scope": 253});
    let via =
        |destination: &str, gateway: &str| json!({"destination": destination, "gateway": gateway});
    let in_table = |mut route: Value| {
        route["table"] = json!(100);
        route
    };
    let expected = json!({
        "interface": {"addresses": ["10.0.0.5/28", "FD00:0::5/64"]},
        "routes": [
            in_table(link("10.0.0.0/28")), link("10.2.0.0/16"), link("10.9.9.9/32"), in_table(link("fd00::/64")), link("fd01::/64"),
            in_table(via("0.0.0.0/0", "10.0.0.1")), via("10.0.0.0/16", "10.0.0.1"), via("10.1.0.0/16", "10.0.0.1"),
            via("10.3.0.0/16", "10.9.9.9"), in_table(via("::/0", "fe80::1")),
        ],
        "rules": [{"priority": 32000, "source": "10.0.0.5/32", "table": 100}, {"priority": 32000, "source": "fd00::5/128", "table": 100}],
    });
    assert_eq!(site.dranet.prepare(&device).await.unwrap(), expected);

    site.result(&json!({
        "ips": [{"address": "10.0.0.5/28", "gateway": "10.0.0.1"}], "routes": [{"dst": "0.0.0.0/0", "table": 100}, {"dst": "::/0"}],
    }));
    device.config["interface"] = json!({"vrf": {"name": "blue"}});
    let in_vrf = site.dranet.prepare(&device).await.unwrap();
    assert_eq!(
        (&in_vrf["routes"], &in_vrf["rules"]),
        (&json!([via("0.0.0.0/0", "10.0.0.1")]), &json!([]))
    );
}

#[tokio::test]
async fn a_bad_request_names_its_cause_and_runs_no_plugin() {
    let site = Site::start();
    let pod = json!({"resource": "pods", "name": "p", "uid": "u"});
    for (place, value, code, cause) in [
        (
            "/config/profile",
            json!("rail9"),
            404,
            "no profile \"rail9\". Correct the claim, or add it to dra.profiles. This node has 1 profile: rail0",
        ),
        ("/config/profile", json!("a\u{1b}[2J\n"), 404, r#""a\u{1b}[2J\n""#),
        ("/config", Value::Null, 400, "has no config.profile"),
        ("/config/interface", json!({"dhcp": true}), 400, "DHCP would replace"),
        ("/config/interface", json!({"addresses": ["10.0.0.5"]}), 400, "with a prefix length"),
        ("/config/interface", json!({"addresses": vec!["10.0.0.5/24"; 17]}), 400, "at most 16"),
        ("/config/interface", json!("x".repeat(100_000)), 400, "not the JSON that DRANET sends"),
        ("/device/name", json!(""), 400, "has no device.name"),
        ("/claim", Value::Null, 400, "has no claim_uid"),
        ("/claim/metadata/uid", json!("../x"), 400, "claim.metadata.uid \"../x\" is not a name"),
        ("/claim/metadata/namespace", json!("a;IP=10.0.0.9"), 400, "claim.metadata.namespace"),
        ("/claim/metadata/name", json!("n".repeat(254)), 400, "at most 253"),
        ("/claim/status/reservedFor", json!([]), 400, "reserved for 0 pods"),
        ("/claim/status/reservedFor", json!([pod, pod]), 400, "reserved for 2 pods"),
        ("/claim/status/reservedFor/0/resource", json!("podgroups"), 400, "not reserved for a pod"),
        (
            "/claim/status/reservedFor/0/uid",
            Value::Null,
            400,
            "has no claim.status.reservedFor[0].uid",
        ),
        ("/claim/spec", json!("x".repeat(3 << 20)), 413, "longer than 1048576 bytes"),
    ] {
        let mut request = device("u1").request();
        *request.pointer_mut(place).unwrap() = value;
        site.refuses(GET, &request, code, cause).await;
    }
    let mut both = device("u1").request();
    both["claim_uid"] = json!("other");
    site.refuses(GET, &both, 400, "differ").await;
    site.refuses(RELEASE, &json!({"device": {"name": "eth1"}}), 400, "has no claim_uid").await;
    site.refuses("GET /GetProfileConfig", &Value::Null, 405, "POST /GetProfileConfig").await;
    site.refuses("POST /GetDeviceConfig", &Value::Null, 404, "has only").await;
    assert_eq!(
        site.dranet.send(GET, &"[".repeat(100_000)).await.unwrap().answer().await.unwrap().0,
        400
    );
    let half = site
        .dranet
        .send_raw(&format!("{GET} HTTP/1.1\r\nContent-Length: 9\r\n\r\n{{"))
        .await
        .unwrap();
    assert_eq!(half.answer().await.unwrap().0, 408);
    assert_eq!(site.calls(), [""; 0]);
}

#[tokio::test]
async fn an_error_of_the_plugin_reaches_the_event() {
    let site = Site::start();
    for (code, status) in [(101, 409), (103, 409), (7, 400), (104, 400), (11, 503), (999, 500)] {
        site.result(&json!({"code": code, "msg": "REASON pool p: do this"}));
        site.refuses(GET, &device("u1").request(), status, "quorate: REASON pool p: do this").await;
    }
    assert_eq!(site.counted("get", 409), 2.0);
}

#[tokio::test]
async fn profiles_change_without_a_restart_and_a_release_needs_none() {
    let site = Site::start();
    let other = ClaimedDevice::of("ml/train-0", "u1", "rail1");
    let both =
        "dra: {profiles: {rail0: {range: nonsense}, rail1: {pools: [p], ADDTIMEOUTMS: 700}}}";
    site.profiles(
        both,
        "DRA profiles: TROUBLE: profile \"rail0\" in dra.profiles is invalid: ipam.range",
    );
    site.refuses(GET, &device("u1").request(), 500, "ipam.range \"nonsense\"").await;
    site.dranet.prepare(&other).await.unwrap();
    assert!(site.calls()[0].contains(r#""ipam":{"addTimeoutMs":700,"#), "{:?}", site.calls());
    site.profiles("dra: {profiles: [", "The earlier ones stay in use");
    site.profiles("dra:\n  profiles:\n  rail1: {pools: [p]}", "unknown key \"rail1\"");
    site.profiles("dra: {profiles: {a: {pools: [p]}, a: {pools: [q]}}}", "duplicate");
    for lacking in ["rail1: {pools: [[p]]}", "dra:", "dra:\n  profiles:"] {
        site.profiles("", "the file is empty");
        site.profiles(lacking, "it has no dra.profiles");
    }
    site.dranet.prepare(&other).await.unwrap();
    site.profiles("dra: {profiles: {rail1: {pols: [p]}}}", r#"did you mean "pools"?"#);
    site.profiles("dra: {profiles: {}}", "there are none");
    site.refuses(GET, &other.request(), 404, "This node has 0 profiles").await;
    site.profiles("dra: {profiles: [", "cannot use the profiles in");
    site.refuses(GET, &other.request(), 500, "neither valid JSON nor YAML").await;
    site.dranet.release(&other).await.unwrap();
    assert_eq!((site.verbs().join(" "), site.agent.get("/readyz").0), ("ADD ADD DEL".into(), 200));
}

#[tokio::test]
async fn the_socket_is_for_its_owner_answers_without_servers_and_comes_back() {
    let site = Site::start();
    let health = async || site.dranet.call("GET /health", &Value::Null).await.unwrap();
    let expected = (200, json!({"cloudProvider": false, "profileProvider": true}).to_string());
    assert_eq!(health().await, expected);
    assert_eq!(fs::metadata(&site.dranet.0).unwrap().permissions().mode() & 0o777, 0o600);
    fs::write(site.node.path("plain"), "").unwrap();
    fs::rename(site.node.path("plain"), &site.dranet.0).unwrap();
    site.agent.wait_until_unready(&["DRA socket", "not a socket"]);
    fs::remove_file(&site.dranet.0).unwrap();
    wait_for("the socket", || site.agent.get("/readyz").0 == 200);
    assert_eq!(health().await, expected);
}

#[tokio::test]
async fn a_release_whose_plugin_is_killed_runs_once_more() {
    let site = Site::start();
    fs::write(site.node.path("die"), "").unwrap();
    site.dranet.release(&device("u1")).await.unwrap();
    assert_eq!(site.verbs(), ["DEL", "DEL"]);
}

#[tokio::test]
async fn an_add_whose_plugin_is_killed_is_aborted_by_its_stamp_and_node_name() {
    let site = Site::start();
    fs::write(site.node.path("die"), "").unwrap();
    site.refuses(GET, &device("u1").request(), 500, "SIGKILL").await;
    let stamp: u64 = fs::read_to_string(site.node.path("stamp")).unwrap().trim().parse().unwrap();
    let parts = ["abort", "claim-u1", "worker-7", &stamp.to_string()];
    wait_for("the abort", || {
        let files = fs::read_dir(site.node.path("state/spool")).into_iter().flatten().flatten();
        let mut entries = files.flat_map(|file| fs::read_to_string(file.path()));
        entries.any(|entry| parts.iter().all(|part| entry.contains(part)))
    });
}

/// The next ADD would otherwise repeat the first one, and then no abort could release its addresses.
#[tokio::test]
async fn an_abort_on_a_slow_disk_keeps_the_turn_of_its_device() {
    let site = Site::with_slow_record("claim-u1:0000-8a-00-0:rail0");
    fs::write(site.node.path("die"), "").unwrap();
    let begun = Instant::now();
    site.refuses(GET, &device("u1").request(), 500, "SIGKILL").await;
    site.dranet.prepare(&device("u1")).await.unwrap();
    let spooled = fs::read_to_string(site.node.path("spooled")).unwrap();
    assert!(spooled.contains("abort"), "the second ADD has found {spooled:?}");
    assert!(begun.elapsed() >= Duration::from_secs(2), "the disk was not slow");
}

/// The release would take a later stamp than the request after it, and free an address in use.
#[tokio::test]
async fn a_release_whose_caller_has_left_does_not_run() {
    let site = Site::start();
    site.agent.pause();
    drop(site.dranet.send(RELEASE, &device("u1").release().to_string()).await.unwrap());
    let request = site.dranet.send(GET, &device("u1").request().to_string()).await.unwrap();
    site.agent.signal(Signal::CONT);
    assert_eq!(request.answer().await.unwrap().0, 200);
    wait_for("the release to end", || {
        site.counted("release", 503) + site.counted("release", 200) > 0.0
    });
    assert_eq!(site.verbs(), ["ADD"]);
}

#[tokio::test]
async fn a_plugin_keeps_the_turn_of_its_device_after_its_caller_has_left() {
    let site = Site::start();
    site.hold("DEL", true);
    let release = site.dranet.send(RELEASE, &device("u1").release().to_string()).await.unwrap();
    wait_for("the DEL", || site.verbs() == ["DEL"]);
    drop(release);
    let waiting = site.dranet.send(GET, &device("u1").request().to_string()).await.unwrap();
    site.dranet.prepare(&device("u2")).await.unwrap();
    site.dranet.prepare(&device("u3")).await.unwrap();
    assert_eq!(site.calls().iter().filter(|call| call.contains("claim-u1")).count(), 1);
    site.hold("DEL", false);
    assert_eq!(waiting.answer().await.unwrap().0, 200);
}

#[tokio::test]
async fn plugins_that_hang_are_few_let_releases_pass_and_end_before_dranet_gives_up() {
    let site = Site::start();
    site.hold("ADD", true);
    let begun = Instant::now();
    let send = async |number: u32| {
        site.dranet.send(GET, &device(&format!("u{number}")).request().to_string()).await.unwrap()
    };
    let mut calls = Vec::new();
    for number in 0..8 {
        calls.push(send(number).await);
    }
    wait_for("four plugins", || site.calls().len() >= 4);
    let pid = fs::read_to_string(site.node.path("pid")).unwrap();
    for number in 8..40 {
        calls.push(send(number).await);
    }
    wait_for("the refusals", || site.counted("get", 503) >= 8.0);
    site.dranet.release(&device("other")).await.unwrap();
    let mut causes = [("was killed", 0), ("took all the time", 0), ("busy with 32", 0)];
    for call in calls {
        let (_, text) = call.answer().await.unwrap();
        causes.iter_mut().find(|(cause, _)| text.contains(cause)).expect(&text).1 += 1;
    }
    assert_eq!(causes.map(|(_, count)| count), [4, 28, 8]);
    assert!(begun.elapsed() >= Duration::from_secs(8));
    assert_eq!(site.calls().len(), 5);
    wait_for("the plugin to end", || !fs::exists(format!("/proc/{}/cwd", pid.trim())).unwrap());
}
