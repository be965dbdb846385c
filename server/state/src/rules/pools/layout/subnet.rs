//! The rules for a parent and for its subnets.

use std::net::IpAddr;

use crate::index::division::Division;
use crate::model::command::PoolSpec;
use crate::model::outcome::Refusal;
use crate::model::placement::Placement;
use crate::model::record::{Allocation, Assigned};
use crate::model::replay::Old;
use crate::rules::pools::layout::{Layout, invalid};
use crate::rules::recovery::certainty::Certainty;

impl<'a> Layout<'a> {
    pub(super) fn check_parent(&self, parent: Division<'a>) -> Result<(), Refusal> {
        parent.check()?;
        if parent.needs_own_gateways() && self.state.replays(Old::NoOwnGateways) {
            let problem = "leaves no address for pods beside the gatewayIndex and perNode.exclude";
            return Err(invalid("perNode.prefix", &parent.per_node.prefix, problem));
        }
        let key = &parent.spec.key;
        let old = self.state.pool(key).and_then(|old| Division::of(&old.spec));
        let Some(member) = self.staying_in(key).next() else { return Ok(()) };
        let Some(old) = old else {
            let problem = format!(
                "is the group of pool {}: choose another name, or create a pool with perNode before its subnets",
                member.key.name
            );
            return Err(invalid("name", &key.name, &problem));
        };
        if !old.is_divided_like(parent) {
            let problem = "cannot get another prefix, gatewayIndex or allocateGateway while it has subnets: delete \
                           the pool with them, and create it again";
            return Err(invalid("pool", &key.name, problem));
        }
        // Other pools could then have its network.
        if old.spec.exclude != parent.spec.exclude
            && let Some(subnet) = self.staying_in(key).find(|it| parent.keeps_back(it.cidr))
        {
            let problem = if self.state.cluster.recovering.is_some() {
                "is a subnet: delete it before you exclude all of it. If its pods are those of another pool, make \
                 it a plain pool with `quoratectl pool update SUBNET --group= --nodes=`"
            } else {
                "is a subnet: delete it before you exclude all of it. To drain it, disable it"
            };
            return Err(invalid("exclude", &subnet.cidr, problem));
        }
        Ok(())
    }

    pub(super) fn check_subnet(
        &self,
        spec: &PoolSpec,
        parent: Division<'_>,
    ) -> Result<(), Refusal> {
        let PoolSpec { key, cidr, placement, .. } = spec;
        let PoolSpec { key: of, cidr: around, .. } = parent.spec;
        if placement.per_node.is_some() {
            let problem = "is a parent, so this pool would be its subnet and cannot have perNode. For two parents, give \
                           both a group with another name";
            return Err(invalid("group", &of.name, problem));
        }
        if !parent.has_room_for(*cidr) {
            let prefix = parent.per_node.prefix;
            let problem =
                format!("is not a subnet of pool {}: use a /{prefix} inside {around}", of.name);
            return Err(invalid("cidr", cidr, &problem));
        }
        // A recovery knows only its network, and must find the same pool as the operator's file.
        if key.name != cidr.to_string() {
            let problem = format!(
                "is not possible for a subnet, which is named after its network: use {cidr}"
            );
            return Err(invalid("name", &key.name, &problem));
        }
        let for_parent = [
            ("nodeLabels", !placement.node_labels.is_empty()),
            ("nodeSelector", !placement.node_selector.is_empty()),
            ("priority", placement.priority.is_some()),
            ("formerName", !placement.former_name.is_empty()),
            ("namespaces", !placement.namespaces.is_empty()),
            ("namespaceSelector", !placement.namespace_selector.is_empty()),
            ("coolDown", spec.cool_down_ms != 0),
        ];
        if let Some((setting, _)) = for_parent.iter().find(|(_, is_set)| *is_set) {
            let problem = format!(
                "is a subnet of {}, and has no {setting} of its own: leave that out",
                of.name
            );
            return Err(invalid("cidr", cidr, &problem));
        }
        if parent.keeps_back(*cidr) {
            let problem =
                format!("is excluded from pool {}: remove it from `exclude` there", of.name);
            return Err(invalid("cidr", cidr, &problem));
        }
        if spec.gateway.is_some()
            && spec.gateway == parent.gateway_of(*cidr)
            && parent.needs_own_gateways()
        {
            let problem = format!(
                "has no address for pods beside the gatewayIndex and perNode.exclude of pool {}: give it its own gateway",
                of.name
            );
            return Err(invalid("cidr", cidr, &problem));
        }
        self.check_node_of(spec, parent)
    }

