//! `quoratectl pool create`

use clap::Args;
use ipnet::IpNet;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::parse;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::fields::PoolFields;
use super::stored::show;
use super::warnings::warn_about;
use crate::verb::Verb;

/// Create a pool
///
/// All addresses of the network are assigned to pods, except its first and last one (see --whole-prefix), the
/// gateway, and the next hops of routes (see --allocate-gateway).
///
/// The command is safe to repeat: it succeeds if the pool exists with the same settings.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl pool create prod --cidr 10.20.0.0/16 --gateway 10.20.0.1")]
pub(crate) struct Create {
    /// Name of the pool, unique in its address space
    name: String,
    /// Address space of the pool. Within a space, an address has at most one owner
    #[arg(long, default_value = "default")]
    space: String,
    /// Network of the pool. Not needed if NAME is a network
    #[arg(long, value_parser = parse::cidr, value_name = "CIDR")]
    cidr: Option<IpNet>,
    #[command(flatten)]
    fields: PoolFields,
}

impl Verb for Create {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Create { name, space, cidr, fields } = self;
        let cidr = match cidr {
            Some(cidr) => cidr,
            None => {
                parse::cidr(&name).map_err(|_not_a_network| CreateError::NoCidr(name.clone()))?
            }
        };
        let what = format!("pool {space}:{name} was not created");
        let mut spec =
            v1::PoolSpec { space, name, cidr: cidr.to_string(), ..v1::PoolSpec::default() };
        fields.apply(&mut spec)?;
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let answer = session.client.create_pool(request, session.budget()).await;
        let pool = answer.map_err(Error::call(what))?.pool.ok_or(Error::Incomplete("pool"))?;
        warn_about(session, &Vec::from_iter(&pool.spec)).await;
        show(session, "created", pool)
    }
}

/// Why the request is not even sent.
#[derive(Debug, thiserror::Error)]
enum CreateError {
    #[error("--cidr is missing, and the name {0:?} is not a network that could be used instead")]
    NoCidr(String),
}

impl PartError for CreateError {
    fn exit_code(&self) -> u8 {
        2
    }
}
