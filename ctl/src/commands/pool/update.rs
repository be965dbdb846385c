//! `quoratectl pool update`

use clap::Args;
use ipnet::IpNet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::parse;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::fields::PoolFields;
use super::holders::warn_about_outsiders;
use super::stored::{PoolError, PoolName, definition, get, replace, show};
use super::warnings::warn_about;
use crate::verb::Verb;

/// Change settings of a pool
///
/// Only the settings that you give change. A list that you give replaces the old list, and an empty value
/// clears a setting. A list that would let pods get more addresses needs the empty value too.
///
/// Space and name of a pool cannot change. Addresses in use keep their owners; a warning
/// names those that are outside the pool afterwards.
///
/// If someone else changes the pool at the same moment, the command is refused. Look at the pool, and
/// repeat it.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl pool update prod --gateway '' --exclude 10.20.0.0/28")]
pub(crate) struct Update {
    #[command(flatten)]
    pool: PoolName,
    /// Widen the pool to a network that contains its present one. Not for a pool that is named after its network
    #[arg(long, value_parser = parse::cidr, value_name = "CIDR")]
    cidr: Option<IpNet>,
    #[command(flatten)]
    fields: PoolFields,
}

impl Verb for Update {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Update { pool, cidr, fields } = self;
        if fields.is_empty() && cidr.is_none() {
            return Err(Error::Usage(
                "nothing to change: give at least one setting, see `quoratectl pool update --help`",
            ));
        }
        let before = get(session, &pool).await?;
        let old = definition(&before)?;
        let mut spec = old.clone();
        fields.apply(&mut spec)?;
        if let Some(cidr) = cidr {
            spec.cidr = cidr.to_string();
            if old.name == old.cidr && spec.cidr != old.cidr {
                return Err(PoolError::NamedAfterNetwork { pool: pool.to_string(), cidr }.into());
            }
        }
        let after = replace(session, &before, spec.clone()).await?;
        let has_outsiders = after.usage.as_ref().is_some_and(|usage| usage.outside > 0);
        show(session, "updated", after)?;
        note_if_widened(old, &spec);
        warn_about(session, &[&spec]).await;
        if has_outsiders {
            warn_about_outsiders(session, &pool).await;
        }
        Ok(())
    }
}

/// Says what a wider network does not change.
pub(crate) fn note_if_widened(old: &v1::PoolSpec, new: &v1::PoolSpec) {
    let networks = old.cidr.parse::<IpNet>().ok().zip(new.cidr.parse::<IpNet>().ok());
    let is_wider = networks.is_some_and(|(old, new)| old != new && new.contains(&old));
    // The pods of a parent have the prefix length of their subnets.
    if !is_wider || new.placement.iter().any(|placement| placement.per_node.is_some()) {
        return;
    }
    print_note(&format!(
        "note: running pods of pool {} keep the prefix length of {} until they restart, and reach the new addresses \
         only through a router",
        old.name, old.cidr
    ));
    print_note(
        "note: until they restart, the pool does not assign the network address and broadcast address that they use",
    );
    print_note(&format!(
        "note: if a network has the \"range\" {}, change that too: it gets none of the new addresses",
        old.cidr
    ));
    print_note(
        "warning: a bridge network with \"isGateway\" starts no pod until its bridge has the new prefix length: see \
         \"Widen a pool\" in the manual",
    );
    for (bound, old, new) in [("first", &old.first, &new.first), ("last", &old.last, &new.last)] {
        if old == new && !new.is_empty() {
            print_note(&format!("note: its {bound} address is still {new}"));
        }
    }
}
