//! The `Admin` call that counts the states of a pool's addresses in blocks.

use quorate_proto::v1;
use tonic::Status;

use super::queries::no_pool;
use super::route::Edge;
use super::status;
use crate::codec::usage::usage;
use crate::codec::{Malformed, command, parse};
use crate::runtime::Runtime;

const DEFAULT_BLOCKS: u32 = 256;
const MAX_BLOCKS: u32 = 4096;

impl<RT: Runtime> Edge<RT> {
    pub(super) fn view_map(
        &self,
        request: &v1::MapPoolRequest,
    ) -> Result<v1::MapPoolResponse, Status> {
        let malformed = |error| status::malformed(&error);
        let key = command::pool_key(&request.space, &request.name).map_err(malformed)?;
        let part = (!request.cidr.is_empty()).then(|| parse::network("cidr", &request.cidr));
        let part = part.transpose().map_err(malformed)?;
        let most = if request.blocks == 0 { DEFAULT_BLOCKS } else { request.blocks };
        if most > MAX_BLOCKS {
            let problem = format!("must be at most {MAX_BLOCKS}");
            return Err(malformed(Malformed::new("blocks", &most.to_string(), problem)));
        }
        let (header, found) = self.read(|state| {
            let whole = state.pool(&key)?.spec.cidr;
            Some((whole, state.map(&key, part.unwrap_or(whole), most)))
        });
        let (whole, blocks) = found.ok_or_else(|| no_pool(key))?;
        let blocks = blocks.ok_or_else(|| {
            let problem = format!("must be a part of the pool's network, {whole}");
            malformed(Malformed::new("cidr", &request.cidr, problem))
        })?;
        let blocks = blocks.into_iter().map(|(cidr, counted)| v1::Block {
            cidr: cidr.to_string(),
            usage: usage(Some(counted)),
        });
        Ok(v1::MapPoolResponse {
            header,
            cidr: part.unwrap_or(whole).to_string(),
            blocks: blocks.collect(),
        })
    }
}
