//! The parameters of screens, and the links to them. All links are relative, and so keep the secret part of the path.

use std::collections::BTreeMap;

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::{parse, time};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

/// The parameters of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query(BTreeMap<String, String>);

impl Query {
    pub(super) fn parse(text: &str) -> Query {
        Query(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    /// Empty if it is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn space(&self) -> &str {
        Some(self.get("space")).filter(|space| !space.is_empty()).unwrap_or(DEFAULT_SPACE)
    }

    /// The time to show: milliseconds from the slider, or a time that was typed. `None` for now.
    pub(super) fn moment(&self) -> Result<Option<u64>> {
        let text = self.get("at");
        if text.trim().is_empty() {
            return Ok(None);
        }
        let ms = parse::time(text)?;
        if ms > time::now_ms() {
            return Err(Error::Usage("that time is in the future: add its date"));
        }
        Ok(Some(ms))
    }

    /// A link to the same screen with one parameter changed.
    pub(super) fn with(&self, name: &str, value: &str) -> String {
        let others = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        to("", others.filter(|(other, _)| *other != name).chain([(name, value)]))
    }
}

/// A link to a screen. Empty parameters are left out.
pub(crate) fn to<'a>(
    screen: &str,
    parameters: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> String {
    let given = parameters.into_iter().filter(|(_, value)| !value.is_empty());
    format!(
        "{screen}?{}",
        form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
    )
}

pub(crate) fn pool(space: &str, name: &str) -> String {
    to("pool", [("space", space), ("name", name)])
}

/// The first screen, with the row of a group or a parent open.
pub(crate) fn group(space: &str, name: &str) -> String {
    to("./", [("space", space), ("open", name)])
}

pub(crate) fn address(space: &str, address: &str) -> String {
    to("address", [("space", space), ("address", address)])
}

/// Without a name, the screen shows the whole namespace.
pub(crate) fn pod(namespace: &str, name: &str) -> String {
    to("pod", [("namespace", namespace), ("name", name)])
}

pub(crate) fn node(node: &v1::Node) -> String {
    to("node", [("cluster", node.cluster.as_str()), ("name", &node.name)])
}

/// A page of the manual, such as `docs/operate/pools.md#reservations`. The folder of the operators' pages is left out, so
/// `pools.md` works too.
pub(crate) fn manual(page: &str) -> String {
    let page = page.strip_prefix("docs/").unwrap_or(page);
    format!("manual?page={}", page.strip_prefix("operate/").unwrap_or(page))
}
