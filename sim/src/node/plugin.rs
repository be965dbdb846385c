//! Runs of the real plugin, for the container runtime and for the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::pin;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use std::{future, io};

use futures::future::{Either, select};
use parking_lot::Mutex;
use quorate_agent::host::PluginOutput;
use quorate_netconf::cni::{Env, Failure, Verb, Version};
use quorate_netconf::config::Network;
use quorate_netconf::config::settings::{ADD_BUDGET, DEL_BUDGET};
use quorate_proto::{resource_claim, v1};
use quorate_shim::clock::Instant;
use quorate_shim::host;
use quorate_shim::verbs::{self, Invocation};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tracing::Instrument;

use super::agent::RunningAgent;
use super::calls::OpenCall;
use super::containers::netns_path;
use super::process::Process;
use super::{Node, SPEED};
use crate::event::{Answer, Attachment, Identity, Moment};
use crate::runtime::world::{self, chance, pause};
use crate::wire::without_prefix;

/// Percentage of the runs that are killed, unless their caller wants none to be.
const KILLED: u32 = 5;
/// From the start of a process to its first instruction.
const START: Duration = Duration::from_micros(200);

const DEL_KILLED: &str = "claim: a DEL is killed";
const ADD_ENDED: &str = "claim: an ADD ends with its agent";
const LATE_DEL: &str = "claim: a DEL outlives its agent, and runs after the next ADD";
/// What a campaign must have seen of these runs.
pub(crate) const STEPS: [&str; 3] = [DEL_KILLED, ADD_ENDED, LATE_DEL];

/// What a container runtime passes to the plugin, and what the judges expect of it.
#[derive(Clone, Default)]
pub(crate) struct CniCall {
    /// The network configuration, without version and name.
    pub config: Value,
    pub pod: v1::Pod,
    /// The address that the pod asks for.
    pub requested: Option<IpAddr>,
    /// The lasting name that the cluster must find for the pod.
    pub identity: Option<Identity>,
    /// The pool or range from which each address must come.
    pub pools: Vec<String>,
    pub may_be_killed: bool,
    /// The call has the mark of a claim in place of a network namespace.
    pub is_claim: bool,
}

/// What the plugin prints. `None` if it was killed.
type Printed = Option<Result<Option<Value>, Failure>>;

/// One run of the plugin.
pub(super) struct PluginRun {
    pub attachment: Attachment,
    pub call: CniCall,
    env: BTreeMap<String, String>,
    /// The time in its stamp, and when it must have ended (G10).
    pub started: OnceLock<(u64, Moment)>,
    /// An ADD that was refused as too old, with the reason. The judges see that refusal only if the plugin prints it too: it
    /// may go on with the id of an older sandbox, or in a new epoch.
    pub too_old: Mutex<Option<(OpenCall, &'static str)>>,
    /// Its own release has failed.
    pub must_spool: AtomicBool,
    parent: Weak<RunningAgent>,
    ends_with_parent: AtomicBool,
}

impl PluginRun {
    fn new(attachment: Attachment, call: CniCall, env: BTreeMap<String, String>) -> PluginRun {
        let (started, too_old, must_spool, parent, ends_with_parent) = Default::default();
        PluginRun { attachment, call, env, started, too_old, must_spool, parent, ends_with_parent }
    }

    pub(super) fn end_with_parent(&self) -> bool {
        self.ends_with_parent.store(true, Relaxed);
        self.parent.strong_count() > 0
    }

    /// Ends the call of [`PluginRun::too_old`]. `printed` is the reason of the plugin's error.
    pub(super) fn end_too_old(&self, printed: Option<&str>) {
        let Some((call, reason)) = self.too_old.lock().take() else { return };
        call.end(match printed == Some(reason) {
            true => Answer::Refused { reason: reason.to_owned() },
            false => Answer::NotDone { why: format!("{reason}, and the plugin goes on") },
        });
    }

