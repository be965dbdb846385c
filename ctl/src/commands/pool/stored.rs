//! Reads and replaces the definition of one pool.

use std::fmt;

use clap::Args;
use ipnet::IpNet;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::output;
use quorate_ctl_core::session::Session;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::view::PoolChanged;

#[derive(Args, Debug)]
pub(crate) struct PoolName {
    /// Name of the pool
    pub(crate) name: String,
    /// Address space of the pool
    #[arg(long, default_value = "default")]
    pub(crate) space: String,
}

impl PoolName {
    /// The arguments that name the pool in another command.
    pub(crate) fn arguments(&self) -> String {
        let PoolName { name, space } = self;
        if space == DEFAULT_SPACE { name.clone() } else { format!("{name} --space {space}") }
    }
}

impl fmt::Display for PoolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.space, self.name)
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PoolError {
    #[error(
        "pool {pool} is named after its network, and cannot be widened. If networks have it as their \"range\", change \
         that to {cidr}, and give them the pool's gateway. If they have it as their \"pool\", run `quoratectl pool create NAME --cidr {cidr}` with the same \
         space and settings, and name the new pool there. Pods keep their addresses, and none is assigned twice"
    )]
    NamedAfterNetwork { pool: String, cidr: IpNet },
    #[error(
        "pool {0} was enabled again before it was empty, by an operator or by a restore: see `quoratectl audit`"
    )]
    Enabled(String),
    #[error("no known pod has an address of {what}, but {why}. Run this command again after that")]
    MayBeInUse { what: String, why: String },
}

impl PartError for PoolError {}

pub(super) async fn get(session: &Session, pool: &PoolName) -> Result<v1::PoolStatus> {
    let request = v1::GetPoolRequest {
        space: pool.space.clone(),
        name: pool.name.clone(),
        consistency: session.consistency,
    };
    let answer = session.client.get_pool(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("pool {pool} was not read")))?;
    answer.pool.ok_or(Error::Incomplete("pool"))
}

pub(super) async fn set_disabled(
    session: &Session,
    pool: &PoolName,
    disabled: bool,
) -> Result<v1::PoolStatus> {
    let before = get(session, pool).await?;
    let old = definition(&before)?;
    if old.disabled() == disabled {
        return Ok(before);
    }
    replace(session, &before, v1::PoolSpec { disabled: Some(disabled), ..old.clone() }).await
}

pub(super) fn definition(pool: &v1::PoolStatus) -> Result<&v1::PoolSpec> {
    pool.spec.as_ref().ok_or(Error::Incomplete("definition of the pool"))
}

/// Writes a new definition, unless someone else has changed the pool since it was read.
pub(super) async fn replace(
    session: &Session,
    before: &v1::PoolStatus,
    spec: v1::PoolSpec,
) -> Result<v1::PoolStatus> {
    let revision =
        before.updated.or(before.created).ok_or(Error::Incomplete("revision of the pool"))?;
    let what = format!("pool {}:{} was not updated", spec.space, spec.name);
    let request = v1::UpdatePoolRequest { spec: Some(spec), if_revision: Some(revision) };
    let answer = session.client.update_pool(request, session.budget()).await;
    answer.map_err(Error::call(what))?.pool.ok_or(Error::Incomplete("pool"))
}

pub(super) fn show(session: &Session, verb: &'static str, pool: v1::PoolStatus) -> Result<()> {
    output::write(session.output, &PoolChanged { pool: pool.into(), verb })
}
