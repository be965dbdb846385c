//! What an ADD requests: one address from each slot, which is a range or a list of pools, and optionally certain
//! addresses.
//!
//! | key | known from | meaning |
//! | --- | --- | --- |
//! | `range`, `range_start`, `range_end` | whereabouts | the first slot |
//! | `ipRanges` | whereabouts | a slot for each element, which has its own `range`, … and `gateway` |
//! | `subnet`, `rangeStart`, `rangeEnd` | host-local | one slot, unless `range` is the same network |
//! | `ranges`, `runtimeConfig.ipRanges` | host-local | a slot for each set, whose ranges are tried in order |
//! | `pools` | Quorate | `["a"]` or `[["a", "b"], ["v6"]]`: a slot for each element, whose pools are tried in order |
//! | `args.cni.pools` | Quorate | the pod's choice among `pools` |
//! | `network_name`, `space` | whereabouts, Quorate | the address space |
//! | `enable_overlapping_ranges` | whereabouts | if false, each range gets its own address space |
//! | `exclude` | whereabouts | applies to all ranges and pools |
//! | `gateway` | both | of whereabouts' ranges of the same family, and of host-local's ranges that contain it |
//! | `routes`, `dns`, `resolvConf`, `addresses` | all | copied into the result |
//! | `args.cni.ips`, `runtimeConfig.ips`, `CNI_ARGS` `IP` | all | requested addresses |
//! | `args.cni.among` | Quorate | the set from which the pod gets its addresses |
//! | `args.cni.vmStart`, `args.cni.vmAddresses` | Quorate | what the admission policy tells of a virtual machine |
//! | `identity`, `args.cni.identity`, `liveMigration` | Quorate | which pods get the same addresses |
//! | `probe` | Quorate | when the plugin asks the wire for the addresses |
//! | `lenient`, `wholePrefix`, `allowOffSubnetGateway`, `strict` | Quorate | which bounds, and which keys without effect, are accepted |

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::{MAX_LIST, MAX_NAME_BYTES, MAX_SLOTS};
use quorate_proto::v1;

use super::address::{parse_cidr, parse_ip};
use super::among::Among;
use super::error::Error;
use super::fields::Fields;
use super::network::Network;
use super::probe::Probe;
use super::range::{MAX_EXCLUDES, Rules, first_host, same_family};
use super::remark::{Level, Remark};
use super::requested::{self, Requested};
use super::reserved::Reserved;
use super::slots::{Origin, Slots};
use super::{identity, ignored_keys, pool_choice, result_fields, whereabouts};
use crate::cni::Version;
use crate::cni::args::Args;
use crate::cni::result::{self, Dns, Ip, Route};

/// What an ADD requests, and what it copies into its result.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Addressing {
    /// The address space; empty means the default one.
    pub space: String,
    /// The pod gets one address from each.
    pub slots: Vec<v1::Slot>,
    /// Certain addresses that the pod should get.
    pub requested: Vec<IpAddr>,
    /// `args.cni.among`.
    pub among: Among,
    /// `identity`.
    pub identity: identity::Configured,
    /// `liveMigration`.
    pub live_migration: bool,
    /// `args.cni.vmStart`.
    pub vm_start: bool,
    /// `probe`.
    pub probe: Probe,
    /// `addresses`.
    pub fixed: Vec<Ip>,
    /// `gateway`. It also applies to stored pools without one.
    pub gateway: Option<IpAddr>,
    /// `routes`.
    pub routes: Vec<Route>,
    /// `dns`.
    pub dns: Dns,
    /// The addresses in it, and in the `dns` of the main plugin.
    pub name_servers: Vec<IpAddr>,
    /// Addresses that stored pools must not assign.
    pub exclude: Vec<IpNet>,
    /// `isGateway` or `isDefaultGateway` of the bridge plugin.
    pub bridge_is_gateway: bool,
}

