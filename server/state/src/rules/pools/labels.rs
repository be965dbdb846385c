//! An operator or a controller sets the labels of a node or a namespace. That decides only where its next pods get addresses.

use std::ops::Bound;
use std::sync::Arc;

use quorate_proto::LACKING;
use quorate_proto::limits::{MAX_LABELS, MAX_NODES};

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::LabelChange;
use crate::model::outcome::{Done, Outcome};
use crate::model::placement::{Asker, Labels};
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;
use crate::rules::pools::layout::invalid;

impl Apply<'_> {
    pub(crate) fn label_node(&mut self, node: &NodeKey, change: Option<&LabelChange>) -> Outcome {
        let old = self.state.labels(node);
        let was_copied = self.state.copied_labels(node);
        let new = change.map(|change| {
            let kept = old.filter(|_| !change.replaces);
            let mut labels = kept.map(|old| Labels::clone(old)).unwrap_or_default();
            let outdated = was_copied.filter(|_| change.is_copy);
            labels.retain(|key, _| {
                !change.remove.contains(key) && outdated.is_none_or(|it| !it.contains_key(key))
            });
            labels.extend(change.set.clone());
            Arc::new(labels)
        });
        if new.as_ref().is_some_and(|new| new.len() > MAX_LABELS) {
            let problem =
                format!("would have more than {MAX_LABELS} labels: set only those that pools use");
            return Err(invalid("node", node, &problem));
        }
        if old.is_none() && new.is_some() && self.state.labels.len() >= MAX_NODES {
            let problem = format!(
                "cannot get labels, since {MAX_NODES} nodes have some: run `quoratectl node label --forget` for those \
                 that are gone"
            );
            return Err(invalid("node", node, &problem));
        }
        let copied = change
            .filter(|_| self.state.has_version_5())
            .and_then(|it| copied_after(was_copied, it));
        let (has_changed, has_other_copies) = (old != new.as_ref(), was_copied != copied.as_ref());
        if has_changed {
            self.write(Write::Labels(node.clone(), new.clone()));
        }
        if has_other_copies {
            self.write(Write::CopiedLabels(node.clone(), copied));
        }
        Ok(Done::Labelled(new))
    }

    pub(crate) fn set_namespaces(&mut self, all: &[(String, Labels)]) -> Done {
        for (name, labels) in all {
            let new = (!labels.is_empty()).then(|| Arc::new(labels.clone()));
            if self.state.namespaces.get(name) != new.as_ref() {
                self.write(Write::Namespace(name.clone(), new));
            }
        }
        Done::Noted
    }
}

impl State {
    /// The labels of a node that a controller has copied; `None` if none has looked at the node.
    pub fn copied_labels(&self, node: &NodeKey) -> Option<&Arc<Labels>> {
        self.copied_labels.get(node)
    }

    /// The namespaces with labels that come after this `CLUSTER/NAMESPACE`.
    pub fn namespaces_after(
        &self,
        after: &str,
    ) -> impl Iterator<Item = (&String, &Arc<Labels>)> + use<'_> {
        self.namespaces.range::<str, _>((Bound::Excluded(after), Bound::Unbounded))
    }

    /// Number of the namespaces with labels.
    pub fn namespace_count(&self) -> usize {
        self.namespaces.len()
    }

    /// What is known about the namespace of a request. A container outside Kubernetes has none, and so lacks every label.
    pub(crate) fn label_of_namespace(&self, asker: Asker<'_>, key: &str) -> Option<&str> {
        if asker.namespace.is_empty() {
            return Some(LACKING);
        }
        let labels = self.namespaces.get(&format!("{}/{}", asker.node.cluster, asker.namespace))?;
        labels.get(key).map(String::as_str)
    }
}

/// A label that an operator changes is no copy any more.
fn copied_after(before: Option<&Arc<Labels>>, change: &LabelChange) -> Option<Arc<Labels>> {
    if change.is_copy {
        return Some(Arc::new(change.set.clone()));
    }
    let mut copied = Labels::clone(before?);
    copied.retain(|key, _| {
        !change.replaces && !change.remove.contains(key) && !change.set.contains_key(key)
    });
    Some(Arc::new(copied))
}
