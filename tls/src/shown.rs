//! The certificates of an open connection. It has no more rights than a new one would, so they are checked again.

use std::collections::BTreeSet;

use rustls::CommonState;
use rustls::pki_types::CertificateDer;

use crate::credential::Fingerprint;
use crate::moment::Moment;
use crate::problem::Usage;
use crate::reload::Reload;
use crate::verify::{self, FromClient};

/// What the other side has shown in its handshake.
#[derive(Clone, Debug)]
pub struct Shown {
    chain: Vec<CertificateDer<'static>>,
    usage: Usage,
    /// The CAs that were trusted before the handshake.
    authorities: BTreeSet<Fingerprint>,
    expires: Option<Moment>,
}

impl Shown {
    pub(crate) fn of(
        connection: &CommonState,
        usage: Usage,
        authorities: BTreeSet<Fingerprint>,
    ) -> Shown {
        let chain = connection.peer_certificates().unwrap_or_default().to_vec();
        let has_dates = chain.first().is_some_and(|leaf| verify::enrolled(leaf).is_none());
        let ends = chain.iter().filter(|_| has_dates).filter_map(|it| verify::expires(it).ok());
        Shown { expires: ends.min(), chain, usage, authorities }
    }

    /// The last second at which all its certificates are valid. `None` for an enrolled node, whose dates the state checks.
    pub fn expires(&self) -> Option<Moment> {
        self.expires
    }

    /// Whether a handshake would accept it now. Signatures are checked only after an expiry, or the removal of a CA.
    pub(crate) fn is_accepted(&self, files: &Reload) -> bool {
        let (material, now) = (files.current(), Moment::now());
        if self.expires.is_none_or(|last| now <= last)
            && self.authorities.is_subset(&material.authorities(&files.nodes))
        {
            return true;
        }
        let Some((leaf, between)) = self.chain.split_first() else { return false };
        let (roots, nodes) = (material.roots.clone(), files.nodes.clone());
        match self.usage {
            Usage::Client => FromClient { roots, nodes }.verify(leaf, between, now).is_ok(),
            Usage::Server => verify::identity(&roots, leaf, between, now, Usage::Server).is_ok(),
        }
    }
}