impl Addressing {
    /// Parses the remaining keys of the configuration, and `CNI_ARGS`.
    ///
    /// # Errors
    /// The first error that [`Addressing::read`] finds.
    pub fn parse(network: &mut Network, args: &Args) -> Result<Addressing, Error> {
        let (addressing, errors) = Addressing::read(network, args);
        match errors.into_iter().next() {
            Some(error) => Err(error),
            None => Ok(addressing),
        }
    }

    /// The same for an ADD, which also refuses a key about addresses that has no effect. Other calls concern pods that already
    /// have their addresses.
    ///
    /// # Errors
    /// The first error that [`Addressing::read_for_add`] finds.
    pub fn parse_for_add(network: &mut Network, args: &Args) -> Result<Addressing, Error> {
        let (addressing, errors) = Addressing::read_for_add(network, args);
        errors.into_iter().next().map_or(Ok(addressing), Err)
    }

    /// As [`Addressing::read`], but keys about addresses that have no effect are errors. They come first, since a
    /// misspelled key explains why another one is missing.
    pub fn read_for_add(network: &mut Network, args: &Args) -> (Addressing, Vec<Error>) {
        let (addressing, errors) = Addressing::read(network, args);
        let ineffective = network.remarks.extract_if(.., |it| it.level == Level::Ineffective);
        (addressing, ineffective.map(Error::Ineffective).chain(errors).collect())
    }

    /// The request of an ADD, without what the node adds to it.
    pub fn request(&self, args: Args) -> v1::AllocateRequest {
        // A configured gateway is for one family, and a second slot may have the other.
        let may_lack_gateway = self.gateway.is_none() || self.slots.len() > 1;
        v1::AllocateRequest {
            space: self.space.clone(),
            slots: self.slots.clone(),
            requested: self.requested.iter().map(ToString::to_string).collect(),
            pod: Some(v1::Pod {
                identity: self.identity.of(&args.pod_name),
                namespace: args.pod_namespace,
                name: args.pod_name,
                uid: args.pod_uid,
            }),
            live_migration: self.live_migration,
            vm_start: self.vm_start,
            among: self.among.to_wire(),
            bridge_is_gateway: self.bridge_is_gateway && may_lack_gateway,
            routers: self.routers().iter().take(MAX_LIST).map(ToString::to_string).collect(),
            exclude: self.exclude.iter().map(ToString::to_string).collect(),
            name_servers: self
                .name_servers
                .iter()
                .take(MAX_LIST)
                .map(ToString::to_string)
                .collect(),
            ..v1::AllocateRequest::default()
        }
    }

    /// The routers outside the ranges.
    fn routers(&self) -> BTreeSet<IpAddr> {
        let hops = self.routes.iter().filter_map(|route| route.gw);
        hops.chain(self.gateway).chain(self.fixed.iter().filter_map(|ip| ip.gateway)).collect()
    }

    /// The address that the bridge plugin takes in the network of an assigned address, if it is the gateway and gets none.
    pub fn bridge_address(&self, given: &v1::Address) -> Option<IpAddr> {
        let net = parse_cidr(&given.cidr).filter(|_| self.bridge_is_gateway)?;
        let has_gateway = !given.gateway.is_empty()
            || self.gateway.is_some_and(|gateway| same_family(net, gateway));
        first_host(net.trunc()).filter(|_| !has_gateway)
    }

