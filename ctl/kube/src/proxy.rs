//! Chooses the proxy for the API server, by the rules of kubectl.

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// The servers that kubectl never reaches through a proxy.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

/// The proxy that the environment names for a server. `variable` reads the environment.
///
/// `kube` can do this too, but it refuses values of `NO_PROXY` that kubectl takes, and matches no hosts below a domain.
pub(crate) fn of_environment(
    server: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let either = |name: &str| {
        let mut values =
            [name.to_owned(), name.to_lowercase()].into_iter().filter_map(|it| variable(&it));
        values.find(|value| !value.trim().is_empty())
    };
    let (name, default_port) =
        if server.scheme_str() == Some("http") { ("HTTP_PROXY", 80) } else { ("HTTPS_PROXY", 443) };
    let proxy = either(name)?.trim().to_owned();
    // The matcher knows neither the port of an entry, nor `*.` before a domain.
    let port = format!(":{}", server.port_u16().unwrap_or(default_port));
    let exempt = either("NO_PROXY").unwrap_or_default().replace("*.", ".");
    let entries =
        exempt.split([',', ' ']).map(|it| it.trim_end_matches(&port).trim_matches(['[', ']']));
    let exempt = Vec::from_iter(entries.chain([LOOPBACK])).join(",");
    Matcher::builder().all("http://any").no(exempt).build_lossy().intercept(server)?;
    Some(if proxy.contains("://") { proxy } else { format!("http://{proxy}") })
}

#[cfg(test)]
mod tests {
    use super::of_environment;

    fn proxy(server: &str, no_proxy: &str) -> Option<String> {
        of_environment(&server.parse().unwrap(), |name| match name {
            "HTTPS_PROXY" => Some(String::new()),
            "https_proxy" => Some("proxy:3128".to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        })
    }

    #[test]
    fn exempt_and_local_servers_are_reached_directly() {
        for (server, no_proxy) in [
            ("https://127.0.0.1:16443", ""),
            ("https://[::1]:6443", ""),
            ("https://LOCALHOST", "a b"),
            ("http://api.example.org", ""),
            ("https://api.example.org", "*"),
            ("https://api.example.org", "a, <local> ,,Example.org,"),
            ("https://api.example.org:6443", "*.example.org:6443"),
            ("https://10.1.2.3:6443", "localhost 10.0.0.0/8"),
            ("https://[fd00::1]:6443", "[fd00::1]:6443"),
        ] {
            assert_eq!(proxy(server, no_proxy), None, "{server} {no_proxy}");
        }
    }

    #[test]
    fn other_servers_are_reached_through_the_proxy() {
        for no_proxy in ["", ",", ". ", "ample.org", "example.org:1", "0.0.0.0/0"] {
            let found = proxy("https://api.example.org", no_proxy);
            assert_eq!(found.as_deref(), Some("http://proxy:3128"), "{no_proxy}");
        }
    }
}