    /// Does what `quorate_shim::verbs::run` does after it has read its input.
    async fn main(&self, node: &Node) -> Result<Option<Value>, Failure> {
        node.state().plugin_starts = world::after(START);
        world::sleep(START).await;
        let Some(env) = Env::read(|name| self.env.get(name).map(Into::into))? else {
            return Ok(None);
        };
        let is_late = env.is_from_agent()
            && env.verb == Verb::Del
            && std::mem::take(&mut node.claim_pods().has_slow_del);
        if is_late {
            pause(300, 700).await;
            if node.files().record(&self.attachment).map(|it| it.stamp.boot_ns) > env.boot_ns {
                node.note(LATE_DEL);
            }
        }
        let network = Network::parse(env.verb, self.call.config.to_string().as_bytes())?;
        let budget = match env.verb {
            Verb::Add => network.add_timeout.unwrap_or(ADD_BUDGET),
            _ => network.del_timeout.unwrap_or(DEL_BUDGET),
        };
        let &(boot_ns, deadline) =
            self.started.get_or_init(|| (verbs::stamp_time(&env), world::after(budget / SPEED)));
        let printed =
            Box::pin(Invocation { started: Instant::now(), boot_ns, env, network }.run()).await;
        assert!(world::now() <= deadline, "G10: the plugin took longer than {budget:?}");
        assert!(
            !self.must_spool.load(Relaxed) || node.files().has_spooled(&self.attachment),
            "G6: a release that has failed is not in the spool"
        );
        self.end_too_old(printed.as_ref().err().map(|failure| failure.reason));
        printed
    }
}

/// Runs a process of the plugin until it ends, or is killed by chance or by `kill`.
async fn run(process: Arc<Process>, kill: impl Future<Output = ()>) -> Printed {
    let (node, plugin) = (&process.node, process.plugin.as_ref()?);
    let by_chance = async {
        match plugin.call.may_be_killed && chance(KILLED) {
            true => pause(0, 60).await,
            false => future::pending().await,
        }
    };
    let main =
        Box::pin(host::run_on(process.clone(), plugin.main(node).instrument(process.span())));
    match select(main, select(pin!(kill), pin!(by_chance))).await {
        Either::Left((printed, _)) => Some(printed),
        Either::Right((_, main)) => {
            node.files().kill(main, &plugin.attachment);
            None
        }
    }
}

impl Node {
    /// ADD. Returns the addresses that the plugin prints, or the reason of its error.
    pub(crate) async fn add(
        &self,
        attachment: &Attachment,
        call: CniCall,
    ) -> Result<BTreeSet<IpAddr>, &'static str> {
        let printed = self.run_for_runtime("ADD", attachment, call).await.ok_or("killed")?;
        let result = printed.map_err(|failure| failure.reason)?.unwrap_or_default();
        let ips = result["ips"].as_array().into_iter().flatten();
        Ok(ips.filter_map(|ip| without_prefix(ip["address"].as_str()?)).collect())
    }

    /// DEL. False if the plugin was killed.
    pub(crate) async fn del(&self, attachment: &Attachment, may_be_killed: bool) -> bool {
        let call = CniCall { may_be_killed, ..CniCall::default() };
        let Some(printed) = self.run_for_runtime("DEL", attachment, call).await else {
            return false;
        };
        assert!(printed.is_ok(), "G3: a DEL has failed: {printed:?}");
        true
    }

    async fn run_for_runtime(
        &self,
        verb: &str,
        attachment: &Attachment,
        mut call: CniCall,
    ) -> Printed {
        call.config["cniVersion"] = json!("1.0.0");
        call.config["name"] = json!(attachment.network);
        call.config["ipam"]["nodeFile"] = json!(self.files().node_file());
        call.config["ipam"]["stateDir"] = json!(self.files().state().path());
        let v1::Pod { namespace, name, uid, .. } = &call.pod;
        let ip = call.requested.map(|ip| ip.to_string()).unwrap_or_default();
        let netns = match call.is_claim {
            true => resource_claim::mark(""),
            false => netns_path(&attachment.container),
        };
        let env = [
            ("CNI_COMMAND", verb.to_owned()),
            ("CNI_CONTAINERID", attachment.container.clone()),
            ("CNI_IFNAME", attachment.ifname.clone()),
            ("CNI_NETNS", netns),
            (
                "CNI_ARGS",
                format!(
                    "K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={name};K8S_POD_UID={uid};IP={ip}"
                ),
            ),
        ];
        let plugin = PluginRun::new(
            attachment.clone(),
            call,
            env.map(|(key, value)| (key.to_owned(), value)).into(),
        );
        run(Process::new(self, Some(plugin)), future::pending()).await
    }

    /// Starts the plugin as a child of the agent. It is a task of its own, since it can outlive the agent.
    pub(super) fn run_for_agent(
        &self,
        command: &Command,
        stdin: &str,
    ) -> impl Future<Output = io::Result<PluginOutput>> + use<> {
        let env = command.get_envs().filter_map(|(key, value)| {
            Some((key.to_str()?.to_owned(), value?.to_str()?.to_owned()))
        });
        let (env, config): (BTreeMap<_, _>, Value) =
            (env.collect(), stdin.parse().unwrap_or_default());
        let attachment = Attachment {
            node: self.name(),
            network: config["name"].as_str().unwrap_or_default().to_owned(),
            container: env["CNI_CONTAINERID"].clone(),
            ifname: env["CNI_IFNAME"].clone(),
        };
        let is_del = env["CNI_COMMAND"] == "DEL";
        let pools = self.cluster().pools().iter().map(ToString::to_string).collect();
        let call = CniCall { config, pools, may_be_killed: true, ..CniCall::default() };
        let parent = self.with_boot(|boot| boot.agent.clone()).unwrap_or_default();
        let process =
            Process::new(self, Some(PluginRun { parent, ..PluginRun::new(attachment, call, env) }));
        let (mut stdout, output) = oneshot::channel();
        self.add_place(async move {
            let kill = async {
                stdout.closed().await;
                let Some(orphan) =
                    process.plugin.as_ref().filter(|it| it.parent.strong_count() == 0)
                else {
                    return;
                };
                match orphan.ends_with_parent.load(Relaxed) {
                    true => process.node.note(ADD_ENDED),
                    false => future::pending().await,
                }
            };
            match run(process.clone(), kill).await {
                Some(printed) => drop(stdout.send(printed)),
                None if is_del => process.node.note(DEL_KILLED),
                None => {}
            }
        });
        async {
            Ok(match output.await.map_err(io::Error::other)? {
                Ok(result) => Ok(result.unwrap_or_default().to_string().into_bytes()),
                Err(failure) => Err(failure.to_json(Version::NEWEST).to_string().into_bytes()),
            })
        }
    }
}
