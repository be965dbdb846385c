//! The objects outlast an uninstall, so its hook writes their last status. The controller is gone too soon for that.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::conditions::{Conditions, Fact, READY};
use super::{AT_ONCE, Controller, kinds};
use crate::{Kubernetes, Result};

const UNINSTALLED: &str = "Uninstalled";
/// The keys of a status that a later installation needs.
const KEPT: [&str; 4] = ["declares", "range", "disabled", "origin"];
/// If the controller still runs after this time, the uninstall has failed.
const TAKES: SignedDuration = SignedDuration::from_mins(2);

/// Replaces the status of every object.
pub(crate) async fn mark_uninstalled(kubernetes: &Kubernetes) -> Result<()> {
    for kind in kinds::ALL.into_iter().rev() {
        let with_status = |object: DynamicObject| Some((object.name_any(), last_status(&object)));
        let objects = kubernetes.list_as(kind.plural, kind.api(kubernetes), with_status).await?;
        let writes = stream::iter(&objects)
            .map(|(name, status)| kind.write_status(kubernetes, (name, None), status));
        writes.buffer_unordered(AT_ONCE).try_for_each(async |_| Ok(())).await?;
    }
    Ok(())
}

fn last_status(object: &DynamicObject) -> Value {
    let old = &object.data["status"];
    let mut common: Conditions = serde_json::from_value(old.clone()).unwrap_or_default();
    for about in
        Vec::from_iter(common.all().iter().map(|it| it.r#type.clone()).chain([READY.to_owned()]))
    {
        let fact = Fact::new(
            &about,
            None,
            UNINSTALLED,
            "Quorate was uninstalled, and assigns no addresses",
        );
        common.set(object.metadata.generation.unwrap_or_default(), fact);
    }
    common.sum_up(|it| Some(&it.reason));
    common.stamp();
    let mut status = json!(common);
    for key in old.as_object().into_iter().flat_map(|all| all.keys()) {
        if status.get(key).is_none() && !KEPT.contains(&key.as_str()) {
            status[key] = Value::Null;
        }
    }
    status
}

impl Controller {
    /// Whether a status is from an uninstall that is about to remove this controller, which must then leave it.
    pub(super) fn is_last_status(&self, status: &Conditions) -> bool {
        status.summary.as_deref() == Some(UNINSTALLED)
            && status.checked() > self.started
            && status.checked().duration_until(Timestamp::now()) < TAKES
    }
}
