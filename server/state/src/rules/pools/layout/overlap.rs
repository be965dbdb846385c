//! A limited pool shares no address with another pool. Otherwise that one would silently lose them.
//! Nor can a pool have the network of a subnet: a recovery would take its pods for those of the subnet.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::division::Division;
use crate::index::pools::PoolEntry;
use crate::model::command::PoolSpec;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::placement::Placement;
use crate::model::types::PoolKey;
use crate::rules::pools::layout::{Breach, Layout, invalid};

/// Addresses of a pool. They sort by space, family and first number.
#[derive(Clone, Copy)]
struct Part<'a> {
    span: Span,
    spec: &'a PoolSpec,
}

impl<'a> Part<'a> {
    fn all_of(spec: &'a PoolSpec) -> impl Iterator<Item = Part<'a>> {
        PoolEntry::of(spec.clone(), None).parts().into_iter().map(move |span| Part { span, spec })
    }

    fn at(self, number: u128) -> (&'a str, Family, u128) {
        (&self.spec.key.space, self.span.family, number)
    }
}

impl<'a> Layout<'a> {
    pub(super) fn check_overlaps(&self) -> Result<(), Box<Breach>> {
        // A subnet lies inside its parent, which stands for it.
        let all = self.around().into_values().filter(|spec| self.parent(spec).is_none());
        let (closing, open): (Vec<_>, Vec<_>) = all.partition(|spec| spec.placement.is_limited());
        let mut limited = Vec::from_iter(closing.iter().flat_map(|spec| Part::all_of(spec)));
        limited.sort_by_key(|part| part.at(part.span.first));
        for (one, next) in limited.iter().zip(limited.iter().skip(1)) {
            if next.at(next.span.first) <= one.at(one.span.last) {
                return Err(self.breach(one.spec, next.spec));
            }
        }
        let parents = Vec::from_iter(closing.iter().filter_map(|spec| Division::of(spec)));
        for spec in closing.iter().chain(&open) {
            let is_over = |parent: &&Division<'_>| {
                parent.has_place_for(spec.cidr) && parent.spec.key.space == spec.key.space
            };
            parents.iter().filter(is_over).try_for_each(|it| self.check_overlap(it.spec, spec))?;
            for part in Part::all_of(spec).filter(|_| !spec.placement.is_limited()) {
                let from =
                    limited.partition_point(|it| it.at(it.span.last) < part.at(part.span.first));
                let mut over = limited[from..]
                    .iter()
                    .take_while(|it| it.at(it.span.first) <= part.at(part.span.last));
                over.try_for_each(|it| self.check_overlap(it.spec, spec))?;
            }
        }
        Ok(())
    }

    /// The changed pools that can overlap a limited one, and the stored ones whose networks overlap theirs.
    fn around(&self) -> BTreeMap<&'a PoolKey, &'a PoolSpec> {
        let has_limits = self.changed().any(|spec| spec.placement.is_limited());
        let (mut found, mut networks) = (BTreeMap::new(), BTreeSet::new());
        for spec in self.changed() {
            let net = Span::of_net(spec.cidr);
            let index = self.state.family_index(&spec.key.space, net.family);
            if !has_limits && index.is_none_or(|index| index.closed.is_empty()) {
                continue;
            }
            found.insert(&spec.key, spec);
            if let Some(index) = index.filter(|_| networks.insert((&spec.key.space, spec.cidr))) {
                let names = index.cidrs.overlapping(spec.cidr).flat_map(|cidr| cidr.names());
                let stored = names.filter_map(|name| self.staying(&spec.key.beside(name)));
                found.extend(stored.map(|spec| (&spec.key, spec)));
            }
        }
        found
    }

