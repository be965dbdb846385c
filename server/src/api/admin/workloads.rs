//! The StatefulSets and VirtualMachines that a controller has seen (docs/develop/semantics.md#workloads).

use quorate_proto::limits::MAX_WORKLOADS;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status::NEEDS_VERSION_5;
use crate::codec::{Malformed, parse};
use crate::runtime::Runtime;

/// Number of workloads on a page. ADDs wait while it is read.
const PAGE: usize = 500;

impl Handler for v1::ListWorkloadsRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let cluster = format!("{}/", parse::name("cluster", &self.cluster)?);
        let (header, (workloads, is_supported)) = edge.read(|state| {
            let later = state.workloads_after(&format!("{cluster}{}", self.after));
            let own = later.take(PAGE).map_while(|whole| {
                let name = whole.strip_prefix(&cluster)?.to_owned();
                Some(v1::Workload { name, is_awaited: state.is_awaited(whole) })
            });
            (own.collect(), state.has_version_5())
        });
        Ok(v1::ListWorkloadsResponse { header, workloads, is_supported })
    }
}

impl Handler for v1::SetWorkloadsRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.list("existing", &self.existing).list("deleted", &self.deleted))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (has_version_5, count) =
            edge.replica.machine.read(|state| (state.has_version_5(), state.workload_count()));
        if !has_version_5 {
            return Err(Malformed::new("cluster", &self.cluster, NEEDS_VERSION_5).into());
        }
        if let Some(name) = self.existing.get(MAX_WORKLOADS.saturating_sub(count)) {
            let problem =
                format!("is one too many: Quorate keeps at most {MAX_WORKLOADS} workloads");
            return Err(Malformed::new("existing", name, problem).into());
        }
        let (header, _noted) = edge.write(Command::SetWorkloads(self), call).await?;
        Ok(v1::SetWorkloadsResponse { header })
    }
}
