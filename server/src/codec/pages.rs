//! Splits long lists into pages.

use quorate_state::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};

use super::Malformed;

/// Most items of a page, and the default.
const PAGE: usize = 1000;

/// The size of a page, as requested or the default.
pub(crate) fn size(asked: u32) -> usize {
    match usize::try_from(asked) {
        Ok(0) | Err(_) => PAGE,
        Ok(asked) => asked.min(PAGE),
    }
}

/// The first page of the items, and the token of the next page, which is empty after the last one. Items with the same
/// token stay on one page, even if it gets longer than `size`.
pub(crate) fn cut<T>(
    mut items: impl Iterator<Item = T>,
    size: usize,
    token: impl Fn(&T) -> String,
) -> (Vec<T>, String) {
    let mut page: Vec<T> = items.by_ref().take(size).collect();
    if page.len() == size {
        let last = page.last().map(&token).unwrap_or_default();
        for item in items {
            if token(&item) != last {
                return (page, last);
            }
            page.push(item);
        }
    }
    (page, String::new())
}

/// Makes a token of names, which contain no white space.
pub(crate) fn join(parts: &[&str]) -> String {
    parts.join(" ")
}

/// The names in a token; `None` for the empty token of the first page.
fn split<const N: usize>(token: &str) -> Result<Option<[&str; N]>, Malformed> {
    if token.is_empty() {
        return Ok(None);
    }
    let parts: Vec<&str> = token.split(' ').collect();
    let parts = <[&str; N]>::try_from(parts).map_err(|_parts| bad_token(token))?;
    Ok(Some(parts))
}

/// The error for a token that this list did not return.
pub(crate) fn bad_token(token: &str) -> Malformed {
    let problem = "is not a page token of this list; start again without a token";
    Malformed::new("page_token", token, problem)
}

/// The pool that a token names.
pub(crate) fn pool(token: &str) -> Result<Option<PoolKey>, Malformed> {
    let key = split::<2>(token)?;
    Ok(key.map(|[space, name]| PoolKey { space: space.to_owned(), name: name.to_owned() }))
}

/// The attachment of a node that a token names.
pub(crate) fn attachment(node: &NodeKey, token: &str) -> Result<Option<AttachmentKey>, Malformed> {
    Ok(split(token)?.map(|parts| {
        let [container_id, ifname, network] = parts.map(str::to_owned);
        AttachmentKey { node: node.clone(), container_id, ifname, network }
    }))
}

/// The address that a token names.
pub(crate) fn address(token: &str) -> Result<Option<AddressKey>, Malformed> {
    let Some([space, address]) = split(token)? else { return Ok(None) };
    let address = address.parse().map_err(|_not| bad_token(token))?;
    Ok(Some(AddressKey { space: space.to_owned(), address }))
}

/// The node that a token names.
pub(crate) fn node(token: &str) -> Result<Option<NodeKey>, Malformed> {
    let key = split::<2>(token)?;
    Ok(key.map(|[cluster, name]| NodeKey { cluster: cluster.to_owned(), name: name.to_owned() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_join_to_the_whole_list() {
        let all: Vec<u32> = (0..25).collect();
        let (mut seen, mut after) = (Vec::new(), None::<u32>);
        loop {
            let rest = all.iter().copied().filter(|i| after.is_none_or(|after| *i > after));
            let (page, next) = cut(rest, 10, ToString::to_string);
            seen.extend(page);
            if next.is_empty() {
                break;
            }
            after = Some(next.parse().unwrap());
        }
        assert_eq!(seen, all);
    }

    #[test]
    fn items_with_the_same_token_stay_on_one_page() {
        let page = |all: &[u32]| cut(all.iter().copied(), 2, ToString::to_string);
        assert_eq!(page(&[1, 2, 2, 2, 3]), (vec![1, 2, 2, 2], "2".to_owned()));
        assert_eq!(page(&[1, 2, 2]), (vec![1, 2, 2], String::new()));
    }

    #[test]
    fn sizes_are_bounded_and_tokens_are_checked() {
        assert_eq!((size(0), size(7), size(u32::MAX)), (PAGE, 7, PAGE));
        assert_eq!(pool("").unwrap(), None);
        assert_eq!(pool("a b").unwrap().unwrap().name, "b");
        assert!(pool("a b c").is_err());
    }
}