    /// Parses the remaining keys, and returns all errors together with what could be read. Unknown keys are errors if
    /// `strict` is set, and warnings otherwise.
    pub fn read(network: &mut Network, args: &Args) -> (Addressing, Vec<Error>) {
        let Network { version, ipam, top, remarks, add_timeout, .. } = network;
        let mut slots = Slots::default();
        let strict = slots.keep(ipam.flag("strict"));
        let rules = rules(ipam, &mut slots);
        slots.context.rules = rules;
        let space = space(ipam, &mut slots);
        let mut runtime = slots.keep(top.object("runtimeConfig"));
        let mut arguments = slots.keep(top.object("args"));
        let mut of_pod = slots.keep(arguments.object("cni"));
        let requested = requested::ips(&mut of_pod, &mut runtime, args, &mut slots.remarks);
        let Requested { ips: requested, among, by_args } = slots.keep(requested);
        let identity = identity::read(ipam, &mut of_pod, &mut slots.remarks);
        let gateways = slots.keep(requested::gateways(args));
        let gateway = slots.keep(whereabouts::gateway(ipam));
        let (exclude, has_range) = (ipam.strings("exclude", MAX_EXCLUDES), ipam.has("range"));
        let exclude = slots.keep(exclude);
        slots.sets(&mut runtime, "ipRanges", Origin::Runtime);
        slots.whereabouts(ipam);
        let gateway = slots.subnet(ipam, gateway);
        slots.sets(ipam, "ranges", Origin::Sets);
        slots.pools(ipam);
        pool_choice::narrow(&mut slots, &mut of_pod).unwrap_or_else(|it| slots.errors.push(it));
        let args_gateways = if by_args { gateways.clone() } else { Vec::new() };
        let mut reserved = Reserved::new(gateway, args_gateways, top);
        reserved.exclude(&exclude, has_range, &mut slots);
        let fixed = result_fields::static_addresses(ipam, &gateways, &mut slots.remarks);
        reserved.routes("ipam.routes", ipam.get("routes"));
        let routes = result_fields::routes(ipam, &mut slots.remarks);
        let dns = result_fields::dns(ipam, &mut slots.remarks);
        let (fixed, routes, dns) = (slots.keep(fixed), slots.keep(routes), slots.keep(dns));
        reserved.fixed(&fixed);
        reserved.stray_routes(&mut of_pod, &mut slots.remarks);
        reserved.stray_routes(&mut runtime, &mut slots.remarks);
        reserved.settle(&mut slots, &requested, ipam);
        let mut addressing = Addressing {
            space,
            exclude: Vec::new(),
            bridge_is_gateway: reserved.has_bridge(),
            requested,
            among,
            identity: slots.keep(identity),
            live_migration: slots.keep(ipam.flag("liveMigration")),
            vm_start: slots.keep(of_pod.flag("vmStart")),
            probe: slots.keep(Probe::read(ipam, top)),
            fixed,
            gateway,
            routes,
            name_servers: result_fields::name_servers(&dns, top),
            dns,
            slots: slots.slots.iter().map(|slot| slot.to_wire(rules)).collect(),
        };
        if slots.slots.iter().any(|slot| slot.origin == Origin::Pools) {
            addressing.exclude =
                slots.keep(reserved.for_pools(&addressing.routers(), &addressing.requested));
        }
        let (pod, shares) = (&args.pod_name, addressing.live_migration);
        slots.remarks.extend(identity::migration_warning(pod, &addressing.identity, shares));
        slots.remarks.extend(addressing.probe.warning(top, *add_timeout));
        for other in [&*top, &runtime, &arguments, &of_pod] {
            ignored_keys::misplaced(other, &mut slots.remarks);
        }
        unknown(ipam, strict, &mut slots);
        if slots.errors.is_empty() {
            slots.keep(check(&addressing).and_then(|()| addressing.check_set()));
            slots.keep(addressing.fits(*version).map_err(Error::from));
        }
        let most = if rules.lenient { Level::Warning } else { Level::Ineffective };
        remarks
            .extend(slots.remarks.into_iter().map(|it| Remark { level: it.level.min(most), ..it }));
        (addressing, slots.errors)
    }

    /// Checks that the pod's set is inside the ranges. Only the cluster knows those of named pools.
    fn check_set(&self) -> Result<(), Error> {
        let mut choices = self.slots.iter().flat_map(|slot| &slot.choices);
        let has_pool =
            choices.any(|it| matches!(it.choice, Some(v1::pool_choice::Choice::Pool(_))));
        self.among.check(|it| has_pool || self.range_of(it).is_some())
    }

