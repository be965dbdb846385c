//! Stops `helm uninstall` while pods have addresses from Quorate. Otherwise it says in the objects that Quorate is gone.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query;
use quorate_ctl_core::query::finder::Finder;
use quorate_ctl_core::session::Session;
use quorate_proto::v1;

use super::error::HookError;
use super::{Controller, Hook};
use crate::controller::mark_uninstalled;
use crate::{History, Kubernetes, NAME};

pub(super) async fn run(hook: &Hook<'_>) -> Result<()> {
    let kubernetes = Kubernetes::of_this_pod(hook.options)?;
    hook.retry(async || {
        if kubernetes.get::<StatefulSet>(NAME).await?.is_none() {
            return Ok(());
        }
        let mut marker = hook.marker(&kubernetes).await?;
        match allocations(hook, &kubernetes).await {
            Ok(0) => {
                print_note("no address from Quorate is in use");
                Ok(marker.set(History::Empty).await?)
            }
            Ok(count) => Err(HookError::AddressesInUse(count).into()),
            // An installation that has never worked can be removed.
            Err(_) if marker.history() != History::InUse => Ok(()),
            Err(why) => Err(HookError::UseUnknown(why).into()),
        }
    })
    .await?;
    // Without the controller, there are no objects and no rights for them.
    if hook.arguments.controller.is_some_and(|it| it != Controller::Off)
        && let Err(error) = mark_uninstalled(&kubernetes).await
    {
        print_note(&format!("note: the statuses of Quorate's objects stay as they are: {error}"));
    }
    Ok(())
}

/// The number of addresses that Quorate has given, or why it is not known.
async fn allocations(hook: &Hook<'_>, kubernetes: &Kubernetes) -> Result<u64, String> {
    let session = kubernetes.session(hook.options).await.map_err(|why| why.to_string())?;
    // A linearizable read: after it, even a new leader has applied all that was acknowledged.
    if query::is_recovering(&session).await.map_err(|why| why.to_string())? {
        return Err("the cluster is recovering".to_owned());
    }
    given(&session).await.map_err(|why| why.to_string())
}

/// Imported addresses do not count: the DELs of their pods go to the other plugin.
async fn given(session: &Session) -> Result<u64> {
    let mut finder = Finder::new(session, v1::ListAddressesRequest::default(), 0).await?;
    let mut count = 0;
    while let Some(lines) = finder.next().await? {
        let owners = lines.iter().filter_map(|line| line.allocation.as_ref());
        count += owners.filter(|owner| owner.origin() == v1::Origin::Unspecified).count() as u64;
    }
    Ok(count)
}
