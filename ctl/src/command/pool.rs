//! `quoratectl pool …`

mod drain;

use ipnet::IpNet;
use quorate_proto::v1;

use super::{map, print_note, spaces};
use crate::cli::pool::PoolName;
use crate::cli::{PoolCommand, PoolFields, parse};
use crate::error::{Error, Result};
use crate::output;
use crate::session::Session;
use crate::view::Deleted;
use crate::view::apply::FileVersion;
use crate::view::pool::{Pool, PoolChanged, PoolFile};

pub(super) use drain::warn_about_outsiders;

#[derive(Debug, thiserror::Error)]
enum PoolError {
    #[error(
        "pool {pool} is named after its network, and cannot be widened. If networks have it as their \"range\", change \
         that to {cidr}. If they have it as their \"pool\", run `quoratectl pool create NAME --cidr {cidr}` with the same \
         space and settings, and name the new pool there. Pods keep their addresses, and none is given twice"
    )]
    NamedAfterNetwork { pool: String, cidr: IpNet },
    #[error("pool {0} was enabled again before it was empty: `quoratectl audit` shows by whom")]
    Enabled(String),
}

pub(super) async fn run(session: &Session, command: PoolCommand) -> Result<()> {
    match command {
        PoolCommand::List { space } => list(session, space.unwrap_or_default()).await,
        PoolCommand::Show(PoolName { space, name }) => {
            output::write(session.output, &PoolFile::from(get(session, &space, &name).await?))
        }
        PoolCommand::Map(arguments) => map::run(session, arguments).await,
        PoolCommand::Trend(arguments) => map::trend(session, arguments).await,
        PoolCommand::Create { name, space, cidr, fields } => {
            create(session, space, name, cidr, fields).await
        }
        PoolCommand::Update { pool, cidr, fields } => update(session, &pool, cidr, fields).await,
        PoolCommand::Disable(pool) => {
            show(session, "disabled", set_disabled(session, &pool, true).await?)
        }
        PoolCommand::Enable(pool) => {
            show(session, "enabled", set_disabled(session, &pool, false).await?)
        }
        PoolCommand::Drain { pool, wait } => drain::run(session, &pool, wait).await,
        PoolCommand::Delete(PoolName { name, space }) => delete(session, space, name).await,
    }
}

fn show(session: &Session, verb: &'static str, pool: v1::PoolStatus) -> Result<()> {
    output::write(session.output, &PoolChanged { pool: pool.into(), verb })
}

async fn list(session: &Session, space: String) -> Result<()> {
    let pools = spaces::pools(session, &space, session.budget()).await?;
    let pools: Vec<Pool> = pools.into_iter().map(Pool::from).collect();
    let mut list = Pool::list(session.output, &pools);
    list.write(&pools)?;
    list.finish_with(&FileVersion::CURRENT)
}

pub(super) async fn get(session: &Session, space: &str, name: &str) -> Result<v1::PoolStatus> {
    let request = v1::GetPoolRequest {
        space: space.to_owned(),
        name: name.to_owned(),
        consistency: session.consistency,
    };
    let answer = session.client.get_pool(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("pool {space}:{name} was not read")))?;
    answer.pool.ok_or(Error::Incomplete("pool"))
}

async fn create(
    session: &Session,
    space: String,
    name: String,
    cidr: Option<IpNet>,
    fields: PoolFields,
) -> Result<()> {
    let cidr = match cidr {
        Some(cidr) => cidr,
        None => parse::cidr(&name).map_err(|_not_a_network| Error::NoCidr(name.clone()))?,
    };
    let what = format!("pool {space}:{name} was not created");
    let mut spec = v1::PoolSpec { space, name, cidr: cidr.to_string(), ..v1::PoolSpec::default() };
    fields.apply(&mut spec);
    let request = v1::CreatePoolRequest { spec: Some(spec) };
    let answer = session.client.create_pool(request, session.budget()).await;
    let pool = answer.map_err(Error::call(what))?.pool.ok_or(Error::Incomplete("pool"))?;
    show(session, "created", pool)
}

async fn update(
    session: &Session,
    pool: &PoolName,
    cidr: Option<IpNet>,
    fields: PoolFields,
) -> Result<()> {
    if fields.is_empty() && cidr.is_none() {
        return Err(Error::NothingToChange);
    }
    let before = get(session, &pool.space, &pool.name).await?;
    let old = definition(&before)?;
    let mut spec = old.clone();
    fields.apply(&mut spec);
    if let Some(cidr) = cidr {
        spec.cidr = cidr.to_string();
        if old.name == old.cidr && spec.cidr != old.cidr {
            return Err(Error::command(PoolError::NamedAfterNetwork {
                pool: pool.to_string(),
                cidr,
            }));
        }
    }
    let after = replace(session, &before, spec.clone()).await?;
    let has_outsiders = after.usage.as_ref().is_some_and(|usage| usage.outside > 0);
    show(session, "updated", after)?;
    note_if_widened(old, &spec);
    if has_outsiders {
        warn_about_outsiders(session, pool).await;
    }
    Ok(())
}

/// Says what a wider network does not change.
pub(super) fn note_if_widened(old: &v1::PoolSpec, new: &v1::PoolSpec) {
    if old.cidr == new.cidr {
        return;
    }
    print_note(&format!(
        "note: running pods of pool {} keep the prefix length of {} until they restart, and reach the new addresses \
         only through a router",
        old.name, old.cidr
    ));
    if let Ok(IpNet::V4(network)) = old.cidr.parse() {
        print_note(&format!(
            "warning: they cannot reach a pod that gets their broadcast address. Keep it back: `quoratectl reservation \
             create {} --space {}`",
            network.broadcast(),
            old.space
        ));
    }
    print_note(&format!(
        "warning: if a network has the \"range\" {}, change that too: it no longer uses this pool's gateway",
        old.cidr
    ));
    for (bound, old, new) in [("first", &old.first, &new.first), ("last", &old.last, &new.last)] {
        if old == new && !new.is_empty() {
            print_note(&format!("note: its {bound} address is still {new}"));
        }
    }
}

async fn set_disabled(
    session: &Session,
    pool: &PoolName,
    disabled: bool,
) -> Result<v1::PoolStatus> {
    let before = get(session, &pool.space, &pool.name).await?;
    let old = definition(&before)?;
    if old.disabled() == disabled {
        return Ok(before);
    }
    let after =
        replace(session, &before, v1::PoolSpec { disabled: Some(disabled), ..old.clone() }).await?;
    if definition(&after)?.disabled() != disabled {
        return Err(Error::LeaderTooOld("disable a pool"));
    }
    Ok(after)
}

fn definition(pool: &v1::PoolStatus) -> Result<&v1::PoolSpec> {
    pool.spec.as_ref().ok_or(Error::Incomplete("definition of the pool"))
}

/// Writes a new definition, unless someone else has changed the pool since it was read.
async fn replace(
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

async fn delete(session: &Session, space: String, name: String) -> Result<()> {
    let deleted = format!("pool {space}:{name}");
    let request = v1::DeletePoolRequest { space, name };
    let answer = session.client.delete_pool(request, session.budget()).await;
    let answer = answer.map_err(Error::call(format!("{deleted} was not deleted")))?;
    let revision = answer.header.and_then(|header| header.revision).map(Into::into);
    output::write(session.output, &Deleted { deleted, revision })
}
