//! Keeps other sites and other users away from the console.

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

/// The path of a request below `root`, or why it is refused.
pub(crate) fn admit<'a>(
    request: &'a Parts,
    root: &str,
) -> Result<&'a str, (StatusCode, &'static str)> {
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
    let path = request.uri.path().strip_prefix(root);
    path.ok_or((
        StatusCode::FORBIDDEN,
        "Open the whole address that `quoratectl console` has printed. It is new at each start.",
    ))
}
