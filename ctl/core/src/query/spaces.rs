//! Address spaces. The service has no list of them: a space exists as long as a pool belongs to it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, Span};
use quorate_proto::v1;

use super::pages;
use crate::error::{Error, Result};
use crate::session::Session;

/// The pools of a space, or of all spaces if `space` is empty, without the subnets of nodes.
pub async fn pools(
    session: &Session,
    space: &str,
    budget: Duration,
) -> Result<Vec<v1::PoolStatus>> {
    pools_by(
        session,
        v1::ListPoolsRequest { space: space.to_owned(), ..Default::default() },
        budget,
    )
    .await
}

/// The pools that fit the filters of a request.
pub async fn pools_by(
    session: &Session,
    filters: v1::ListPoolsRequest,
    budget: Duration,
) -> Result<Vec<v1::PoolStatus>> {
    pages::all(budget, |page_token, left| {
        let (page_size, consistency) = (pages::PAGE_SIZE, session.consistency);
        let request =
            v1::ListPoolsRequest { page_size, page_token, consistency, ..filters.clone() };
        async move {
            let answer = session.client.list_pools(request, left).await;
            let answer = answer.map_err(Error::call("pools were not listed"))?;
            Ok((answer.pools, answer.next_page_token))
        }
    })
    .await
}

/// Names of the spaces that these pools belong to.
pub fn names<'a>(pools: impl IntoIterator<Item = &'a v1::PoolStatus>) -> BTreeSet<String> {
    let spec = |pool: &'a v1::PoolStatus| pool.spec.as_ref();
    pools.into_iter().filter_map(spec).map(|spec| spec.space.clone()).collect()
}

/// Names of the spaces with a pool whose network has any address of the range.
pub fn with_pool_for(pools: &[v1::PoolStatus], range: Span) -> BTreeSet<String> {
    names(pools.iter().filter(|pool| pool.spec.as_ref().is_some_and(|spec| overlaps(spec, range))))
}

fn overlaps(spec: &v1::PoolSpec, range: Span) -> bool {
    spec.cidr.parse::<IpNet>().is_ok_and(|net| range.overlaps(net.into()))
}

/// The networks of many pools, by space, for testing many ranges.
pub struct Covered<'a>(BTreeMap<&'a str, AddressSet>);

impl<'a> Covered<'a> {
    /// Collects the networks of these pools.
    pub fn by(pools: &'a [v1::PoolStatus]) -> Covered<'a> {
        let mut nets = BTreeMap::<_, Vec<_>>::new();
        for spec in pools.iter().filter_map(|pool| pool.spec.as_ref()) {
            let Ok(net) = spec.cidr.parse::<IpNet>() else { continue };
            nets.entry(spec.space.as_str()).or_default().push(net);
        }
        Covered(nets.into_iter().map(|(key, nets)| (key, AddressSet::of(nets))).collect())
    }

    /// Whether a pool of the space has any address of the range.
    pub fn has(&self, space: &str, range: Span) -> bool {
        self.0.get(space).is_some_and(|nets| nets.overlaps(range))
    }
}

/// The names, separated by commas.
pub fn joined(spaces: &BTreeSet<String>) -> String {
    spaces.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::{overlaps, v1};
    use crate::parse::range;

    #[test]
    fn a_network_overlaps_a_range_at_its_edges() {
        let net = |cidr: &str| v1::PoolSpec { cidr: cidr.into(), ..v1::PoolSpec::default() };
        for (cidr, text, expected) in [
            ("10.0.1.0/24", "10.0.1.0", true),
            ("10.0.1.0/24", "10.0.1.255", true),
            ("10.0.1.0/24", "10.0.0.255", false),
            ("10.0.1.0/24", "10.0.2.0", false),
            ("10.0.1.0/24", "10.0.0.9-10.0.1.0", true),
            ("10.0.1.0/24", "10.0.0.0-10.0.9.0", true),
            ("fd00::/64", "fd00::9", true),
            ("fd00::/64", "10.0.0.1", false),
            ("0.0.0.0/0", "fd00::9", false),
            ("nonsense", "10.0.0.1", false),
        ] {
            assert_eq!(overlaps(&net(cidr), range(text).unwrap()), expected, "{cidr} {text}");
        }
    }
}
