//! Finds the addresses of Quorate itself in libcni's cache, for a node that has lost its ledger when the cluster has lost them too.

use std::io;

use quorate_proto::v1;
use quorate_shim::attachment::Stamp;
use quorate_shim::kernel;
use quorate_shim::ledger::Record;
use quorate_shim::session::{EpochPolicy, Session};

use super::Address;
use super::cache::{Cache, CachedResult, Plugins};
use crate::reconcile::Reconciler;

impl Reconciler {
    /// A ledger record for each cached result of a running sandbox.
    pub(crate) async fn cached_records(
        &mut self,
        session: &mut Session,
    ) -> io::Result<Vec<Record>> {
        let listing = self.runtimes.list().await.ok().flatten().unwrap_or_default();
        let mut cache = Cache::read(&self.settings.cache_dirs, &listing, Plugins::Quorate);
        if let Some(problem) = cache.problem {
            return Err(io::Error::other(problem));
        }
        cache
            .results
            .retain(|it| listing.is_ready(&it.attachment.container_id) && !it.addresses.is_empty());
        if cache.results.is_empty() {
            return Ok(Vec::new());
        }
        // The time of its ADD is unknown. With the earliest one, any DEL of this boot is later.
        let stamp =
            Stamp { boot_ns: 1, ..session.stamp(EpochPolicy::Required).map_err(io::Error::other)? };
        Ok(cache.results.into_iter().map(|result| record_of(result, session, stamp)).collect())
    }
}

fn record_of(result: CachedResult, session: &Session, stamp: Stamp) -> Record {
    let address = |Address { cidr, space }| v1::Address {
        cidr: cidr.to_string(),
        space,
        ..Default::default()
    };
    let allocation = v1::Allocation {
        attachment: Some(v1::Attachment {
            node: Some(session.node.identity()),
            ..result.attachment
        }),
        addresses: result.addresses.into_iter().map(address).collect(),
        pod: Some(result.pod),
        netns: Some(kernel::netns(&result.netns)),
        boot_id: session.boot_id.clone(),
        machine_id: session.node.machine_id.clone(),
        ..Default::default()
    };
    Record::of(allocation, stamp, String::new()).with_routers(&result.routers)
}
