//! Help and version texts for a person who runs the plugin by hand.

use std::ffi::OsString;

use quorate_netconf::cni::Version;
use quorate_netconf::config::error::cut;
use quorate_netconf::config::settings::NODE_FILE;

use crate::statedir;

/// The text for `--version` or `--help`. Other arguments are ignored if the environment has a verb, as by the
/// reference plugins; runtimes pass none.
pub fn answer(arguments: impl IntoIterator<Item = OsString>) -> Option<String> {
    arguments.into_iter().find_map(|argument| match argument.to_str()? {
        "--version" | "-V" => Some(version()),
        "--help" | "-h" => Some(help()),
        _ => None,
    })
}

/// The error message for an unknown argument, if the environment has no verb.
pub fn usage_error(mut arguments: impl Iterator<Item = OsString>) -> Option<String> {
    let first = arguments.next()?;
    let shown = cut(&first.to_string_lossy());
    Some(format!("quorate: unknown argument {shown:?}; see quorate --help\n"))
}

fn version() -> String {
    format!("quorate {}\nCNI versions: {}\n", env!("CARGO_PKG_VERSION"), spoken())
}

fn spoken() -> String {
    Version::ALL.join(", ")
}

/// The help text.
pub fn help() -> String {
    format!(
        "\
quorate {version}: CNI IPAM plugin of Quorate, which keeps addresses in a replicated log.

Container runtimes run it, with the verb in the environment (CNI_COMMAND=ADD, DEL, CHECK, GC, STATUS
or VERSION, with CNI_CONTAINERID, CNI_NETNS and CNI_IFNAME) and the network configuration on stdin.
It prints the result on stdout. One command is for people, and needs no cluster:

  quorate validate FILE|-       shows what an ADD would do with a network; see quorate validate --help

CNI versions: {spoken}

Example configuration:
  {{\"cniVersion\": \"1.1.0\", \"name\": \"storage\", \"type\": \"macvlan\", \"master\": \"eth1\",
   \"ipam\": {{\"type\": \"quorate\", \"range\": \"10.20.0.0/16\", \"exclude\": [\"10.20.0.0/28\"]}}}}
Keys of \"ipam\" that choose the addresses, one from each range or pool:
  range, range_start, range_end, exclude, gateway, ipRanges   as in whereabouts
  subnet, rangeStart, rangeEnd, gateway, ranges               as in host-local, with exclude as well
  pools: [\"NAME\"] or [[\"NAME\", \"OTHER\"], [\"V6\"]]          pools of `quoratectl pool create`
  space or network_name         the address space; \"default\" if unset
  enable_overlapping_ranges     if false, each range gets its own address space
  wholePrefix, allowOffSubnetGateway, lenient   accept ranges that are refused otherwise
  identity                      the name for which a pod's addresses wait; \"\" if they must not wait
  liveMigration                 if true, the launcher pods of a KubeVirt VM share its addresses
  probe                         true or a wait in ms: probe in every ADD; false: never
  strict                        refuse all unknown keys, not only those about addresses
Keys that are copied into the result:
  routes, dns, resolvConf, addresses (static ones, which are not reserved in the cluster)
Keys that control the plugin:
  nodeFile, addTimeoutMs, delTimeoutMs, log_file, log_level, statusOnExhaustion
  endpoints: [\"NAME=IP:PORT\"], tls: {{caFile, certificateFile, keyFile}}   instead of the node file's
  configuration_path            whereabouts' flat file, with defaults for keys that are not set here
A pod can request an address with CNI_ARGS IP= (and GATEWAY=), args.cni.ips or runtimeConfig.ips,
one of a set with args.cni.among, and a range with runtimeConfig.ipRanges. Keys of whereabouts and
host-local about storage, leases and node slices are ignored, because Quorate does not need them.

The node file has the name of this node and the addresses of the servers. The agent writes it, by
default to {node_file}. The plugin's own files are in
{state_dir}.

Try it:  echo '{{}}' | CNI_COMMAND=VERSION quorate
",
        version = env!("CARGO_PKG_VERSION"),
        spoken = spoken(),
        node_file = NODE_FILE,
        state_dir = statedir::DEFAULT,
    )
}
