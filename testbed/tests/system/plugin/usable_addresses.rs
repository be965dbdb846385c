//! `quorate validate` and the service compute the usable addresses of a range separately. Random ranges show that they
//! agree.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use quorate_netconf::config::range::Rules;
use quorate_netconf::config::usable::{between, count};
use quorate_state::command::{Command, PoolSpec};
use quorate_state::range::{Bounds, usable};
use quorate_state::types::{ClusterTime, Order, PoolKey, Revision};
use quorate_state::{At, State};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const DRAWN: u32 = 20_000;

/// A random network, mostly a small one, so that bounds and exclusions overlap.
fn network(random: &mut StdRng) -> IpNet {
    let bits: u128 = random.random();
    let host = *[0, 1, 2, 3, 4, 8, 16, 20, 32].get(random.random_range(0..9)).unwrap_or(&8);
    if random.random() {
        let low = u32::try_from(bits & u128::from(u32::MAX)).unwrap_or_default();
        IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::from(low), 32 - host)).trunc()
    } else {
        let host = if random.random() { host } else { host * 4 };
        IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::from(bits), 128 - host)).trunc()
    }
}

/// A random address in a network, or just outside of it.
fn near(random: &mut StdRng, net: IpNet) -> IpAddr {
    let number = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => u128::from(u32::from(ip)),
        IpAddr::V6(ip) => u128::from(ip),
    };
    let (low, high) = (number(net.network()), number(net.broadcast()));
    let near = match random.random_range(0..4) {
        0 => low.wrapping_add(random.random_range(0..4)).wrapping_sub(1),
        1 => high.wrapping_sub(random.random_range(0..4)).wrapping_add(1),
        _ => low + random.random_range(0..=high - low),
    };
    match net {
        IpNet::V4(_) => {
            let low = u32::try_from(near & u128::from(u32::MAX)).unwrap_or_default();
            IpAddr::V4(Ipv4Addr::from(low))
        }
        IpNet::V6(_) => IpAddr::V6(Ipv6Addr::from(near)),
    }
}

fn some<T>(random: &mut StdRng, value: T) -> Option<T> {
    random.random::<bool>().then_some(value)
}

#[test]
fn both_find_the_same_first_and_last_address() {
    let mut random = StdRng::seed_from_u64(1);
    let mut agreed = 0;
    for _ in 0..DRAWN {
        let net = network(&mut random);
        let (first, last) = (near(&mut random, net), near(&mut random, net));
        let (first, last) = (some(&mut random, first), some(&mut random, last));
        let whole_prefix = random.random();
        let rules = Rules { whole_prefix, ..Rules::default() };
        let ours = between(net, first, last, rules);
        for lenient in [false, true] {
            let bounds = Bounds { first, last, whole_prefix, lenient };
            match usable(net, bounds) {
                Ok(theirs) => {
                    let ours = ours.unwrap_or_else(|| panic!("{net} {bounds:?}: {theirs:?}"));
                    let ours = (ours.first, ours.last);
                    assert_eq!(ours, (theirs.first, theirs.last), "{net} {bounds:?}");
                    agreed += 1;
                }
                // The plugin refuses such a range earlier, when it reads the configuration.
                Err(_) if !lenient => {}
                Err(refusal) => assert_eq!(ours, None, "{net} {bounds:?}: {refusal}"),
            }
        }
    }
    assert!(agreed > DRAWN, "only {agreed} ranges were compared");
}

#[test]
fn both_count_the_same_number_of_addresses() {
    let mut random = StdRng::seed_from_u64(2);
    let mut agreed = 0;
    for _ in 0..DRAWN {
        let net = network(&mut random);
        let exclude: Vec<IpNet> = (0..random.random_range(0..4))
            .map(|_| {
                let length = random.random_range(net.prefix_len()..=net.max_prefix_len());
                let address = near(&mut random, net);
                IpNet::new(address, length).unwrap().trunc()
            })
            .collect();
        let gateway = near(&mut random, net);
        let gateway = some(&mut random, gateway);
        let whole_prefix = random.random();
        let key = PoolKey { space: "s".to_owned(), name: "p".to_owned() };
        let spec = PoolSpec {
            disabled: false,
            placement: Default::default(),
            key: key.clone(),
            cidr: net,
            first: None,
            last: None,
            exclude: exclude.clone(),
            gateway,
            allocate_gateway: false,
            whole_prefix,
            routes: Vec::new(),
            dns: quorate_state::types::Dns::default(),
            order: Order::Lowest,
            cool_down_ms: 0,
        };
        let mut state = State::new();
        let at =
            At { revision: Revision { index: 1, position: 0 }, clock: ClusterTime(1), wall_ms: 1 };
        if state.apply(&Command::CreatePool(spec), at).0.is_err() {
            continue;
        }
        let rules = Rules { whole_prefix, ..Rules::default() };
        let gateways: Vec<IpAddr> = gateway.into_iter().collect();
        let ours = count(between(net, None, None, rules).unwrap(), &exclude, &gateways);
        let theirs = state.counters(&key).unwrap().capacity;
        let ours = u64::try_from(ours).unwrap_or(u64::MAX);
        assert_eq!(ours, theirs, "{net} without {exclude:?} {gateway:?} {whole_prefix}");
        agreed += 1;
    }
    assert!(agreed > DRAWN / 2, "only {agreed} ranges were compared");
}
