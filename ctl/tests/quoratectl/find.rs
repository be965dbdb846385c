//! Lists of addresses, maps, trends and completion.

use quorate_proto::v1;
use quorate_scripted::{Answer, Call, Server, answer};
use tonic::Status;

use super::fake::{Ended, quoratectl_at, snapshot};
use super::{addresses, attachment, pod, pools, replica};

const THEN_MS: u64 = 1_772_323_200_000;

fn scripted(call: Call) -> Result<Answer, Status> {
    match call {
        Call::ListPools(_) => {
            answer(v1::ListPoolsResponse { pools: pools()[..1].to_vec(), ..Default::default() })
        }
        Call::ListAddresses(request) => {
            let mut page = v1::ListAddressesResponse { filtered: true, ..Default::default() };
            let rest = v1::Rest {
                released_by: Some(attachment("worker-3", "cafe")),
                rested_ms: 180_000,
                left_ms: 9_000,
                workload: String::new(),
            };
            let line =
                |line| v1::AddressInfo { pool: "prod".into(), rest: Some(rest.clone()), ..line };
            page.addresses = addresses().into_iter().map(line).collect();
            match (request.pod_namespace.as_str(), request.page_token.as_str()) {
                ("breaks", "+") => return Err(Status::invalid_argument("no second page")),
                ("breaks" | "endless", token) => {
                    page.addresses = vec![v1::AddressInfo::default(); 1_000];
                    page.next_page_token = format!("{token}+");
                }
                _ => {}
            }
            answer(page)
        }
        Call::GetAddress(request) => {
            let owner = v1::PastOwner {
                attachment: Some(attachment("worker-3", "cafe")),
                pod: Some(pod("web-7")),
                from_wall_ms: 0,
                until_wall_ms: request.at_wall_ms + 60_000,
            };
            answer(v1::GetAddressResponse {
                past: Some(v1::PastOwners { owners: vec![owner] }),
                ..Default::default()
            })
        }
        Call::MapPool(request) => {
            let block = |at: u64| {
                let allocated = 256_u64.saturating_sub(at * 6);
                let free = (256 - allocated).to_string();
                let usage = v1::PoolUsage {
                    capacity: "256".into(),
                    allocated,
                    reserved: "0".into(),
                    free,
                    ..Default::default()
                };
                let cidr = format!("10.20.{at}.0/24");
                v1::Block { cidr, usage: Some(usage), ..Default::default() }
            };
            let blocks = (0..request.blocks.into()).map(block).collect();
            answer(v1::MapPoolResponse { cidr: request.cidr, blocks, ..Default::default() })
        }
        Call::GetPoolTrend(_) => {
            let hour = |at| v1::PoolHour {
                wall_ms: THEN_MS + at * 3_600_000,
                allocated: 100 + at * 20,
                capacity: 254,
                allocations: 25,
                releases: 5,
                refusals: at,
            };
            answer(v1::GetPoolTrendResponse {
                hours: (0..3).map(hour).collect(),
                ..Default::default()
            })
        }
        _ => Err(Status::unimplemented("these commands do not call this")),
    }
}

async fn run(line: &str) -> Ended {
    let server = Server::start(|call| async { scripted(call) });
    quoratectl_at(&server.address().to_string(), line).await
}

#[tokio::test]
async fn results_look_as_recorded() {
    let mut text = String::new();
    for (command, formats) in [
        ("address list", &["wide", "csv", "name"][..]),
        ("address list --cooling --limit 1", &["table", "csv", "json"]),
        ("address list --free --limit 1", &["table", "csv", "json"]),
        ("address show 10.20.0.11 --at 2026-03-01T14:03", &["table", "json"]),
        ("pool map prod --cidr 10.20.0.0/18 --blocks 64", &["table"]),
        ("pool map prod --cidr 10.20.0.0/24 --blocks 1", &["json"]),
        ("pool trend prod --since 2026-03-01T01:30", &["table", "csv", "json"]),
    ] {
        for format in formats {
            let line = format!("{command} -o {format}");
            let ended = run(&line).await;
            assert_eq!((ended.code, ended.stderr.as_str()), (0, ""), "{line}");
            text += &format!("$ quoratectl {line}\n{}\n", ended.stdout);
        }
    }
    snapshot("find.txt", &text);
}

#[tokio::test]
async fn a_page_is_printed_before_the_next_one_is_read() {
    let ended = run("address list --namespace breaks -o name").await;
    assert_eq!((ended.code, ended.stdout.lines().count()), (1, 1_000), "{}", ended.stderr);
}

#[tokio::test]
async fn what_cannot_be_answered_is_refused_before_any_output() {
    for (line, code, part) in [
        ("address list --namespace endless --sort pod", 1, "more than 100000"),
        ("address list --free --node worker-3", 2, "cannot be used with"),
        ("address list --namespace=", 2, "a value is required"),
        ("address show 10.20.0.11 --at 2999-01-01", 2, "future"),
    ] {
        run(line).await.assert_refusal(code, &[part]);
    }
}

#[tokio::test]
async fn bash_completes_the_names_of_the_cluster() {
    let mut replica = replica("leader", "q1");
    replica.pools[2].spec.as_mut().unwrap().name = "p$(id)".into();
    let script = r#"source <("$0" completion bash)
        COMP_LINE=$1 COMP_POINT=${#1} COMP_WORDS=($1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _quoratectl quoratectl "${1##*[ =:]}" ""; echo "${COMPREPLY[*]}""#;
    let script = format!("quoratectl() {{ \"$0\" \"$@\"; }}; {script}");
    let common = format!("--insecure --timeout 30s --endpoints q1={}", replica.serve());
    for (line, expected) in [
        ("COMMON pool show ", "prod storage"),
        ("pool map COMMON --space blue ", "storage"),
        ("pool drain COMMON st", "storage"),
        ("address list COMMON --pool=p", "prod"),
        ("address show COMMON --space ", "blue default"),
        ("history COMMON --node w", "worker-1 worker-2 worker-3"),
        ("node accept COMMON ", "east/worker-1 east/worker-2 east/worker-3"),
        ("pool create COMMON pr", ""),
        ("pool show COMMON --spa", "--space"),
        ("addr", "address"),
    ] {
        let line = format!("quoratectl {}", line.replace("COMMON", &common));
        let mut bash = tokio::process::Command::new("bash");
        let output = bash
            .env_clear()
            .args(["-c", &script, env!("CARGO_BIN_EXE_quoratectl"), &line])
            .output();
        assert_eq!(
            String::from_utf8(output.await.unwrap().stdout).unwrap().trim(),
            expected,
            "{line}"
        );
    }
}
