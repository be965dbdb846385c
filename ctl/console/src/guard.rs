//! Keeps other sites and other users away from the console.

use std::sync::atomic::{AtomicBool, Ordering};

use http::request::Parts;
use http::uri::Authority;
use http::{Method, StatusCode};

/// Headers of every response.
pub(crate) const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// The policy for pictures of the manual, which have their colours in a style of their own.
pub(crate) const PICTURE_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

/// The secret paths. Other users of this machine can reach the port too, and must not read with the operator's certificate.
pub(crate) struct Door {
    /// All pages are below it.
    pub(crate) root: String,
    /// It leads to the root once.
    pub(crate) ticket: String,
    is_ticket_used: AtomicBool,
}

impl Door {
    pub(crate) fn new() -> Door {
        let secret = || format!("/{:032x}/", rand::random::<u128>());
        Door { root: secret(), ticket: secret(), is_ticket_used: AtomicBool::new(false) }
    }
}

/// What a request may see.
pub(crate) enum Admitted<'a> {
    /// This path below the root.
    Path(&'a str),
    /// The root, for which it had the ticket.
    Root,
}

/// What a request may see, or why it is refused.
pub(crate) fn admit<'a>(
    request: &'a Parts,
    door: &Door,
) -> Result<Admitted<'a>, (StatusCode, &'static str)> {
    let header = |name| request.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let host = header("host").unwrap_or_default();
    // A site can let its own name resolve to this machine. Any port will do: an SSH tunnel may change it.
    let is_local = |name: Authority| ["127.0.0.1", "localhost", "[::1]"].contains(&name.host());
    if !host.parse().is_ok_and(is_local) || request.uri.host().is_some() {
        return Err((
            StatusCode::FORBIDDEN,
            "The console answers only under the names 127.0.0.1 and localhost.",
        ));
    }
    if header("origin").is_some_and(|origin| origin.strip_prefix("http://") != Some(host))
        || header("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none")
    {
        return Err((
            StatusCode::FORBIDDEN,
            "The request came from another site. Paste the address into the address bar.",
        ));
    }
    if request.method != Method::GET && request.method != Method::HEAD {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "The console changes nothing."));
    }
    if request.uri.path() == door.ticket && !door.is_ticket_used.swap(true, Ordering::Relaxed) {
        return Ok(Admitted::Root);
    }
    let path = request.uri.path().strip_prefix(&door.root).map(Admitted::Path);
    path.ok_or((
        StatusCode::FORBIDDEN,
        "Open the whole address that `quoratectl console` has printed. It is new at each start.",
    ))
}

#[cfg(test)]
mod tests {
    use super::{Admitted, Door, admit};

    #[test]
    fn the_ticket_works_once_and_does_not_show_the_root() {
        let door = Door::new();
        let get = |path: &str| {
            http::Request::get(path).header("host", "127.0.0.1:1").body(()).unwrap().into_parts().0
        };
        assert_ne!(door.ticket, door.root);
        assert!(matches!(admit(&get(&door.ticket), &door), Ok(Admitted::Root)));
        assert!(admit(&get(&door.ticket), &door).is_err());
        assert!(admit(&get(&format!("{}nodes", door.ticket)), &door).is_err());
        assert!(matches!(admit(&get(&door.root), &door), Ok(Admitted::Path(""))));
    }
}