    /// Refuses another node for a subnet while pods of others use that.
    fn check_node_of(&self, spec: &PoolSpec, parent: Division<'_>) -> Result<(), Refusal> {
        let (PoolSpec { key, cidr, placement, .. }, of) = (spec, &parent.spec.key);
        // Its parent may have moved, and left it to the pool with the old network.
        let keeps_node = |old: &Placement| {
            old.nodes == placement.nodes
                && (old.group == placement.group || !self.state.replays(Old::NoMoves))
        };
        if self
            .state
            .pools
            .get(key)
            .is_some_and(|old| old.is_subnet && keeps_node(&old.pool.spec.placement))
        {
            return Ok(());
        }
        let node = match &placement.nodes[..] {
            [node] if !node.cluster.is_empty() => node,
            _ => {
                let problem = format!(
                    "is a subnet of {}: give it exactly one node, as CLUSTER/NODE",
                    of.name
                );
                return Err(invalid("cidr", cidr, &problem));
            }
        };
        // Wider pools can have what the parent excludes.
        let is_inside = |held: &Assigned| {
            let address = held.address.addr();
            let is_excluded = parent.spec.exclude.iter().any(|net| net.contains(&address));
            held.address.trunc() == *cidr || cidr.contains(&address) && !is_excluded
        };
        // The pods of a backup may have ended. If they have not, the end of the recovery moves the subnet.
        let is_user = |owner: &Allocation| {
            self.state.certainty(owner) > Certainty::Awaited && owner.own().any(is_inside)
        };
        let users = self.state.nodes_in(&key.space, *cidr, is_user);
        match users.iter().find(|user| *user != node) {
            None => Ok(()),
            Some(user) => {
                let problem = format!(
                    "cannot become the subnet of {node} while pods of {user} have addresses in it"
                );
                Err(invalid("cidr", cidr, &problem))
            }
        }
    }
}

impl Division<'_> {
    /// Refuses a definition that cannot be divided in this way.
    pub(crate) fn check(self) -> Result<(), Refusal> {
        let PoolSpec { key, cidr, first, last, gateway, .. } = self.spec;
        let (prefix, index) = (self.per_node.prefix, self.per_node.gateway_index);
        if key.name == cidr.to_string() {
            return Err(invalid(
                "name",
                &key.name,
                "is a CIDR: give a pool with perNode a name of its own",
            ));
        }
        if prefix <= cidr.prefix_len() || prefix > cidr.max_prefix_len() {
            let problem = format!(
                "must be longer than that of {cidr}, and at most {}",
                cidr.max_prefix_len()
            );
            return Err(invalid("perNode.prefix", &prefix, &problem));
        }
        if let Some((field, bound)) = first.map(|it| ("first", it)).or(last.map(|it| ("last", it)))
        {
            return Err(invalid(field, &bound, "cannot be set with perNode: use exclude"));
        }
        // All subnets can have the same link-local one.
        if let Some(gateway) = gateway.filter(|it| cidr.contains(it) || index.is_some()) {
            return Err(invalid(
                "gateway",
                &gateway,
                "cannot be the gateway of all subnets: set only perNode.gatewayIndex",
            ));
        }
        let mut hops = self.spec.routes.iter().filter_map(|route| route.gw.parse::<IpAddr>().ok());
        if let Some(hop) = hops.find(|hop| cidr.contains(hop)) {
            let problem =
                "is in one subnet only: leave it out, so that each node's gateway is used";
            return Err(invalid("routes.gw", &hop, problem));
        }
        let margin = u128::from(!self.uses_whole_prefix());
        let (lowest, highest) = (margin, self.last_index() - margin);
        if let Some(index) = index.filter(|it| !(lowest..=highest).contains(&u128::from(*it))) {
            let problem = format!("must be from {lowest} to {highest} in a /{prefix}");
            return Err(invalid("perNode.gatewayIndex", &index, &problem));
        }
        let is_outside =
            |(first, last): &&(u32, u32)| first > last || u128::from(*last) > self.last_index();
        if let Some((first, last)) = self.per_node.exclude.iter().find(is_outside) {
            let problem = format!("must be a range from 0 to {} in a /{prefix}", self.last_index());
            return Err(invalid("perNode.exclude", &format!("{first}-{last}"), &problem));
        }
        if self.indexes().is_empty() {
            let problem = "leaves no address for pods beside perNode.exclude: use a shorter one, or exclude less";
            return Err(invalid("perNode.prefix", &prefix, problem));
        }
        if self.per_node.assign && self.needs_own_gateways() {
            let problem = "leaves no address for pods beside the gatewayIndex and perNode.exclude: use a shorter one, or \
                           exclude less. If you declare each subnet with a gateway of its own, set perNode.assign to false";
            return Err(invalid("perNode.prefix", &prefix, problem));
        }
        Ok(())
    }
}
