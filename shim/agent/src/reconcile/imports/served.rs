//! Asks the cluster about which addresses of other plugins it wants to know.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_client::CallError;
use quorate_proto::limits::MAX_IMPORTS;
use quorate_proto::v1;
use quorate_shim::reclaim::cluster::Listed;
use quorate_shim::session::Session;

use super::cache::CachedResult;
use super::{Address, is_foreign};

/// What the cluster serves, as far as it concerns this node.
#[derive(Debug, Default)]
pub(super) struct Served {
    /// The ranges of the handovers, with their spaces.
    handovers: Vec<(String, IpNet)>,
    /// The answers for single addresses.
    answers: BTreeMap<(String, IpAddr), v1::Service>,
}

impl Served {
    /// The handovers alone.
    pub(super) fn of(listed: &Listed) -> Served {
        let range = |one: &v1::Handover| Some((one.space.clone(), one.cidr.parse().ok()?));
        Served {
            handovers: listed.handovers.iter().filter_map(range).collect(),
            ..Served::default()
        }
    }

    /// Asks about the addresses that other plugins have given here, and about the imported ones.
    pub(super) async fn ask(
        &mut self,
        session: &mut Session,
        listed: &Listed,
        results: &[CachedResult],
    ) -> Result<(), CallError> {
        let cached = results.iter().flat_map(|result| result.addresses.clone());
        let imported =
            listed.allocations.iter().filter(|one| is_foreign(one)).flat_map(Address::all_of);
        let unknown = cached.chain(imported).filter(|address| !self.has(address));
        let unknown: BTreeSet<_> = unknown.map(|Address { cidr, space }| (space, cidr)).collect();
        for part in Vec::from_iter(unknown).chunks(MAX_IMPORTS) {
            let wire = |(space, cidr): &(String, IpNet)| v1::ForeignAddress {
                space: space.clone(),
                cidr: cidr.to_string(),
            };
            let request = v1::ListAttachmentsRequest {
                node: Some(session.node.identity()),
                page_size: 1,
                foreign: part.iter().map(wire).collect(),
                ..v1::ListAttachmentsRequest::default()
            };
            let answer = session
                .call(session.deadline, async |client, left| {
                    client.list_attachments(request.clone(), left).await
                })
                .await?;
            let places = part.iter().map(|(space, cidr)| (space.clone(), cidr.addr()));
            let service =
                answer.service.iter().map(|&one| v1::Service::try_from(one).unwrap_or_default());
            self.answers.extend(places.zip(service));
        }
        Ok(())
    }

    pub(super) fn has_handovers(&self) -> bool {
        !self.handovers.is_empty()
    }

    /// Whether the cluster wants to know who has an address.
    pub(super) fn has(&self, address: &Address) -> bool {
        let is_inside = |(space, range): &(String, IpNet)| {
            *space == address.space && range.contains(&address.cidr.addr())
        };
        self.handovers.iter().any(is_inside) || self.answer(address) == Some(v1::Service::Served)
    }

    /// Whether the range of an address was given back to the other plugin.
    pub(super) fn is_returned(&self, address: &Address) -> bool {
        self.answer(address) == Some(v1::Service::Returned)
    }

    fn answer(&self, address: &Address) -> Option<v1::Service> {
        self.answers.get(&(address.space.clone(), address.cidr.addr())).copied()
    }
}
