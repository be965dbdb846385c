//! Reads the addresses that fit a filter, from all spaces. The service searches one space at a time.

use std::collections::VecDeque;

use ipnet::IpNet;
use quorate_proto::v1::{self, AddressOrder};

use super::{pages, placement, spaces};
use crate::error::{Error, PartError, Result};
use crate::session::Session;
use crate::time;

/// Most lines of a list that is not in the order of addresses: all of them are in memory.
const MAX_SORTED: usize = 100_000;

#[derive(Debug, thiserror::Error)]
#[error(
    "more than {MAX_SORTED} addresses cannot be sorted: add a filter or a lower --limit, or sort the output of -o csv"
)]
struct TooManyToSort;

impl PartError for TooManyToSort {}

/// A list of addresses that is being read.
pub struct Finder<'a> {
    session: &'a Session,
    request: v1::ListAddressesRequest,
    /// The searches that have not reached their end.
    searches: VecDeque<Search>,
    /// How many more lines are wanted.
    left: usize,
    /// The pools that are searched.
    pub pools: Vec<v1::PoolStatus>,
}

/// A space, and a pool in it or an empty name.
type Search = (String, String);

impl<'a> Finder<'a> {
    /// An empty space in the request means every space, and a limit of 0 none. Its pool may be a group.
    pub async fn new(
        session: &'a Session,
        mut request: v1::ListAddressesRequest,
        limit: usize,
    ) -> Result<Finder<'a>> {
        let mut pools = spaces::pools(session, &request.space, session.budget()).await?;
        if pools.is_empty() && !request.space.is_empty() {
            return Err(Error::NoSuchSpace(request.space));
        }
        if !request.pool.is_empty() {
            let subnets = placement::subnets_named(session, &pools, &request.pool).await?;
            pools.retain(|pool| {
                placement::group_of(pool) == request.pool
                    || pool.spec.as_ref().is_some_and(|spec| spec.name == request.pool)
            });
            pools.extend(subnets);
            if pools.is_empty() {
                let space = Some(request.space).filter(|space| !space.is_empty());
                return Err(Error::NoSuchPool { pool: request.pool, space });
            }
        }
        request.consistency = session.consistency;
        let left = if limit == 0 { usize::MAX } else { limit };
        let searches = searches(&request, &pools);
        Ok(Finder { session, request, searches, left, pools })
    }

    /// Whether several spaces are searched.
    pub fn has_several_spaces(&self) -> bool {
        spaces::names(&self.pools).len() > 1
    }

    /// The next lines; `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Vec<v1::AddressInfo>>> {
        if self.left == 0 || self.searches.is_empty() {
            return Ok(None);
        }
        let mut lines = match self.request.order() {
            AddressOrder::Unspecified => self.page().await?,
            order => self.sorted(order).await?,
        };
        lines.truncate(self.left);
        self.left -= lines.len();
        Ok(Some(lines))
    }

    async fn page(&mut self) -> Result<Vec<v1::AddressInfo>> {
        (self.request.space, self.request.pool) =
            self.searches.front().cloned().unwrap_or_default();
        self.request.page_size = self.left.try_into().unwrap_or(u32::MAX).min(pages::PAGE_SIZE);
        let page = self.session.client.list_addresses(self.request.clone(), self.session.budget());
        let page = page.await.map_err(Error::call("addresses were not listed"))?;
        if !pages::turn(&mut self.request.page_token, page.next_page_token)? {
            self.searches.pop_front();
        }
        Ok(page.addresses)
    }

    /// Reads all spaces, and keeps at least the lines that are wanted.
    async fn sorted(&mut self, order: AddressOrder) -> Result<Vec<v1::AddressInfo>> {
        // A replica sorts one page only.
        if self.left > pages::PAGE_SIZE as usize {
            self.request.set_order(AddressOrder::Unspecified);
        }
        let mut lines = Vec::new();
        while !self.searches.is_empty() {
            let (page, now_ms) = (self.page().await?, time::now_ms());
            lines.extend(
                page.into_iter().map(|line| (Rank::of(&line, order, now_ms), Box::new(line))),
            );
            if lines.len().min(self.left) > MAX_SORTED {
                return Err(TooManyToSort.into());
            }
            if lines.len() / 2 > self.left || self.searches.is_empty() {
                lines.sort_by(|(one, _), (other, _)| one.cmp(other));
                lines.truncate(self.left);
            }
        }
        Ok(lines.into_iter().map(|(_, line)| *line).collect())
    }
}

/// The searches for a request, in the order of spaces and addresses. A group needs one for each of its pools.
fn searches(request: &v1::ListAddressesRequest, pools: &[v1::PoolStatus]) -> VecDeque<Search> {
    if request.pool.is_empty() {
        return spaces::names(pools).into_iter().map(|space| (space, String::new())).collect();
    }
    let specs = pools.iter().flat_map(|pool| &pool.spec);
    let mut all =
        Vec::from_iter(specs.map(|it| (&it.space, it.cidr.parse::<IpNet>().ok(), &it.name)));
    all.sort();
    // These go by the pool that assigns an address. All other searches read its whole network, which has the pools inside it.
    if !(request.free || request.outside || request.given) {
        all.dedup_by(|(space, inner, _), (same, outer, _)| {
            space == same && outer.zip(*inner).is_some_and(|(outer, inner)| outer.contains(&inner))
        });
    }
    all.into_iter().map(|(space, _, name)| (space.clone(), name.clone())).collect()
}

/// The place of a line in a sorted list. Replicas sort in the same way.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Names(String, String),
    Time(u64),
}

impl Rank {
    fn of(line: &v1::AddressInfo, order: AddressOrder, now_ms: u64) -> Rank {
        let (attachment, pod, since_ms) = match (&line.allocation, &line.rest) {
            (Some(held), _) => (&held.attachment, &held.pod, held.made_wall_ms),
            (_, Some(rest)) => (&rest.released_by, &None, now_ms.saturating_sub(rest.rested_ms)),
            _ => (&None, &None, 0),
        };
        match (order, pod) {
            (AddressOrder::Pod, Some(pod)) => Rank::Names(pod.namespace.clone(), pod.name.clone()),
            (AddressOrder::Pod, None) => Rank::Names(line.identity.clone(), String::new()),
            (AddressOrder::Node, _) => {
                let node = attachment.as_ref().and_then(|of| of.node.clone()).unwrap_or_default();
                Rank::Names(node.cluster, node.name)
            }
            (AddressOrder::Newest, _) => Rank::Time(u64::MAX - since_ms),
            _ => Rank::Time(since_ms),
        }
    }
}