    /// Checks that the result can be written in this CNI version.
    ///
    /// # Errors
    /// If two addresses of one family are requested, and the version supports only one.
    fn fits(&self, version: Version) -> Result<(), result::Error> {
        if !version.one_address_a_family() {
            return Ok(());
        }
        let of_slots = self.slots.iter().filter_map(is_v4);
        let fixed = self.fixed.iter().map(|ip| ip.address.addr().is_ipv4());
        let (v4, v6): (Vec<bool>, Vec<bool>) = of_slots.chain(fixed).partition(|is_v4| *is_v4);
        if v4.len() > 1 || v6.len() > 1 {
            Err(result::Error::TwoOfAFamily(version))
        } else {
            Ok(())
        }
    }

    /// The range of the configuration that has an address.
    pub fn range_of(&self, address: IpAddr) -> Option<&v1::InlineRange> {
        let choices = self.slots.iter().flat_map(|slot| &slot.choices);
        choices.filter_map(|choice| choice.choice.as_ref()).find_map(|choice| {
            let v1::pool_choice::Choice::Range(range) = choice else { return None };
            let has_it = parse_cidr(&range.cidr)?.contains(&address)
                && parse_ip(&range.first).is_none_or(|first| first <= address)
                && parse_ip(&range.last).is_none_or(|last| address <= last);
            has_it.then_some(range)
        })
    }

    /// The pools and ranges, for messages: slots are joined by `+`, alternatives by `,`.
    pub fn label(&self) -> String {
        let slot = |slot: &v1::Slot| {
            let names: Vec<&str> = slot.choices.iter().filter_map(choice_name).collect();
            names.join(",")
        };
        self.slots.iter().map(slot).collect::<Vec<_>>().join("+")
    }
}

fn choice_name(choice: &v1::PoolChoice) -> Option<&str> {
    match choice.choice.as_ref()? {
        v1::pool_choice::Choice::Pool(name) => Some(name),
        v1::pool_choice::Choice::Range(range) => Some(&range.cidr),
    }
}

/// Whether a slot is for IPv4; `None` if its first choice is a stored pool.
fn is_v4(slot: &v1::Slot) -> Option<bool> {
    match slot.choices.first()?.choice.as_ref()? {
        v1::pool_choice::Choice::Pool(_) => None,
        v1::pool_choice::Choice::Range(range) => Some(!range.cidr.contains(':')),
    }
}

/// Reads `space` or `network_name`, and whether each range has its own address space.
fn space(ipam: &mut Fields, slots: &mut Slots) -> String {
    let network_name = slots.keep(ipam.string("network_name"));
    let space = slots.keep(ipam.string("space"));
    if let (Some(named), Some(space)) = (&network_name, &space)
        && named != space
    {
        let text = format!("has no effect, because ipam.space is set to {space:?}");
        let remark =
            if ipam.is_default("network_name") { Remark::note } else { Remark::ineffective };
        slots.remarks.push(remark("ipam.network_name", text).of(named));
    }
    let field = ipam.name(if space.is_some() { "space" } else { "network_name" });
    let space = space.or(network_name).unwrap_or_default();
    let overlapping = !ipam.has("enable_overlapping_ranges")
        || slots.keep(ipam.flag("enable_overlapping_ranges"));
    let blank = |c: char| c.is_whitespace() || c.is_control();
    if space.len() > MAX_NAME_BYTES || space.contains(blank) {
        let problem = format!("write at most {MAX_NAME_BYTES} bytes without spaces");
        slots.errors.push(Error::invalid(field, space.as_str(), problem));
    }
    if !overlapping {
        // In whereabouts the setting only skips a check. Here it determines which addresses conflict.
        let text = "gives each range its own address space. Use the same value in all networks of a range, and do not \
                    change it while their pods run: new pods get no address until the old ones are gone";
        slots.remarks.push(Remark::note("ipam.enable_overlapping_ranges", text).of(false));
        slots.context.own_space = Some(space.clone());
    }
    space
}

/// Reports unknown keys of the section and its ranges, in strict mode as errors. Those in nested objects are always
/// warnings, which are added where the objects are read.
fn unknown(ipam: &mut Fields, strict: bool, slots: &mut Slots) {
    ignored_keys::take(ipam, &mut slots.remarks);
    slots.unknown.extend(ipam.rest());
    for unknown in std::mem::take(&mut slots.unknown) {
        if strict {
            slots.errors.push(Error::Unknown(unknown));
        } else {
            slots.remarks.push(ignored_keys::ignored(unknown));
        }
    }
}

