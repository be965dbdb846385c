//! The simulated service: one replica that never fails, with at most one pool of each address family.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::history::call::{Answer, Call, Pool, Revision, Stamp};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;
use crate::workload::test_answers::refused;

/// A bug of the simulated service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// An address that has an owner is assigned again.
    Duplicate,
    /// An ADD is acknowledged, but not stored.
    LostAnswer,
    /// A fenced ADD takes effect.
    NoFence,
    /// A listing shows an old state, with its revision or with the current one.
    StaleRead,
    /// A dual-stack pod gets only one address.
    OneAddress,
    /// An older sandbox keeps its allocation when a newer one of its pod gets addresses.
    Leak,
    /// A repeated ADD gets another address.
    OtherAddress,
    /// The answer to a DEL does not contain the released addresses.
    EmptyAnswer,
    /// An assigned address is outside all pools.
    Outside,
}

#[derive(Clone)]
struct Held {
    addresses: Vec<String>,
    made: Stamp,
    latest: Stamp,
    pod: String,
}

#[derive(Default)]
pub(super) struct Service {
    pub(super) pools: Vec<Pool>,
    /// Its bug, and the probability that the bug strikes when it can.
    pub(super) bug: Option<(Bug, f64)>,
    revision: u64,
    held: BTreeMap<Owner, Held>,
    fences: BTreeMap<Owner, Stamp>,
    /// Revision and state some time ago, for stale reads.
    past: (u64, BTreeMap<Owner, Held>),
}

impl Service {
    pub(super) fn new(pools: Vec<Pool>, bug: Option<(Bug, f64)>) -> Service {
        Service { pools, bug, ..Service::default() }
    }

    pub(super) fn apply(&mut self, call: &Call, rng: &mut StdRng) -> Outcome {
        if self.revision.is_multiple_of(20) {
            self.past = (self.revision, self.held.clone());
        }
        self.revision += u64::from(!call.is_read());
        let revision = Revision { index: self.revision, position: 0 };
        Outcome::Ok(match call {
            Call::CreatePool { .. } => Answer::CreatePool { revision },
            Call::Allocate { owner, slots, stamp, pod, .. } => {
                match self.allocate(owner, slots, *stamp, pod, rng) {
                    Ok((addresses, fresh)) => Answer::Allocate { revision, addresses, fresh },
                    Err(reason) => return refused(call, reason),
                }
            }
            Call::Release { owner, stamp } => {
                let mut addresses = self.end(owner, *stamp, |held| held.latest <= *stamp);
                if self.strikes(Bug::EmptyAnswer, rng) {
                    addresses.clear();
                }
                Answer::Release { revision, addresses }
            }
            Call::Abort { owner, stamp } => {
                let own = |held: &Held| held.made == *stamp && held.latest == *stamp;
                Answer::Abort { revision, addresses: self.end(owner, *stamp, own) }
            }
            Call::List { pool, .. } => self.list(pool, revision, rng),
            other => panic!("{other:?}"),
        })
    }

    /// Returns the addresses and whether they are new, or the reason of the refusal.
    fn allocate(
        &mut self,
        owner: &Owner,
        slots: &[Vec<String>],
        stamp: Stamp,
        pod: &str,
        rng: &mut StdRng,
    ) -> Result<(Vec<String>, bool), &'static str> {
        let fenced = self.fences.get(owner).is_some_and(|fence| stamp <= *fence);
        if fenced && !self.strikes(Bug::NoFence, rng) {
            return Err("FENCED");
        }
        let of_pod = self.held.iter().filter(|(_, held)| !pod.is_empty() && held.pod == pod);
        let older: Vec<Owner> =
            of_pod.map(|(other, _)| other).filter(|other| *other != owner).cloned().collect();
        if older.iter().any(|other| stamp <= self.held[other].latest) {
            return Err("SUPERSEDED");
        }
        let mut inherited = None;
        for other in older {
            if !self.strikes(Bug::Leak, rng) {
                inherited = self.held.remove(&other).map(|held| held.addresses);
            }
            self.fences.insert(other, stamp);
        }
        if let Some(held) = self.held.get_mut(owner) {
            held.latest = held.latest.max(stamp);
            let mut addresses = held.addresses.clone();
            if self.strikes(Bug::OtherAddress, rng) {
                addresses[0] = self.pick(&slots[0][0], rng)?;
            }
            return Ok((addresses, false));
        }
        let mut addresses = match inherited {
            Some(addresses) => addresses,
            None => slots.iter().map(|slot| self.pick(&slot[0], rng)).collect::<Result<_, _>>()?,
        };
        if self.strikes(Bug::OneAddress, rng) {
            addresses.truncate(1);
        }
        if self.strikes(Bug::Outside, rng) {
            addresses[0] = "192.168.7.7".to_owned();
        }
        if !self.strikes(Bug::LostAnswer, rng) {
            let pod = pod.to_owned();
            let held = Held { addresses: addresses.clone(), made: stamp, latest: stamp, pod };
            self.held.insert(owner.clone(), held);
        }
        Ok((addresses, true))
    }

    /// The lowest free address of a pool.
    fn pick(&self, pool: &str, rng: &mut StdRng) -> Result<String, &'static str> {
        let taken: BTreeSet<&String> = self.held.values().flat_map(|h| &h.addresses).collect();
        let (network, twice) = (self.network(pool), self.strikes(Bug::Duplicate, rng));
        let hosts = network.hosts().filter(|host| *host != network.network());
        let free = hosts.map(|host| host.to_string()).find(|host| twice || !taken.contains(host));
        free.ok_or("POOL_EXHAUSTED")
    }

    /// Raises the fence of an owner, and frees its addresses if the call `ends` its allocation.
    fn end(&mut self, owner: &Owner, stamp: Stamp, ends: impl Fn(&Held) -> bool) -> Vec<String> {
        let fence = self.fences.entry(owner.clone()).or_insert(stamp);
        *fence = stamp.max(*fence);
        if !self.held.get(owner).is_some_and(ends) {
            return Vec::new();
        }
        self.held.remove(owner).unwrap().addresses
    }

    fn list(&self, pool: &str, mut revision: Revision, rng: &mut StdRng) -> Answer {
        let mut held = &self.held;
        if self.strikes(Bug::StaleRead, rng) {
            held = &self.past.1;
            if rng.random_bool(0.5) {
                revision.index = self.past.0;
            }
        }
        // By family, so that an address outside all pools is listed too.
        let is_v6 = self.network(pool).addr().is_ipv6();
        let owners = held.iter().flat_map(|(owner, held)| {
            let addresses = held.addresses.iter().filter(|address| address.contains(':') == is_v6);
            addresses.map(|address| (address.clone(), owner.clone()))
        });
        Answer::List { revision, owners: owners.collect() }
    }

    fn network(&self, name: &str) -> IpNet {
        self.pools.iter().find(|pool| pool.name == name).unwrap().cidr.parse().unwrap()
    }

    fn strikes(&self, bug: Bug, rng: &mut StdRng) -> bool {
        self.bug.is_some_and(|(own, probability)| own == bug && rng.random_bool(probability))
    }
}
