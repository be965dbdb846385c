//! Three members of etcd with their default settings, as a store of addresses.
//!
//! etcd has the easier job: the client knows a free address, and there is no fence, cool-down or index. One transaction
//! writes the owner if the address has none, and one deletes it if it is still the same.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, bail, ensure};
use prost::Message;
use quorate_proto::v1::Attachment;
use quorate_testbed::process::{Process, output_of};
use quorate_testbed::wait::{PATIENCE, until};
use quorate_testbed::{ports, requests};
use tonic::transport::Channel;

use super::{CALL, Connection};
use crate::zones::Setting;

/// The first line of `etcd --version`.
pub(super) fn version() -> Result<String> {
    let text = output_of(Command::new("etcd").arg("--version"));
    let text = text.context("etcd is needed: `scripts/setup.sh bench` installs it")?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

/// etcd in a setting.
pub(super) struct Program {
    path: PathBuf,
    _folder: tempfile::TempDir,
}

impl Program {
    pub(super) fn find(setting: Setting) -> Result<Program> {
        let (folder, paths) = (tempfile::tempdir()?, std::env::var_os("PATH").unwrap_or_default());
        let real = std::env::split_paths(&paths).map(|it| it.join("etcd")).find(|it| it.is_file());
        let path = setting.replica(&real.context("etcd is not in PATH")?, folder.path())?;
        Ok(Program { path, _folder: folder })
    }
}

/// A running cluster. Dropping it ends its processes and removes its folder.
pub(super) struct Etcd {
    members: Vec<(String, Process)>,
    _folder: tempfile::TempDir,
}

impl Etcd {
    pub(super) fn start(program: &Program) -> Result<Etcd> {
        let folder = tempfile::Builder::new().prefix("quorate-etcd-").tempdir()?;
        let url = || anyhow::Ok(format!("http://{}", ports::reserve()?));
        let peers = [("a", url()?), ("b", url()?), ("c", url()?)];
        let all = peers.each_ref().map(|(name, url)| format!("{name}={url}")).join(",");
        let mut members = Vec::new();
        for (name, peer) in peers {
            let (client, mut etcd) = (url()?, Command::new(&program.path));
            etcd.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
            etcd.current_dir(&folder).args(["--name", name, "--initial-cluster", &all]);
            etcd.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            members.push((client, Process::start(etcd, &folder.path().join(name))?));
        }
        Ok(Etcd { members, _folder: folder })
    }

    /// Opens a connection to the leader.
    pub(super) async fn connect(&self) -> Result<Leader> {
        until("a leader of etcd", PATIENCE, async || {
            for (url, process) in &self.members {
                let channel = Channel::from_shared(url.clone())?.timeout(CALL).connect().await;
                let member = Leader(channel.with_context(|| process.tail(5))?);
                let status: Status = member.call("/etcdserverpb.Maintenance/Status", ()).await?;
                if status.header.is_some_and(|header| header.member_id == status.leader) {
                    return Ok(member);
                }
            }
            bail!("no member leads")
        })
        .await
    }
}

/// A connection to the leader.
#[derive(Clone)]
pub(super) struct Leader(Channel);

impl Leader {
    async fn call<A: Message + Default + 'static>(
        &self,
        path: &'static str,
        message: impl Message + 'static,
    ) -> Result<A> {
        let mut grpc = tonic::client::Grpc::new(self.0.clone());
        grpc.ready().await?;
        let (request, codec) = (tonic::Request::new(message), tonic_prost::ProstCodec::default());
        Ok(grpc.unary(request, path.try_into()?, codec).await?.into_inner())
    }

    /// Makes the change if the key has that revision, which is 0 for a missing one. Returns the new revision.
    async fn change(&self, key: &str, revision: i64, change: Change) -> Result<i64> {
        let condition =
            Condition { target: LAST_CHANGE, key: key.into(), revision: Some(revision) };
        let request = Transaction { condition: Some(condition), change: Some(change) };
        let answer: Outcome = self.call("/etcdserverpb.KV/Txn", request).await?;
        ensure!(answer.succeeded, "{key} has another owner");
        Ok(answer.header.unwrap_or_default().revision)
    }
}

impl Connection for Leader {
    type Held = (String, i64);

    async fn take(&self, owner: Attachment) -> Result<Self::Held> {
        static NEXT: AtomicU32 = AtomicU32::new(10 << 24);
        let key = format!("/addresses/{}", Ipv4Addr::from(NEXT.fetch_add(1, Ordering::Relaxed)));
        let value = requests::allocate(&owner, &owner.network).encode_to_vec();
        let put = Some(Pair { key: key.clone(), value });
        let revision = self.change(&key, 0, Change { put, delete: None }).await?;
        Ok((key, revision))
    }

    async fn give_back(&self, (key, revision): Self::Held) -> Result<()> {
        let delete = Some(Pair { key: key.clone(), value: Vec::new() });
        self.change(&key, revision, Change { put: None, delete }).await.map(drop)
    }
}

// The fields of etcd's API that are used here. The crate for it would need `protoc` in every build.

/// The target of a condition: the revision of the key's last change.
const LAST_CHANGE: i32 = 2;

#[derive(Message)]
struct Transaction {
    #[prost(message, tag = "1")]
    condition: Option<Condition>,
    #[prost(message, tag = "2")]
    change: Option<Change>,
}

#[derive(Message)]
struct Condition {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(string, tag = "3")]
    key: String,
    #[prost(int64, optional, tag = "6")]
    revision: Option<i64>,
}

#[derive(Message)]
struct Change {
    #[prost(message, tag = "2")]
    put: Option<Pair>,
    #[prost(message, tag = "3")]
    delete: Option<Pair>,
}

#[derive(Message)]
struct Pair {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct Outcome {
    #[prost(message, tag = "1")]
    header: Option<Header>,
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

#[derive(Message)]
struct Status {
    #[prost(message, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
}