/// Checks the request as a whole.
fn check(addressing: &Addressing) -> Result<(), Error> {
    let Addressing { slots, requested, fixed, .. } = addressing;
    if slots.len() > MAX_SLOTS {
        let field = "ipam: ranges and pools".to_owned();
        return Err(Error::TooMany { field, count: slots.len(), limit: MAX_SLOTS });
    }
    if slots.is_empty() && fixed.is_empty() {
        let remedy = "no IP ranges specified; write one, such as \"range\": \"10.0.0.0/24\", or \"pools\": [\"NAME\"]";
        return Err(Error::Missing { field: "ipam.range".to_owned(), remedy });
    }
    if let (true, Some(ip)) = (slots.is_empty(), requested.first()) {
        let problem = "requested, but no range or pool is configured: write one";
        return Err(Error::invalid("requested address", ip.to_string(), problem));
    }
    Ok(())
}

fn rules(ipam: &mut Fields, slots: &mut Slots) -> Rules {
    Rules {
        lenient: slots.keep(ipam.flag("lenient")),
        whole_prefix: slots.keep(ipam.flag("wholePrefix")),
        off_subnet_gateway: slots.keep(ipam.flag("allowOffSubnetGateway")),
    }
}
#[cfg(test)]
mod tests {
    use super::{Addressing, Args, Network, v1};
    use crate::cni::Verb;
    use serde_json::json;

