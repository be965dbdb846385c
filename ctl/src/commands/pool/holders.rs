//! Finds the pods that have to restart: after a pool was disabled, or has shrunk.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::parse;
use quorate_ctl_core::query::pages;
use quorate_ctl_core::session::Session;
use quorate_netconf::addresses::{AddressSet, Span};
use quorate_proto::v1;

use super::stored::PoolName;
use super::view::PoolHolder;

/// Most pods that a warning names.
const NAMED: usize = 10;

/// Some of the addresses in use in the network of a pool.
pub(super) enum Selection {
    /// Those that it has assigned, and all others except for `omitted`: after a recovery without a backup, the addresses
    /// of a pool's pods belong to a pool that is named after the network.
    Covered { omitted: AddressSet },
    /// Those that it has assigned.
    Given,
    /// Those that it has assigned and would no longer assign. The cluster selects them.
    Outside,
}

impl Selection {
    /// The addresses between the bounds of a pool, without its exclusions.
    pub(super) fn covered_by(spec: &v1::PoolSpec) -> Selection {
        let all = Span::from(spec.cidr.parse::<IpNet>().unwrap_or_default());
        let (first, last) =
            (spec.first.parse().unwrap_or(all.first), spec.last.parse().unwrap_or(all.last));
        let bounds = AddressSet::of([Span { first, last }]);
        let excluded = spec.exclude.iter().filter_map(|text| {
            text.parse::<IpNet>().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
        });
        let covered = bounds.without(&AddressSet::of(excluded));
        Selection::Covered { omitted: AddressSet::of([all]).without(&covered) }
    }

    fn has(&self, pool: &PoolName, line: &v1::AddressInfo) -> bool {
        let Selection::Covered { omitted } = self else { return true };
        let Ok(address) = parse::host(&line.address) else { return true };
        let mut all = line.allocation.iter().flat_map(|allocation| &allocation.addresses);
        !omitted.contains(address)
            || all.any(|one| one.pool == pool.name && parse::host(&one.cidr) == Ok(address))
    }
}

/// Names the pods whose addresses the pool would no longer hand out. The change is made, so this cannot fail the command.
pub(crate) async fn warn_about_outsiders(session: &Session, pool: &PoolName) {
    let mut named = Vec::new();
    let keep_first = |page: Vec<PoolHolder>| {
        named.extend(page.into_iter().take(NAMED - named.len()));
        Ok(())
    };
    match holders(session, pool, &Selection::Outside, keep_first).await {
        Ok(0) => {}
        Ok(count) => {
            print_note(&format!(
                "warning: addresses in use outside pool {pool}: {count}. Their pods keep them until they end:"
            ));
            named.iter().for_each(|holder| print_note(&format!("  {holder}")));
            if count > NAMED {
                print_note(&format!(
                    "`quoratectl address list --outside --pool {}` lists all of them",
                    pool.arguments()
                ));
            }
        }
        Err(error) => {
            print_note(&format!("note: could not check who is outside the pool: {error}"))
        }
    }
}

/// Passes the holders of some addresses of a pool to `each`, page by page, and returns their number.
pub(super) async fn holders(
    session: &Session,
    pool: &PoolName,
    selection: &Selection,
    mut each: impl FnMut(Vec<PoolHolder>) -> Result<()>,
) -> Result<usize> {
    let mut request = v1::ListAddressesRequest {
        space: pool.space.clone(),
        pool: pool.name.clone(),
        outside: matches!(selection, Selection::Outside),
        given: matches!(selection, Selection::Given),
        page_size: pages::PAGE_SIZE,
        ..Default::default()
    };
    let mut count = 0;
    loop {
        let answer = session.client.list_addresses(request.clone(), session.budget()).await;
        let mut page =
            answer.map_err(Error::call(format!("the pods of pool {pool} were not listed")))?;
        page.addresses.retain(|line| selection.has(pool, line));
        count += page.addresses.len();
        each(page.addresses.into_iter().map(PoolHolder::from).collect())?;
        if !pages::turn(&mut request.page_token, page.next_page_token)? {
            return Ok(count);
        }
    }
}
