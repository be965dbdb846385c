//! The pools that the names and ranges of a slot stand for, on one node and in one namespace
//! (docs/develop/semantics.md#groups-and-limits). Changes nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_bugs::planted;
use quorate_proto::LACKING;
use quorate_proto::v1::LabelValues;

use crate::index::groups::{Group, Of};
use crate::index::pools::PoolEntry;
use crate::index::state::State;
use crate::model::command::{Allocate, InlineRange, PoolChoice, PoolSpec, Slot};
use crate::model::number::Span;
use crate::model::outcome::{Refusal, Unfit};
use crate::model::placement::{Asker, Misfit, Placement};
use crate::model::record::{Allocation, Assigned, Pool};
use crate::model::replay::Old;
use crate::model::types::{ClusterTime, NodeKey, PoolKey, Route};
use crate::rules::allocate::choice::{Choice, asked, inline};
use crate::rules::allocate::order::Precedence;

/// Most values of a label that a refusal names.
const NAMED_VALUES: usize = 8;

/// A pool for a request, or the pool or group that does not fit it.
pub(crate) type Offer = Result<Choice, (PoolKey, Misfit)>;

impl Allocate {
    pub(crate) fn asker(&self) -> Asker<'_> {
        Asker {
            node: &self.attachment.node,
            namespace: &self.pod.namespace,
            creates_pools: !self.creates_no_pools,
        }
    }
}

/// Looks up the choices of each slot. Those of a slot are empty if no pool fits.
pub(crate) fn resolve(
    state: &State,
    request: &Allocate,
    now: ClusterTime,
) -> Result<Vec<Vec<Choice>>, Refusal> {
    let of_slot = |slot| Ok(usable(state.offers_of_slot(request, slot, now)?));
    request.slots.iter().map(of_slot).collect()
}

/// The offers that fit. None counts after one that waits for labels: with them, it might come first.
pub(crate) fn usable(offers: Vec<Offer>) -> Vec<Choice> {
    let known = offers.into_iter().take_while(|offer| !waits_for_labels(offer));
    known.flatten().collect()
}

pub(crate) fn waits_for_labels(offer: &Offer) -> bool {
    matches!(offer, Err((_, Misfit::LabelsUnknown | Misfit::NamespaceUnknown)))
}

/// For each slot, its choices that have the address of another allocation at that position,
/// whatever their limits are. A subnet that is not its node's is none, unless the address is from there: its
/// gateway is on another link.
pub(crate) fn resolve_held(
    state: &State,
    request: &Allocate,
    held: &Allocation,
) -> Vec<Vec<Choice>> {
    let is_elsewhere = |choice: &Choice| match state.pools.get(&choice.pool) {
        Some(it) if it.is_subnet => !it.pool.spec.placement.nodes.contains(&held.attachment.node),
        _ => state.is_place_of_subnet(&choice.pool.space, choice.cidr),
    };
    let of_slot = |(slot, held): (&Slot, &Assigned)| {
        let space = request.space_of(slot);
        let of_choice = |choice: &PoolChoice| match choice {
            PoolChoice::Named(name) => state.answering_to(space, name, held.address.addr()),
            PoolChoice::Inline(range) => state.any_for_range(space, range).into_iter().collect(),
        };
        let counts = |choice: &Choice| choice.pool == held.pool || !is_elsewhere(choice);
        slot.choices.iter().flat_map(of_choice).filter(counts).collect()
    };
    request.slots.iter().zip(held.own()).map(of_slot).collect()
}

/// Refuses a request with a slot that no pool fits.
pub(crate) fn check(
    state: &State,
    request: &Allocate,
    slots: &[Vec<Choice>],
) -> Result<(), Refusal> {
    for (position, slot) in request.slots.iter().enumerate() {
        if slots.get(position).is_some_and(Vec::is_empty) {
            let mut offers = state.offers_of_slot(request, slot, state.clock())?;
            // Labels may still come, and the other reasons do not go away by themselves.
            offers.sort_by_key(|offer| !waits_for_labels(offer));
            if let Some((pool, why)) = offers.into_iter().find_map(Result::err) {
                return Err(unfit(state, request, position, pool, why));
            }
        }
    }
    Ok(())
}