    /// Ranges and recoveries make pools that nobody has asked for, and that cannot be deleted while
    /// they are in use. Those may overlap a limited pool, which closes its addresses to them.
    fn check_overlap(&self, limited: &PoolSpec, open: &PoolSpec) -> Result<(), Box<Breach>> {
        if self.overlapped_before(limited, open) {
            return Ok(());
        }
        if open.key.name != open.cidr.to_string() || open.placement != Placement::default() {
            return Err(self.breach(limited, open));
        }
        let (state, space) = (self.state, &open.key.space);
        let is_recovering = state.cluster.recovering.is_some();
        let is_inline = state.pool(&open.key).is_some_and(|pool| pool.inline);
        match Division::of(limited) {
            Some(parent) if is_inline && parent.has_room_for(open.cidr) => {
                // It becomes a subnet.
                let index = state.family_index(space, Span::of_net(open.cidr).family);
                if let Some(address) =
                    parent.gateway_of(open.cidr).filter(|_| !limited.allocate_gateway)
                    && let Some(owner) = index.and_then(|index| index.owners.get(number(address)))
                    && state
                        .reported_gateway(open, &owner.unpack().attachment.node, Some(address))
                        .is_none()
                {
                    let holder = owner.attachment().to_string();
                    return Err(Box::new((
                        limited.key.clone(),
                        Refusal::GatewayInUse { address, holder },
                    )));
                }
                if is_recovering || state.nodes_in(space, open.cidr, |_| true).len() <= 1 {
                    return Ok(());
                }
                let problem = format!(
                    "would have {} as a subnet, but pods of several nodes use that, and a subnet belongs to one node. \
                     Delete the pods of the other nodes (see `quoratectl address list`), or exclude the subnet",
                    open.cidr
                );
                return Err(Box::new((
                    limited.key.clone(),
                    invalid("cidr", &limited.cidr, &problem),
                )));
            }
            None if open.cidr == limited.cidr => return Ok(()),
            _ if is_recovering => return Ok(()),
            // A wider range goes on with its other addresses, and must not keep an admin from declaring a pool.
            _ if is_inline
                && state.has_version_5()
                && open.cidr != limited.cidr
                && open.cidr.contains(&limited.cidr) =>
            {
                return Ok(());
            }
            _ => {}
        }
        Err(self.breach(limited, open))
    }

    fn overlapped_before(&self, limited: &PoolSpec, open: &PoolSpec) -> bool {
        let [open_key, limited_key] =
            [&open.key, &limited.key].map(|key| self.exchanged.get(key).copied().unwrap_or(key));
        let old =
            self.state.pools.get(open_key).filter(|old| !old.pool.spec.placement.is_limited());
        let has_place = |spec| Division::of(spec).map(|parent| parent.has_place_for(open.cidr));
        let was_alike = self
            .state
            .pool(limited_key)
            .is_some_and(|old| has_place(&old.spec) == has_place(limited));
        let is_closed = |part: &Span| {
            let index = self.state.family_index(&open.key.space, part.family);
            let mut closed =
                index.into_iter().flat_map(|index| index.closed.within(part.first, part.last));
            closed.any(|(.., pool)| pool == limited_key.name)
        };
        was_alike && old.is_some_and(|old| old.parts().iter().any(is_closed))
    }

    /// Blames the one that has changed.
    fn breach(&self, one: &PoolSpec, other: &PoolSpec) -> Box<Breach> {
        let (own, other) =
            if self.changes.contains_key(&one.key) { (one, other) } else { (other, one) };
        let name = &other.key.name;
        let problem = if Division::of(other).is_some_and(|parent| parent.has_room_for(own.cidr)) {
            format!(
                "lies inside the parent {name}: to declare a subnet, set its group to {name}. For another pool, \
                 exclude this whole network from the parent"
            )
        } else if Division::of(own).is_some_and(|parent| parent.has_room_for(other.cidr)) {
            let net = other.cidr;
            format!(
                "would have {net} as a subnet, but that is pool {name}: exclude all of {net}, or delete that pool"
            )
        } else {
            format!(
                "overlaps pool {name} ({}), but a pool with limits or perNode shares no address with another: \
                 exclude the common addresses from one of them, or delete it",
                other.cidr
            )
        };
        Box::new((own.key.clone(), invalid("cidr", &own.cidr, &problem)))
    }
}
