//! A replica with fixed answers, and the real program that is run against it.

use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_client::Reason;
use quorate_proto::v1;
use quorate_scripted::{Answer, Call, Server, answer, header, page, refusal};
use quorate_text::yaml;
use serde_json::Value;
use tonic::{Code, Status};

/// The answers of the replica, and the requests that it got. Calls of plugins are refused.
#[derive(Clone, Default)]
pub(crate) struct Replica {
    pub(crate) pools: Vec<v1::PoolStatus>,
    pub(crate) addresses: Vec<v1::AddressInfo>,
    pub(crate) address: v1::GetAddressResponse,
    pub(crate) reservations: Vec<v1::Reservation>,
    pub(crate) nodes: Vec<v1::NodeInfo>,
    /// Every change of the members answers with this list too.
    pub(crate) members: v1::ListMembersResponse,
    /// The answer to retiring a node.
    pub(crate) released: Vec<v1::Attachment>,
    pub(crate) status: Arc<Mutex<v1::GetStatusResponse>>,
    /// `GetStatus` is refused like this.
    pub(crate) status_refusal: Option<(Code, Reason, &'static str)>,
    /// Time that `GetStatus` takes.
    pub(crate) status_delay: Duration,
    /// Status after `InitCluster`. Without it the cluster is initialized already.
    pub(crate) after_init: Option<v1::GetStatusResponse>,
    /// Every write is refused like this.
    pub(crate) refusal: Option<(Code, Reason, &'static str)>,
    pub(crate) asked: Arc<Mutex<Vec<String>>>,
    /// The parts of a backup.
    pub(crate) backup: Vec<Result<v1::BackupPart, Status>>,
}

impl Replica {
    /// Serves on a loopback port until this process ends; returns `HOST:PORT`.
    pub(crate) fn serve(&self) -> String {
        let replica = self.clone();
        let server = Server::start(move |call| {
            let replica = replica.clone();
            async move {
                if matches!(call, Call::GetStatus(_)) {
                    tokio::time::sleep(replica.status_delay).await;
                }
                replica.answer(call)
            }
        });
        let address = server.address().to_string();
        std::mem::forget(server);
        address
    }

    /// The requests so far, in their debug form, without those that only look at one thing.
    pub(crate) fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }

    fn answer(&self, call: Call) -> Result<Answer, Status> {
        if let Some(answer) = self.look(&call) {
            return answer;
        }
        self.asked.lock().unwrap().push(format!("{:?}", call.request()));
        if let Some(answer) = self.list(&call) {
            return answer;
        }
        if let Some((code, reason, message)) = self.refusal {
            return Err(refusal(code, reason, message, &[("pool", "prod")]));
        }
        self.write(call)
    }

    /// Answers calls that look at one thing.
    fn look(&self, call: &Call) -> Option<Result<Answer, Status>> {
        Some(match call {
            Call::GetPool(request) => self.pool(&request.name).and_then(|pool| {
                answer(v1::GetPoolResponse { header: revision(), pool: Some(pool) })
            }),
            Call::GetAddress(_) => answer(self.address.clone()),
            Call::GetStatus(_) => match self.status_refusal {
                Some((code, reason, message)) => Err(refusal(code, reason, message, &[])),
                None => answer(self.status.lock().unwrap().clone()),
            },
            Call::ListReservations(request) => {
                let mut reservations = self.reservations.clone();
                reservations.retain(|it| request.every_space || it.space == request.space);
                answer(v1::ListReservationsResponse {
                    header: revision(),
                    reservations,
                    ..Default::default()
                })
            }
            Call::ListAgents(_) | Call::ListLabels(_) | Call::ListRevocations(_) => {
                header(revision().unwrap_or_default())
            }
            _ => return None,
        })
    }

    fn list(&self, call: &Call) -> Option<Result<Answer, Status>> {
        let header = revision();
        Some(match call {
            Call::ListPools(request) => {
                let space = |pool: &v1::PoolStatus| pool.spec.clone().unwrap_or_default().space;
                let mut pools = self.pools.clone();
                pools.retain(|pool| request.space.is_empty() || space(pool) == request.space);
                pools.retain(|pool| pool.is_subnet == request.subnets);
                let (pools, next_page_token) = page(&pools, &request.page_token);
                answer(v1::ListPoolsResponse { header, pools, next_page_token })
            }
            Call::ListAddresses(request) => {
                let mut addresses = self.addresses.clone();
                addresses.retain(|info| info.space == request.space);
                let (addresses, next_page_token) = page(&addresses, &request.page_token);

                answer(v1::ListAddressesResponse {
                    header,
                    addresses,
                    next_page_token,
                    filtered: true,
                })
            }
            Call::ListNodes(request) => {
                let (nodes, next_page_token) = page(&self.nodes, &request.page_token);
                let recovering = self.status.lock().unwrap().recovering;
                answer(v1::ListNodesResponse {
                    lost_pools: Vec::new(),
                    survived_wall_ms: 0,
                    header,
                    nodes,
                    next_page_token,
                    recovering,
                })
            }
            Call::ListMembers(_) => answer(self.members.clone()),
            Call::Backup(_) => answer(self.backup.clone()),
            _ => return None,
        })
    }

    fn write(&self, call: Call) -> Result<Answer, Status> {
        let header = revision();
        let usage = Some(v1::PoolUsage { capacity: "254".into(), ..Default::default() });
        let pool = |spec| Some(v1::PoolStatus { spec, usage, ..v1::PoolStatus::default() });
        match call {
            Call::CreatePool(request) => {
                answer(v1::CreatePoolResponse { header, pool: pool(request.spec) })
            }
            Call::UpdatePool(request) => {
                answer(v1::UpdatePoolResponse { header, pool: pool(request.spec) })
            }
            Call::CreateReservation(request) => {
                let reservation = request.reservation;
                answer(v1::CreateReservationResponse { header, reservation })
            }
            Call::RetireNode(_) => {
                answer(v1::RetireNodeResponse { header, released: self.released.clone() })
            }
            Call::AcceptNode(_) => answer(v1::AcceptNodeResponse { header, accepted: 3 }),
            Call::UpgradeCluster(_) => answer(v1::UpgradeClusterResponse { header, version: 5 }),
            Call::AddMember(_)
            | Call::RemoveMember(_)
            | Call::ReplaceMember(_)
            | Call::PromoteMember(_) => answer(self.members.clone()),
            Call::TransferLeader(request) => {
                answer(v1::TransferLeaderResponse { header, leader: request.name })
            }
            Call::InitCluster(_) => self.init(),
            Call::DeletePool(_)
            | Call::DeleteReservation(_)
            | Call::ExcuseNode(_)
            | Call::FinishRecovery(_) => quorate_scripted::header(header.unwrap_or_default()),
            _ => Err(Status::unimplemented("quoratectl does not call this")),
        }
    }

    fn init(&self) -> Result<Answer, Status> {
        let mut status = self.status.lock().unwrap();
        match &self.after_init {
            Some(after) if status.role == "unborn" => {
                *status = after.clone();
                header(v1::Header::default())
            }
            _ => {
                let (code, reason) = (Code::FailedPrecondition, Reason::AlreadyInitialized);
                Err(refusal(code, reason, "initialized before", &[]))
            }
        }
    }

    fn pool(&self, name: &str) -> Result<v1::PoolStatus, Status> {
        let named = |pool: &&v1::PoolStatus| pool.spec.as_ref().is_some_and(|s| s.name == name);
        self.pools.iter().find(named).cloned().ok_or_else(|| {
            let message = format!("no pool default/{name}");
            refusal(Code::NotFound, Reason::PoolNotFound, &message, &[("pool", name)])
        })
    }
}

fn revision() -> Option<v1::Header> {
    let revision = Some(v1::Revision { index: 99, position: 1 });
    Some(v1::Header { revision, ..v1::Header::default() })
}

/// How a run of the program ended.
#[derive(Debug)]
pub(crate) struct Ended {
    /// Its arguments, for the message of a failed check.
    pub(crate) line: String,
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ended {
    /// Checks the exit code, and that stderr has each of these parts.
    #[track_caller]
    pub(crate) fn assert_exit(self, code: i32, parts: &[&str]) -> Ended {
        assert_eq!(self.code, code, "{}: {}", self.line, self.stderr);
        for part in parts {
            assert!(self.stderr.contains(part), "{}: no {part:?} in {}", self.line, self.stderr);
        }
        self
    }

    /// The same, and that stdout is empty.
    #[track_caller]
    pub(crate) fn assert_refusal(self, code: i32, parts: &[&str]) -> Ended {
        assert_eq!(self.stdout, "", "{}", self.line);
        self.assert_exit(code, parts)
    }

    #[track_caller]
    pub(crate) fn assert_success(self) -> Ended {
        self.assert_exit(0, &[])
    }
}

/// Runs the words of a line against these endpoints, without TLS.
pub(crate) async fn quoratectl_at(endpoints: &str, line: &str) -> Ended {
    let line = format!("--insecure --endpoints {endpoints} {line}");
    quoratectl(&line.split(' ').collect::<Vec<_>>()).await
}

/// Runs the real program with these arguments, and an environment that has only the width of the terminal.
pub(crate) async fn quoratectl(arguments: &[&str]) -> Ended {
    quoratectl_with(&[], arguments).await
}

/// The same with more environment variables.
pub(crate) async fn quoratectl_with(environment: &[(&str, &str)], arguments: &[&str]) -> Ended {
    let output = tokio::process::Command::new(env!("CARGO_BIN_EXE_quoratectl"))
        .args(arguments)
        .env_clear()
        .env("COLUMNS", "80")
        .env("TZ", "UTC0")
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let Output { status, stdout, stderr } = output.await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let line = arguments.join(" ");
    Ended { line, code: status.code().unwrap(), stdout: text(stdout), stderr: text(stderr) }
}

/// Compares with the snapshot of this name in `tests/snapshots`.
pub(crate) fn snapshot(name: &str, text: &str) {
    // The fixed times of these tests are older each day.
    let ageless =
        text.split_inclusive([' ', '\n']).map(|word| match word.trim_end().strip_suffix('d') {
            Some(days) if days.len() > 2 && days.parse::<u32>().is_ok() => {
                word.replace(days, "999")
            }
            _ => word.to_owned(),
        });
    let text: String = ageless.collect();
    insta::with_settings!({snapshot_path => "../snapshots", prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!(name, text);
    });
}

/// Compares the table and the JSON of a command with their snapshots. Its YAML must have the same content as the JSON.
pub(crate) async fn snapshot_formats(name: &str, run: impl AsyncFn(&str) -> String) {
    snapshot(&format!("{name}.table"), &run("table").await);
    let json = run("json").await;
    snapshot(&format!("{name}.json"), &json);
    let yaml = run("yaml").await;
    assert!(!yaml.starts_with('{'), "{yaml}");
    assert_eq!(
        yaml::values(&yaml).unwrap(),
        [serde_json::from_str::<Value>(&json).unwrap()],
        "{name}"
    );
}