/// The refusal of a request that a pool does not fit.
pub(crate) fn unfit(
    state: &State,
    request: &Allocate,
    slot: usize,
    pool: PoolKey,
    why: Misfit,
) -> Refusal {
    let (node, namespace) = (request.attachment.node.clone(), request.pod.namespace.clone());
    let labels = state.labels(&node).cloned();
    Refusal::NoPoolFits(Box::new(Unfit { slot, pool, node, labels, namespace, why }))
}

impl State {
    pub(crate) fn offers_of_slot(
        &self,
        request: &Allocate,
        slot: &Slot,
        now: ClusterTime,
    ) -> Result<Vec<Offer>, Refusal> {
        let mut offers = Vec::with_capacity(slot.choices.len());
        for choice in self.present_choices(request, slot) {
            self.add_offers(&mut offers, request.space_of(slot), choice, request, now)?;
        }
        Ok(offers)
    }

    /// The choices of a slot without the pools that no longer exist. If none would be left, all stay, and are refused. So is a
    /// name that no pool has had: it is most likely mistyped.
    pub(crate) fn present_choices<'a>(
        &'a self,
        request: &'a Allocate,
        slot: &'a Slot,
    ) -> impl Iterator<Item = &'a PoolChoice> {
        let is_present = move |choice: &PoolChoice| {
            matches!(choice, PoolChoice::Inline(_))
                || self.pool_of_choice(request.space_of(slot), choice).is_some()
        };
        let skips = slot.choices.len() > 1
            && !self.replays(Old::RefusesMissingPools)
            && slot.choices.iter().any(is_present);
        let is_unknown = move |choice: &PoolChoice| {
            let space = request.space_of(slot);
            self.has_version_5() && !self.has_existed(space, &asked(space, choice).name)
        };
        slot.choices.iter().filter(move |choice| !skips || is_present(choice) || is_unknown(choice))
    }

    /// Adds what one name or range stands for: at least one offer. A new subnet depends on what cools down at `now`.
    pub(crate) fn add_offers(
        &self,
        offers: &mut Vec<Offer>,
        space: &str,
        choice: &PoolChoice,
        request: &Allocate,
        now: ClusterTime,
    ) -> Result<(), Refusal> {
        let earlier = offers.len();
        match choice {
            PoolChoice::Inline(range) => {
                offers.push(self.offer_for_range(space, range, request.asker())?)
            }
            PoolChoice::Named(_) => {
                self.add_offers_of_name(offers, asked(space, choice), request, now)?
            }
        }
        offers.iter_mut().skip(earlier).flatten().for_each(|it| self.keep_back(it, request));
        Ok(())
    }

    fn add_offers_of_name(
        &self,
        offers: &mut Vec<Offer>,
        key: PoolKey,
        request: &Allocate,
        now: ClusterTime,
    ) -> Result<(), Refusal> {
        match (self.pools.get(&key), self.group(&key)) {
            (Some(entry), _) => {
                offers.push(self.offer(entry, request, now));
                // A VM that migrates needs the address that it has from before a move.
                if offers.last().is_some_and(Result::is_ok) {
                    offers.extend(
                        self.moved_from(&key)
                            .map(|old| self.offer(old, request, now))
                            .filter(Result::is_ok),
                    );
                }
            }
            (None, Some(group)) => {
                offers.append(&mut self.offers_of_group(key, group, request, now))
            }
            (None, None) => return Err(Refusal::PoolNotFound(key)),
        }
        Ok(())
    }

    /// A pool, or for a parent the subnet of the node.
    fn offer(&self, entry: &PoolEntry, request: &Allocate, now: ClusterTime) -> Offer {
        let asker = request.asker();
        let PoolSpec { key, placement, .. } = &entry.pool.spec;
        let misfit = |why| (key.clone(), why);
        self.check_entry(entry, asker).map_err(misfit)?;
        let Some(per_node) = &placement.per_node else { return Ok(self.choice_of(entry)) };
        if let Some(subnet) = self.subnet_entry(key, asker.node) {
            return Ok(Choice::of(subnet, Some(&entry.pool)));
        }
        if !per_node.assign {
            return Err(misfit(Misfit::NoSubnetDeclared));
        }
        let Some(new) = self.next_subnet(entry, request, now) else {
            let assigned = self.group(key).map_or(0, |subnets| subnets.members.len());
            let are_all_assigned = entry.subnet_capacity() <= assigned as u128;
            return Err(misfit(if are_all_assigned {
                Misfit::NoSubnetLeft
            } else if self.doubted_node().is_some() {
                Misfit::SubnetsInDoubt
            } else {
                Misfit::SubnetsKeptBack
            }));
        };
        Ok(Choice { new_subnet: Some(new.pool.clone()), ..Choice::of(&new, Some(&entry.pool)) })
    }

    /// A subnet has the limits of its parent too.
    fn check_entry(&self, entry: &PoolEntry, asker: Asker<'_>) -> Result<(), Misfit> {
        if entry.is_unassigned() {
            return Err(Misfit::Node);
        }
        let spec = &entry.pool.spec;
        self.check_fit(&spec.placement, asker)?;
        let parent = entry.is_subnet.then(|| self.parent_of(spec)).flatten();
        parent.map_or(Ok(()), |parent| self.check_fit(&parent.spec.placement, asker))
    }

    fn choice_of(&self, entry: &PoolEntry) -> Choice {
        Choice::of(entry, entry.is_subnet.then(|| self.parent_of(&entry.pool.spec)).flatten())
    }

    /// The pools of a group that fit, in their order.
    fn offers_of_group(
        &self,
        key: PoolKey,
        group: &Group,
        request: &Allocate,
        now: ClusterTime,
    ) -> Vec<Offer> {
        let (asker, labels) = (request.asker(), self.labels(&request.attachment.node));
        let names = group.candidates(asker, |of, key| match of {
            Of::Node => labels?.get(key).map(String::as_str),
            Of::Namespace => self.label_of_namespace(asker, key).filter(|it| *it != LACKING),
        });
        let entries = names.into_iter().filter_map(|name| self.pools.get(&key.beside(name)));
        let mut entries =
            Vec::from_iter(entries.map(|it| (Precedence::of(&it.pool.spec.placement), it)));
        let is_old = group.keeps_old_order() || self.replays(Old::OrdersGroupsByName);
        entries.sort_by_key(
            |(precedence, _)| if is_old { precedence.in_old_order() } else { *precedence },
        );
        // Without the labels, it is not known which pools come first from there on.
        let of_node = group.highest_priority_by_labels().filter(|_| labels.is_none());
        let of_namespace = group.highest_priority_by_namespace_label(|key| {
            self.label_of_namespace(asker, key).is_none()
        });
        let unknown_from = of_node.max(of_namespace);
        entries
            .retain(|(it, _)| unknown_from.is_none_or(|priority| it.is_before_labels_at(priority)));
        let offer = |&(precedence, entry): &(Precedence, &PoolEntry)| {
            let mut choice = self.offer(entry, request, now)?;
            if choice.new_subnet.is_some() && !self.replays(Old::LowestUnreservedSubnet) {
                let alike = entries.iter().filter(|(other, _)| *other == precedence);
                let own = alike.filter_map(|(_, it)| {
                    self.subnet_entry(&it.pool.spec.key, &request.attachment.node)
                });
                choice.alike = own.map(|it| it.pool.spec.key.clone()).collect();
            }
            Ok(choice)
        };
        let mut offers = Vec::from_iter(entries.iter().map(offer));
        // The pods of a node need not hear of the pools of others.
        offers.retain(|offer| {
            !matches!(
                offer,
                Err((
                    _,
                    Misfit::Node
                        | Misfit::Namespace
                        | Misfit::Label(..)
                        | Misfit::NamespaceLabel(..)
                ))
            )
        });
        let awaited = of_node
            .map(|_| Misfit::LabelsUnknown)
            .or(of_namespace.map(|_| Misfit::NamespaceUnknown));
        if awaited.is_some() || offers.is_empty() {
            offers.push(Err((key, awaited.unwrap_or(Misfit::Group))));
        }
        offers
    }

    /// A range uses a pool with its network: one without limits, or else one that fits. It may take
    /// the addresses of all that fit. The network of a subnet is only for its node.
    fn offer_for_range(
        &self,
        space: &str,
        range: &InlineRange,
        asker: Asker<'_>,
    ) -> Result<Offer, Refusal> {
        let is_open =
            |entry: &PoolEntry| !entry.is_subnet && !entry.pool.spec.placement.is_limited();
        let fits = |entry: &PoolEntry| {
            entry.pool.spec.placement.per_node.is_none() && self.check_entry(entry, asker).is_ok()
        };
        let (own, stored) = self.pools_of_range(space, range);
        let fitting = stored.iter().copied().filter(|entry| !is_open(entry) && fits(entry));
        let used =
            stored.iter().copied().find(|entry| is_open(entry)).or_else(|| fitting.clone().next());
        let is_taken = used.is_none() && self.pools.contains_key(&own)
            || !used.is_some_and(|it| it.is_subnet)
                && self.is_place_of_subnet(space, range.cidr.trunc());
        planted!(SharesNetworkOfSubnet => let is_taken = is_taken && !self.is_place_of_subnet(space, range.cidr.trunc()));
        let mut choice = inline(range, own, used.map(|entry| self.choice_of(entry)))?;
        // The range has lost its pool by a move or a widening, and would lose that pool's gateway.
        if let Some(inline) = choice.inline.as_mut().filter(|it| it.gateway.is_none())
            && used
                .is_none_or(|it| it.pool.inline && !it.is_subnet && it.pool.spec.gateway.is_none())
        {
            inline.gateway = self.former_gateway(space, choice.cidr);
        }
        choice.opens = fitting.flat_map(|entry| self.choice_of(entry).opens).collect();
        Ok(match used {
            _ if is_taken => Err((choice.pool, Misfit::Range)),
            None if !asker.creates_pools && self.has_version_5() => Err((
                choice.pool,
                if stored.is_empty() { Misfit::Undeclared } else { Misfit::Range },
            )),
            _ => Ok(choice),
        })
    }

    /// The choice of a range for an address that has an owner already, so that limits do not count.
    pub(crate) fn any_for_range(
        &self,
        space: &str,
        range: &InlineRange,
    ) -> Result<Choice, Refusal> {
        let (own, stored) = self.pools_of_range(space, range);
        inline(range, own, stored.first().map(|entry| self.choice_of(entry)))
    }

    /// The key that is named after the network of a range, and the pools with that network: first the
    /// one with this key, then by name.
    pub(crate) fn pools_of_range(
        &self,
        space: &str,
        range: &InlineRange,
    ) -> (PoolKey, Vec<&PoolEntry>) {
        let (cidr, net) = (range.cidr.trunc(), Span::of_net(range.cidr));
        let own = PoolKey { space: space.to_owned(), name: cidr.to_string() };
        let stored = self
            .family_index(space, net.family)
            .and_then(|index| index.cidrs.get(cidr.prefix_len(), net));
        let mut names: Vec<_> = stored.into_iter().flat_map(|cidr| cidr.names()).collect();
        names.sort_unstable_by_key(|name| (*name != own.name, *name));
        let entry = |name: &str| {
            if name == own.name { self.pools.get(&own) } else { self.pools.get(&own.beside(name)) }
        };
        let entries = names.into_iter().filter_map(entry).collect();
        (own, entries)
    }

    /// Whether a request names a pool around an address, on whatever node.
    pub(crate) fn is_asked_for(&self, request: &Allocate, held: &Assigned) -> bool {
        let (space, address) = (&held.pool.space, held.address.addr());
        let slots = request.slots.iter().filter(|slot| request.space_of(slot) == space);
        slots.flat_map(|slot| &slot.choices).any(|choice| match choice {
            PoolChoice::Named(name) => !self.answering_to(space, name, address).is_empty(),
            PoolChoice::Inline(range) => range.cidr.contains(&address),
        })
    }

    /// The allocation, in which each address without routes has those of the pool that the request names for it. A
    /// recovery gets addresses back without their routes.
    pub fn with_routes_of_pools(&self, request: &Allocate, held: &Allocation) -> Allocation {
        let mut whole = held.clone();
        let own = whole.addresses.iter_mut().filter(|one| one.kept.is_none());
        for (one, choices) in own.zip(resolve_held(self, request, held)) {
            let holds = |choice: &&Choice| {
                choice.pool.space == one.pool.space && choice.can_hold(one.address.addr())
            };
            if one.routes.is_empty()
                && let Some(choice) = choices.iter().find(holds).filter(|it| it.inline.is_none())
                && let Some(pool) = self.pool(&choice.pool)
            {
                one.routes = self.routes_of(&pool.spec).to_vec();
            }
        }
        whole
    }

    /// A subnet has the routes of its parent, unless it has its own.
    pub(crate) fn routes_of<'a>(&'a self, pool: &'a PoolSpec) -> &'a [Route] {
        let parent = pool.routes.is_empty().then(|| self.parent_of(pool)).flatten();
        &parent.map_or(pool, |parent| &parent.spec).routes
    }

    /// The pools around an address that a name stands for on any node.
    fn answering_to(&self, space: &str, name: &str, address: IpAddr) -> Vec<Choice> {
        let is_meant = |Pool { spec, .. }: &Pool| {
            spec.key.name == name
                || spec.placement.group == name
                || spec.placement.former_name == name
        };
        let around = self.pools_of_address(space, address);
        let entries = around.iter().filter_map(|key| self.pools.get(key)).filter(|entry| {
            let spec = &entry.pool.spec;
            spec.placement.per_node.is_none()
                && (is_meant(&entry.pool)
                    || self.parent_of(spec).is_some_and(|parent| is_meant(parent)))
        });
        entries.map(|entry| self.choice_of(entry)).collect()
    }

    /// Refuses a request that is outside the limits of a pool.
    pub(crate) fn check_fit(&self, limits: &Placement, asker: Asker<'_>) -> Result<(), Misfit> {
        let Asker { node, namespace, .. } = asker;
        let is_own = |cluster: &str| cluster.is_empty() || cluster == node.cluster;
        let is_node = |one: &NodeKey| is_own(&one.cluster) && one.name == node.name;
        if !limits.nodes.is_empty() && !limits.nodes.iter().any(is_node) {
            return Err(Misfit::Node);
        }
        let is_namespace = |(cluster, name)| is_own(cluster) && name == namespace;
        if !limits.namespaces.is_empty() && !limits.namespaces().any(is_namespace) {
            return Err(Misfit::Namespace);
        }
        for (key, values) in &limits.namespace_selector {
            planted!(TakesUnknownNamespaceForAny if self.label_of_namespace(asker, key).is_none() => continue);
            let own = self.label_of_namespace(asker, key).ok_or(Misfit::NamespaceUnknown)?;
            check_label(key, values, Some(own).filter(|it| *it != LACKING))
                .map_err(Misfit::NamespaceLabel)?;
        }
        if !limits.depends_on_labels() {
            return Ok(());
        }
        planted!(TakesUnknownLabelsForAny if self.labels(node).is_none() => return Ok(()));
        let labels = self.labels(node).ok_or(Misfit::LabelsUnknown)?;
        if let Some((key, value)) =
            limits.node_labels.iter().find(|(key, value)| labels.get(*key) != Some(value))
        {
            return Err(Misfit::Label(format!("{key}={value}")));
        }
        for (key, values) in &limits.node_selector {
            check_label(key, values, labels.get(key).map(String::as_str)).map_err(Misfit::Label)?;
        }
        Ok(())
    }
}

/// Returns the condition as a text unless `own` meets it.
fn check_label(key: &str, values: &BTreeSet<String>, own: Option<&str>) -> Result<(), String> {
    if own.is_some_and(|own| values.is_empty() || values.contains(own)) {
        return Ok(());
    }
    // A long list would not fit into the status of a call.
    let more = (values.len() > NAMED_VALUES).then(|| "...".to_owned());
    let values = values.iter().take(NAMED_VALUES).cloned().chain(more).collect();
    Err(LabelValues { key: key.to_owned(), values }.to_string())
}
