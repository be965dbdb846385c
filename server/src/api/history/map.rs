//! The `Admin` call that counts the states of a pool's addresses in blocks, now or at a past time.

use ipnet::IpNet;
use quorate_proto::v1;
use quorate_state::types::PoolKey;
use quorate_state::{PoolUsage, State};
use tonic::Status;

use super::log;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::usage::usage;
use crate::codec::{Malformed, command, parse, view};
use crate::runtime::Runtime;
use crate::storage::state::changes::BlockOwners;

const DEFAULT_BLOCKS: u32 = 256;
const MAX_BLOCKS: u32 = 4096;

/// A block with its counts, which are added to it last.
type Counted = (PoolUsage, v1::Block);

/// A request that was checked.
struct MapQuery {
    pool: PoolKey,
    part: Option<IpNet>,
    blocks: u32,
    at_ms: Option<u64>,
    samples: bool,
}

impl Handler for v1::MapPoolRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let query = MapQuery::parse(&self)?;
        log::refuse_lost_time(edge, self.at_wall_ms)?;
        let at_ms = query.at_ms;
        let read = log::read(edge, move |machine| {
            let (search, mut map) = machine.changes_with(|state| query.read(state));
            if let (Ok((_, _, owners)), Some(at_ms)) = (&mut map, at_ms) {
                search.rewind(&query.pool.space, at_ms, owners)?;
            }
            Ok((search.cluster, map, machine.changes_start()))
        });
        let (cluster, map, start) = read.await?;
        let (cidr, counts, owners) = map?;
        if at_ms.is_some_and(|at_ms| !start.reaches(at_ms)) {
            return Err(log::trimmed(&edge.replica.machine, start));
        }
        let blocks = counts.into_iter().zip(owners).map(|((now, subnets), owners)| {
            let past = || now.with_past_owners(owners.cidr, owners.count.try_into().unwrap_or(0));
            v1::Block {
                cidr: owners.cidr.to_string(),
                usage: usage(Some(if at_ms.is_some() { past() } else { now })),
                sample: owners.sample.filter(|_| self.samples),
                ..subnets
            }
        });
        Ok(v1::MapPoolResponse {
            header: Some(edge.header_of(&cluster, cluster.revision)),
            cidr: cidr.to_string(),
            blocks: blocks.collect(),
            log_begins_wall_ms: start.wall_ms,
        })
    }
}

impl MapQuery {
    fn parse(request: &v1::MapPoolRequest) -> Result<MapQuery, Malformed> {
        let blocks = if request.blocks == 0 { DEFAULT_BLOCKS } else { request.blocks };
        if blocks > MAX_BLOCKS {
            return Err(Malformed::new(
                "blocks",
                &blocks.to_string(),
                format!("must be at most {MAX_BLOCKS}"),
            ));
        }
        Ok(MapQuery {
            pool: command::pool_key(&request.space, &request.name)?,
            part: (!request.cidr.is_empty())
                .then(|| parse::network("cidr", &request.cidr))
                .transpose()?,
            blocks,
            at_ms: (request.at_wall_ms != 0).then_some(request.at_wall_ms),
            samples: request.samples,
        })
    }

    /// A block with only what it says about subnets.
    fn subnets(&self, state: &State, block: IpNet) -> v1::Block {
        let names = || state.subnets_in(&self.pool, block);
        let first = names()
            .next()
            .and_then(|name| state.pool(&PoolKey { name: name.to_owned(), ..self.pool.clone() }));
        let around = first.map(|subnet| &subnet.spec).filter(|spec| spec.cidr.contains(&block));
        v1::Block {
            subnets: names().count() as u64,
            subnet: around.map(|spec| spec.cidr.to_string()).unwrap_or_default(),
            node: around.and_then(|spec| spec.placement.nodes.first()).map(view::node),
            ..v1::Block::default()
        }
    }

    /// The part of the network, and its blocks as they are now.
    fn read(&self, state: &State) -> Result<(IpNet, Vec<Counted>, Vec<BlockOwners>), Status> {
        let whole =
            state.pool(&self.pool).ok_or_else(|| status::no_pool(state, &self.pool))?.spec.cidr;
        let (part, space) = (self.part.unwrap_or(whole), &self.pool.space);
        let blocks = state.map(&self.pool, part, self.blocks).ok_or_else(|| {
            let problem = format!("must be a part of the pool's network, {whole}");
            Malformed::new("cidr", &part.to_string(), problem)
        })?;
        let blocks = blocks.into_iter().map(|(cidr, now)| {
            let count = now.used + now.outside + state.further_owners(space, cidr);
            let sample = self
                .samples
                .then(|| state.early_owner(space, cidr, self.at_ms.unwrap_or(u64::MAX)));
            let sample = sample.flatten().map(|(address, owner)| v1::Event {
                address: address.to_string(),
                attachment: Some(view::attachment(&owner.attachment)),
                pod: Some(view::pod(&owner.pod)),
                wall_ms: owner.made_wall_ms,
                ..v1::Event::default()
            });
            (
                (now, self.subnets(state, cidr)),
                BlockOwners { cidr, count: count.cast_signed(), sample },
            )
        });
        let (counts, owners) = blocks.unzip();
        Ok((part, counts, owners))
    }
}
