//! Gets an address as a pod does, and gives it back.
//!
//! It runs the node's own plugin, which also tests the agent, the node's certificate and the way to the replicas. A call
//! in the name of a made-up node would leave that node in the cluster for ever.

use std::io;
use std::path::Path;
use std::process::{Output, Stdio};

use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::session::Session;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::v1;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::error::HookError;

/// Name of network, container and address space. The space keeps the check apart from all real pools.
const NAME: &str = "quorate-check";
/// A network that is reserved for examples (RFC 5737). No interface gets the address.
const RANGE: &str = "192.0.2.0/24";

pub(super) async fn run(session: &Session, plugin: &Path, node_file: &str) -> Result<()> {
    let ipam = json!({"type": "quorate", "range": RANGE, "space": NAME, "nodeFile": node_file});
    let config = json!({"cniVersion": "1.0.0", "name": NAME, "ipam": ipam}).to_string();
    let added = call(plugin, "ADD", &config).await;
    // Also after a failed ADD, as a runtime does.
    let deleted = call(plugin, "DEL", &config).await;
    let note = match (added, deleted) {
        // The cluster has answered, and the check has no interface on which it could probe. A skipped node must not fail an upgrade.
        (Err(HookError::Plugin { why, .. }), Ok(_)) if why.starts_with(IN_DOUBT) => {
            format!(
                "the plugin has reached the cluster, but pods that cannot probe have to wait: {why}"
            )
        }
        (added, deleted) => {
            let (result, _) = (added?, deleted?);
            format!(
                "the plugin got the address {} and released it",
                released(session, &result).await?
            )
        }
    };
    let request = v1::DeletePoolRequest { space: NAME.to_owned(), name: RANGE.to_owned() };
    match session.client.delete_pool(request, session.budget()).await {
        // A check on another node may have an address, or have deleted the pool.
        Err(error) if !matches!(error.reason, Some(Reason::PoolInUse | Reason::PoolNotFound)) => {
            Err(Error::call("the pool of the check was not deleted")(error))
        }
        _ => {
            print_note(&note);
            Ok(())
        }
    }
}

/// The address of an ADD's result, if the cluster has released it. A DEL also succeeds if the release only went to the spool.
async fn released(session: &Session, result: &Value) -> Result<String> {
    let address = result["ips"][0]["address"].as_str().and_then(|cidr| cidr.split('/').next());
    let address = address.ok_or(Error::Incomplete("address"))?.to_owned();
    let space = NAME.to_owned();
    let request = v1::GetAddressRequest { space, address: address.clone(), ..Default::default() };
    let answer = session.client.get_address(request, session.budget()).await;
    if answer.map_err(Error::call("the address was not read"))?.allocation.is_some() {
        let why = format!("{address} is still in use");
        return Err(HookError::Plugin { verb: "DEL", why }.into());
    }
    Ok(address)
}

/// Runs the plugin, which keeps its own time limits, and returns its result.
async fn call(plugin: &Path, verb: &'static str, config: &str) -> Result<Value, HookError> {
    let failed = |why| HookError::Plugin { verb, why };
    let output = execute(plugin, verb, config).await;
    let output = output.map_err(|error| failed(format!("{}: {error}", plugin.display())))?;
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    if !output.status.success() {
        let why = result["msg"].as_str().map_or(output.status.to_string(), str::to_owned);
        return Err(failed(why));
    }
    Ok(result)
}

async fn execute(plugin: &Path, verb: &str, config: &str) -> io::Result<Output> {
    let mut child = tokio::process::Command::new(plugin)
        .env_clear()
        .envs([("CNI_COMMAND", verb), ("CNI_CONTAINERID", NAME), ("CNI_IFNAME", "net1")])
        .env("CNI_NETNS", format!("/run/netns/{NAME}"))
        .env("CNI_PATH", plugin.parent().unwrap_or(plugin))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(config.as_bytes()).await?;
    }
    child.wait_with_output().await
}
