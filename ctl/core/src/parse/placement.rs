//! Labels, namespaces, and the prefix and indexes of subnets.

use quorate_proto::v1;

use super::ParseError;

/// `KEY=VALUE`. The value may be empty, as in Kubernetes.
pub fn label(text: &str) -> Result<v1::Label, ParseError> {
    let pair = text.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
    match pair.filter(|(key, value)| !key.is_empty() && !value.contains([',', '='])) {
        Some((key, value)) => label_of(key, value),
        None => Err(ParseError::Pair("KEY=VALUE, such as rack=r12")),
    }
}

/// A label from its parts.
pub fn label_of(key: &str, value: &str) -> Result<v1::Label, ParseError> {
    Ok(v1::Label { key: exact(key)?.to_owned(), value: exact(value)?.to_owned() })
}

/// A node that a pool is for: `NODE` or `CLUSTER/NODE`.
pub fn node_of_pool(text: &str) -> Result<v1::Node, ParseError> {
    super::any_node(exact(text)?)
}

/// A pattern would never fit.
fn exact(text: &str) -> Result<&str, ParseError> {
    if text.contains('*') {
        Err(ParseError::Pair("a whole name, without wildcards"))
    } else {
        Ok(text.trim())
    }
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
    fn other_forms_are_refused() {
        assert!(
            ["rack", "=r12", "a=b,c=d", "a==b", "rack=r1*"].iter().all(|text| label(text).is_err())
        );
        assert!(node_of_pool("gpu-*").is_err());
        assert!(["", "0", "129", "255.255.255.0"].iter().all(|text| prefix(text).is_err()));
        assert!(["", "-1", "5-2", "1-2-3", "10.0.0.1"].iter().all(|text| indexes(text).is_err()));
        assert!(
            ["", "/shop", "east/", "a/b/c", "team-*", "Bank", "a,b"]
                .iter()
                .all(|text| namespace(text).is_err())
        );
    }
}
