//! Addresses that a pod requests: `args.cni.ips`, `CNI_ARGS` `IP` and `GATEWAY`, `runtimeConfig.ips`, `args.cni.vmAddresses`.
//!
//! The pod gets such an address from the configured ranges and pools, instead of the next free one. The cluster
//! refuses it if it is taken, a gateway, or in none of them. This differs from whereabouts, which adds the address of
//! `IP` to the assigned one, and does not check whether it is free.

use std::net::IpAddr;

use quorate_proto::limits::MAX_SLOTS;

use super::address::{parse_cidr, parse_ip_of};
use super::among::Among;
use super::error::Error;
use super::fields::Fields;
use super::remark::Remark;
use super::vm;
use crate::cni::args::Args;
use crate::cni::result::AddResult;

/// The requested addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requested {
    /// The addresses without duplicates.
    pub ips: Vec<IpAddr>,
    /// The set that the pod names.
    pub among: Among,
    /// Whether `IP` of `CNI_ARGS` is among them.
    pub by_args: bool,
}

/// Reads `ips` of `args.cni` (`of_pod`) and of `runtime`. `IP` of `CNI_ARGS` is used if the first is not set, as the
/// conventions of CNI say.
///
/// # Errors
/// If one is not an address, or there are too many.
pub fn ips(
    of_pod: &mut Fields,
    runtime: &mut Fields,
    args: &Args,
    remarks: &mut Vec<Remark>,
) -> Result<Requested, Error> {
    let mut texts: Vec<(&str, String)> = Vec::new();
    let conventional = of_pod.strings("ips", MAX_SLOTS)?;
    let by_args = conventional.is_empty();
    if by_args {
        texts.extend(listed(&args.ip).map(|text| ("CNI_ARGS IP", text.to_owned())));
    } else if !args.ip.is_empty() {
        let text = "is ignored, because args.cni.ips is set";
        remarks.push(Remark::note("CNI_ARGS IP", text).of(&args.ip));
    }
    let by_args = by_args && !texts.is_empty();
    texts.extend(conventional.into_iter().map(|text| ("args.cni.ips", text)));
    let by_runtime = runtime.strings("ips", MAX_SLOTS)?;
    texts.extend(by_runtime.into_iter().map(|text| ("runtimeConfig.ips", text)));
    let mut ips = vm::read(of_pod, &args.ifname)?;
    for (field, text) in texts {
        let ip = parsed(field, &text)?;
        if !ips.contains(&ip) {
            ips.push(ip);
        }
    }
    if ips.len() > MAX_SLOTS {
        let field = "requested addresses".to_owned();
        return Err(Error::TooMany { field, count: ips.len(), limit: MAX_SLOTS });
    }
    let among = Among::read(of_pod)?;
    among.request(&args.pod_name, &mut ips)?;
    Ok(Requested { ips, among, by_args })
}

/// Reads `GATEWAY` of `CNI_ARGS`. Each gateway applies to the addresses in its network.
///
/// # Errors
/// If one is not an address.
pub fn gateways(args: &Args) -> Result<Vec<IpAddr>, Error> {
    listed(&args.gateway).map(|text| parsed("CNI_ARGS GATEWAY", text)).collect()
}

/// Checks that the result of a claim's ADD has each address of `IP`, with the same prefix length. DRANET sets these addresses
/// in any case, beside those of the result.
///
/// # Errors
/// If one is missing, or has another prefix length.
pub fn check_for_claim(ip: &str, result: &AddResult) -> Result<(), Error> {
    for wanted in listed(ip).filter_map(parse_cidr) {
        let problem = match result.ips.iter().find(|ip| ip.address.addr() == wanted.addr()) {
            Some(given) if given.address == wanted => continue,
            Some(given) => format!("its pool has another prefix length: write {}", given.address),
            None => {
                "this claim already has another address: delete the pod and its claim".to_owned()
            }
        };
        return Err(Error::invalid("interface.addresses", wanted.to_string(), problem));
    }
    Ok(())
}

fn listed(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|text| !text.is_empty())
}

fn parsed(field: &str, text: &str) -> Result<IpAddr, Error> {
    parse_ip_of(text)
        .ok_or_else(|| Error::invalid(field, text, "not an IP address: write one such as 10.0.0.1"))
}