    const SEED: &str = r#"{"cniVersion":"1.1.0","name":"net","ipam":{"type":"quorate",
        "range":"00192.168.1.5-192.168.1.25/24","range_start":"192.168.1.9","exclude":["fd00::/8"],
        "ipRanges":[{"range":"fd00::/64","gateway":"fd00::1","range_end":"fd00::9"}],"strict":false,
        "ranges":[[{"subnet":"10.0.0.0/31","rangeStart":"10.0.0.1"}]],"wholePrefix":true,
        "pools":[["a","b"]],"routes":[{"dst":"0.0.0.0/0","gw":"10.0.0.1","mtu":1500}],
        "addresses":[{"address":"10.9.9.9/8"}],"dns":{"nameservers":["10.0.0.2"]}},
        "runtimeConfig":{"ips":["10.0.0.1/8"],"ipRanges":[[{"subnet":"fd01::/64"}]]},
        "args":{"cni":{"ips":["10.0.0.7"]}},"prevResult":{"ips":[{"address":"10.0.0.7/8"}]}}"#;

    fn read(ipam: serde_json::Value, args: Args) -> (Addressing, Vec<String>, Vec<String>) {
        let config = serde_json::json!({"cniVersion": "1.0.0", "name": "n", "ipam": ipam});
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        let (addressing, errors) = Addressing::read(&mut network, &args);
        let errors = errors.iter().map(ToString::to_string).collect();
        (addressing, errors, network.remarks.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn all_errors_are_returned_and_the_rest_is_read() {
        let (addressing, errors, _) = read(
            json!({"range": "x", "strict": true, "gatway": 1, "ipRanges": [{"range": "10.0.0.0/24"},
                {}], "routes": [{"dst": "y"}], "dns": 7, "pools": ["p"]}),
            Args::default(),
        );
        let starts = [
            "ipam.range \"x\"",
            "ipam.ipRanges[1].range is missing",
            "ipam.routes[0].dst",
            "ipam.dns must be",
            "unsupported field ipam.gatway=1",
        ];
        assert_eq!(errors.len(), starts.len(), "{errors:?}");
        for (error, start) in errors.iter().zip(starts) {
            assert!(error.starts_with(start), "{error}");
        }
        assert_eq!(addressing.label(), "10.0.0.0/24+p");
    }

    #[test]
    fn without_overlapping_ranges_each_has_its_own_space() {
        let ipam = json!({"range": "10.0.0.7/24", "ipRanges": [{"range": "fd00::1/64"}],
            "pools": ["p"], "enable_overlapping_ranges": false, "network_name": "blue"});
        let (addressing, errors, remarks) = read(ipam, Args::default());
        assert!(errors.is_empty(), "{errors:?}");
        assert!(remarks.concat().contains("new pods get no address"), "{remarks:?}");
        assert_eq!(addressing.space, "blue");
        let spaces: Vec<&str> = addressing.slots.iter().map(|slot| slot.space.as_str()).collect();
        assert_eq!(spaces, ["own:blue:10.0.0.0/24", "own:blue:fd00::/64", ""]);
        let ipam = json!({"range": "10.0.0.7/24", "enable_overlapping_ranges": false});
        assert_eq!(read(ipam, Args::default()).0.slots[0].space, "own::10.0.0.0/24");
        for (length, errors) in [(253, 0), (254, 1)] {
            let ipam = json!({"range": "10.0.0.7/24", "network_name": "x".repeat(length),
                "enable_overlapping_ranges": false});
            assert_eq!(read(ipam, Args::default()).1.len(), errors, "{length}");
        }
    }

    #[test]
    fn each_address_gets_the_gateway_of_its_network() {
        let ipam = || {
            json!({"range": "10.0.0.0/24", "gateway": "10.0.0.1",
            "addresses": [{"address": "10.9.0.1/24"}, {"address": "10.8.0.1/24", "gateway": "10.8.0.9"}]})
        };
        let gateway_of = |addressing: &Addressing| match &addressing.slots[0].choices[0].choice {
            Some(v1::pool_choice::Choice::Range(range)) => range.gateway.clone(),
            other => panic!("{other:?}"),
        };
        let args = |ip: &str| Args {
            ip: ip.to_owned(),
            gateway: "10.0.0.5, 10.9.0.254".to_owned(),
            ..Args::default()
        };
        let (addressing, errors, _) = read(ipam(), args("10.0.0.77/24"));
        assert!(errors.is_empty(), "{errors:?}");
        assert_eq!(gateway_of(&addressing), "10.0.0.5");
        let fixed: Vec<String> =
            addressing.fixed.iter().map(|ip| ip.gateway.unwrap().to_string()).collect();
        assert_eq!(fixed, ["10.9.0.254", "10.8.0.9"]);
        let (addressing, ..) = read(ipam(), args(""));
        assert_eq!(gateway_of(&addressing), "10.0.0.1", "GATEWAY goes with IP");
        let odd = Args { gateway: "x".to_owned(), ..Args::default() };
        assert!(read(ipam(), odd).1[0].starts_with("CNI_ARGS GATEWAY \"x\""));
    }

    #[test]
    fn ignored_keys_are_reported_and_passwords_are_not_shown() {
        let ipam = json!({"range": "10.0.0.0/24", "etcd_password": "secret", "node_slice_size": "/22",
            "gatway": "10.0.0.1", "gateway": "fd00::1"});
        let (_, errors, remarks) = read(ipam, Args::default());
        assert!(errors.is_empty(), "{errors:?}");
        assert!(!remarks.concat().contains("secret"), "{remarks:?}");
        for part in [
            "ipam.etcd_password is not needed",
            "ipam.node_slice_size is not needed",
            "ipam.gatway=\"10.0.0.1\" is an unknown field: did you mean",
            "ipam.gateway=fd00::1 is of another family than 10.0.0.0/24, and ignored for it",
        ] {
            assert!(remarks.iter().any(|remark| remark.starts_with(part)), "{part}: {remarks:?}");
        }
    }

    fn parse(bytes: &[u8]) -> Option<Addressing> {
        let mut network = Network::parse(Verb::Add, bytes).ok()?;
        Addressing::parse(&mut network, &Args::default()).ok()
    }

    #[test]
    fn no_configuration_makes_it_panic() {
        assert_eq!(parse(SEED.as_bytes()).unwrap().slots.len(), 5);
        let parsed =
            crate::mutations::of(SEED).take(20_000).filter_map(|bytes| parse(&bytes)).count();
        assert!(parsed > 200, "too few of the configurations are read at all: {parsed}");
    }
}
