//! Chooses the proxy for the API server, by the rules of kubectl.

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;

/// The proxy that the environment names for a server. `variable` reads the environment.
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
    let host = server.host()?.trim_matches(['[', ']']).to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let exempt = either("NO_PROXY").unwrap_or_default().to_lowercase();
    let mut exempt = exempt.split(|c: char| c == ',' || c.is_whitespace());
    if is_local || exempt.any(|entry| covers(entry, &host, port)) {
        return None;
    }
    let proxy = either(name)?.trim().to_owned();
    Some(if proxy.contains("://") { proxy } else { format!("http://{proxy}") })
}

/// Whether an entry of `NO_PROXY` covers a server. One that makes no sense covers nothing.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>();
    if let Ok(net) = entry.parse::<IpNet>().or_else(|_| entry.parse::<IpAddr>().map(IpNet::from)) {
        return address.is_ok_and(|address| net.contains(&address));
    }
    let name = entry.strip_suffix(&format!(":{port}")).unwrap_or(entry).trim_matches(['[', ']']);
    let domain = name.trim_start_matches('*').trim_start_matches('.');
    let is_below = address.is_err() && !domain.is_empty() && host.ends_with(&format!(".{domain}"));
    entry == "*" || name == host || is_below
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
            ("https://localhost", ""),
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
        for no_proxy in
            ["", ",", ". ", "ample.org", ".api.example.org", "example.org:1", "0.0.0.0/0"]
        {
            let found = proxy("https://api.example.org", no_proxy);
            assert_eq!(found.as_deref(), Some("http://proxy:3128"), "{no_proxy}");
        }
    }
}
