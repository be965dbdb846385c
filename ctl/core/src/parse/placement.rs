//! Labels, nodes, namespaces, and the prefix and indexes of subnets.

use quorate_proto::v1;

use super::ParseError;

/// Longest value of a label in Kubernetes, and longest key without its domain.
const MAX_LABEL_CHARS: usize = 63;

/// `KEY=VALUE`. The value may be empty, as in Kubernetes.
pub fn label(text: &str) -> Result<v1::Label, ParseError> {
    let pair = text.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
    match pair.filter(|(key, value)| !key.is_empty() && !value.contains([',', '='])) {
        Some((key, value)) => label_of(key, value),
        None => Err(ParseError::Pair("KEY=VALUE, such as rack=r12")),
    }
}

/// A label from its parts. One that Kubernetes cannot have would fit no node.
pub fn label_of(key: &str, value: &str) -> Result<v1::Label, ParseError> {
    Ok(v1::Label { key: label_key(key)?, value: label_value(value)? })
}

/// `NAME` or `DOMAIN/NAME`.
pub fn label_key(text: &str) -> Result<String, ParseError> {
    let text = text.trim();
    let (domain, name) = text.split_once('/').unwrap_or(("k", text));
    let is_domain =
        is_name(domain) && !domain.contains(|c: char| c == '_' || c.is_ascii_uppercase());
    let is_key = is_domain && is_name(name) && name.len() <= MAX_LABEL_CHARS;
    is_key.then(|| text.to_owned()).ok_or(ParseError::LabelKey)
}

/// The value of a label, which may be empty.
pub fn label_value(text: &str) -> Result<String, ParseError> {
    let text = text.trim();
    let is_value = text.is_empty() || is_name(text) && text.len() <= MAX_LABEL_CHARS;
    is_value.then(|| text.to_owned()).ok_or(ParseError::LabelValue)
}

/// Whether a text has only letters, digits, `-`, `_` and `.`, with a letter or digit at both ends.
fn is_name(text: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(|c| is_alphanumeric(c) || "-_.".contains(c))
}

/// Conditions on labels as `kubectl` takes them: `gpu,zone=a,rack in (r12,r13)`.
pub fn selector(text: &str) -> Result<Vec<v1::LabelValues>, ParseError> {
    let mut is_in_list = false;
    let conditions = text.split(|c| {
        is_in_list = c == '(' || is_in_list && c != ')';
        c == ',' && !is_in_list
    });
    conditions.filter(|it| !it.trim().is_empty()).map(condition).collect()
}

fn condition(text: &str) -> Result<v1::LabelValues, ParseError> {
    const FORM: ParseError = ParseError::Pair(
        "KEY, KEY=VALUE or 'KEY in (A,B)'. A pool cannot ask for a label to be missing",
    );
    let (key, values) = match (text.split_once('('), text.split_once('=')) {
        _ if text.contains('!') => return Err(FORM),
        (Some((start, list)), _) => {
            let words = start.trim_end().rsplit_once(' ');
            let (key, _) =
                words.filter(|(_, operator)| operator.eq_ignore_ascii_case("in")).ok_or(FORM)?;
            (key, list.trim_end().strip_suffix(')').ok_or(FORM)?.split(',').collect())
        }
        (None, Some((key, value))) => (key, vec![value.strip_prefix('=').unwrap_or(value)]),
        (None, None) if text.trim().contains(' ') => return Err(FORM),
        (None, None) => (text, Vec::new()),
    };
    let values = values.into_iter().map(label_value).collect::<Result<_, _>>()?;
    Ok(v1::LabelValues { key: label_key(key)?, values })
}

/// A node that a pool is for: `NODE` or `CLUSTER/NODE`. Machines outside Kubernetes can have capitals and `_` in their names.
pub fn node_of_pool(text: &str) -> Result<v1::Node, ParseError> {
    let node = super::any_node(text.trim())?;
    if is_name(&node.name) && !node.cluster.contains('*') {
        Ok(node)
    } else {
        Err(ParseError::NodeName)
    }
}

/// The priority of a pool.
pub fn priority(text: &str) -> Result<i32, ParseError> {
    text.trim().parse().or(Err(ParseError::Pair("a whole number, such as 10 or -1")))
}

