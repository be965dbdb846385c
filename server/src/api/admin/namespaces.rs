//! The labels of namespaces, which a controller copies (docs/develop/semantics.md#groups-and-limits).

use quorate_proto::limits::{MAX_NAMESPACES, MAX_NAMESPACES_AT_ONCE};
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::State;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status::NEEDS_VERSION_5;
use crate::codec::{Malformed, parse, placement};
use crate::runtime::Runtime;

impl Handler for v1::ListNamespacesRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let cluster = format!("{}/", parse::name("cluster", &self.cluster)?);
        let (header, namespaces) = edge.read(|state| {
            let later = state.namespaces_after(&format!("{cluster}{}", self.after));
            let own = later.take(MAX_NAMESPACES_AT_ONCE).map_while(|(whole, labels)| {
                let name = whole.strip_prefix(&cluster)?.to_owned();
                Some(v1::Namespace { name, labels: placement::label_messages(labels) })
            });
            own.collect()
        });
        Ok(v1::ListNamespacesResponse { header, namespaces })
    }
}

impl Handler for v1::SetNamespacesRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.list("namespaces", self.namespaces.iter().map(|it| &it.name)))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (has_version_5, count) =
            edge.replica.machine.read(|state| (state.has_version_5(), state.namespace_count()));
        if !has_version_5 {
            return Err(Malformed::new("cluster", &self.cluster, NEEDS_VERSION_5).into());
        }
        let mut labelled = self.namespaces.iter().filter(|it| !it.labels.is_empty());
        if let Some(one) = labelled.nth(MAX_NAMESPACES.saturating_sub(count)) {
            let problem = format!(
                "is one too many: Quorate keeps the labels of at most {MAX_NAMESPACES} namespaces"
            );
            return Err(Malformed::new("namespaces", &one.name, problem).into());
        }
        let (header, _noted) = edge.write(Command::SetNamespaces(self), call).await?;
        Ok(v1::SetNamespacesResponse { header })
    }
}

/// Refuses a selector of namespaces while a replica may ignore it.
pub(super) fn check_selectors<'a, RT: Runtime>(
    edge: &Edge<RT>,
    pools: impl IntoIterator<Item = &'a v1::PoolSpec>,
) -> Result<(), Malformed> {
    match pools.into_iter().find_map(|pool| pool.namespace_labels().first()) {
        Some(label) if !edge.replica.machine.read(State::has_version_5) => {
            Err(Malformed::new("spec.namespace_selector", &label.key, NEEDS_VERSION_5))
        }
        _ => Ok(()),
    }
}
