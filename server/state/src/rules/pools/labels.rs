//! An operator sets the labels of a node. That decides only where its next pods get addresses.

use std::sync::Arc;

use quorate_proto::limits::{MAX_LABELS, MAX_NODES};

use crate::index::stored::Write;
use crate::model::command::LabelChange;
use crate::model::outcome::{Done, Outcome};
use crate::model::placement::Labels;
use crate::model::types::NodeKey;
use crate::rules::apply::Apply;
use crate::rules::pools::layout::invalid;

impl Apply<'_> {
    pub(crate) fn label_node(&mut self, node: &NodeKey, change: Option<&LabelChange>) -> Outcome {
        let old = self.state.labels(node);
        let new = change.map(|change| {
            let kept = old.filter(|_| !change.replaces);
            let mut labels = kept.map(|old| Labels::clone(old)).unwrap_or_default();
            labels.retain(|key, _| !change.remove.contains(key));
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
        if old != new.as_ref() {
            self.write(Write::Labels(node.clone(), new.clone()));
        }
        Ok(Done::Labelled(new))
    }
}