/// `NAMESPACE` or `CLUSTER/NAMESPACE`, checked and kept.
pub fn namespace(text: &str) -> Result<String, ParseError> {
    let text = text.trim();
    if text.split('/').any(str::is_empty) || text.matches('/').count() > 1 {
        return Err(ParseError::Pair("NAMESPACE or CLUSTER/NAMESPACE"));
    }
    // Any other name would never fit, since Kubernetes allows none.
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !text.rsplit('/').take(1).all(|name| name.chars().all(is_allowed)) {
        return Err(ParseError::Pair(
            "the name of one namespace, in lower case and without wildcards",
        ));
    }
    Ok(text.to_owned())
}

/// A prefix length, with or without its slash.
pub fn prefix(text: &str) -> Result<u32, ParseError> {
    let digits = text.trim();
    let length = digits.strip_prefix('/').unwrap_or(digits).parse().ok();
    length
        .filter(|length| (1..=128).contains(length))
        .ok_or(ParseError::Pair("a prefix length, such as 31 or /64"))
}

/// The position of an address in its subnet.
pub fn index(text: &str) -> Result<u32, ParseError> {
    text.trim().parse().or(Err(ParseError::Pair("a number: 0 is the first address of a subnet")))
}

/// `INDEX` or `FIRST-LAST`.
pub fn indexes(text: &str) -> Result<v1::IndexRange, ParseError> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (index(first), index(last)) {
        (Ok(first), Ok(last)) if first <= last => Ok(v1::IndexRange { first, last }),
        _ => Err(ParseError::Pair("an index or FIRST-LAST, such as 2 or 2-5")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_may_have_blanks_around_them() {
        let rack = v1::Label { key: "example.com/rack".into(), value: "r12".into() };
        assert_eq!(label(" example.com/rack = r12 "), Ok(rack));
        assert_eq!(label("gpu=").map(|it| it.value), Ok(String::new()));
        assert_eq!((prefix(" /31"), prefix("64")), (Ok(31), Ok(64)));
        assert_eq!(indexes("2 - 5"), Ok(v1::IndexRange { first: 2, last: 5 }));
        assert_eq!(namespace(" east/shop"), Ok("east/shop".into()));
    }

    #[test]
    fn a_selector_is_written_as_for_kubectl() {
        let all = selector("nvidia.com/gpu.present, rack in ( r12, r13 ),zone==a,role=").unwrap();
        let texts = Vec::from_iter(all.iter().map(ToString::to_string));
        assert_eq!(
            texts,
            ["nvidia.com/gpu.present", "rack in (r12,r13)", "zone in (a)", "role in ()"]
        );
        assert_eq!(selector(&texts.join(",")), Ok(all));
        assert_eq!(selector("rack In (r12)"), selector("rack=r12"));
        assert_eq!(selector(""), Ok(Vec::new()));
    }

    #[test]
    fn other_forms_are_refused() {
        assert!(
            ["rack", "=r12", "a=b,c=d", "a==b", "rack=r1*"].iter().all(|text| label(text).is_err())
        );
        for text in ["gpu-*", "gpu01,gpu02", "k/gpu[01-08]", "gpu01 gpu02", "gpu{1..8}"] {
            assert_eq!(node_of_pool(text), Err(ParseError::NodeName), "{text}");
        }
        for key in ["rack:r12", "Example.com/rack", "a/b/c", "/rack", "rack.", "matchLabels ["] {
            assert_eq!(label_of(key, ""), Err(ParseError::LabelKey), "{key}");
        }
        for value in ["r12,r13", "r12|r13", "r12 r13", "-r12", "*", &"r".repeat(64)] {
            assert_eq!(label_of("rack", value), Err(ParseError::LabelValue), "{value}");
        }
        for text in
            ["!gpu", "rack!=r1", "rack notin (r1)", "rack in (r1", "rack in r1", "rack (r1)"]
        {
            assert!(selector(text).is_err(), "{text}");
        }
        assert!(["", "0", "129", "255.255.255.0"].iter().all(|text| prefix(text).is_err()));
        assert!(["", "-1", "5-2", "1-2-3", "10.0.0.1"].iter().all(|text| indexes(text).is_err()));
        assert!(
            ["", "/shop", "east/", "a/b/c", "team-*", "Bank", "a,b"]
                .iter()
                .all(|text| namespace(text).is_err())
        );
    }
}
