//! Checks that the settings are consistent.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::Path;

use quorate_tls::is_loopback;

use super::Settings;

/// Settings that contradict each other.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// Would serve other machines without TLS.
    #[error(
        "--{flag} {address} is not a loopback address, but without TLS a replica serves only its own machine. Use --tls-ca, --tls-cert and --tls-key instead of --insecure"
    )]
    NotLoopback {
        /// The flag.
        flag: &'static str,
        /// Its value.
        address: SocketAddr,
    },
    /// Would connect to other machines without TLS.
    #[error(
        "--{flag} {address} is not a loopback address, but without TLS a replica connects only to its own machine. Use --tls-ca, --tls-cert and --tls-key instead of --insecure"
    )]
    PlainText {
        /// `peer` or `advertise`.
        flag: &'static str,
        /// Its value.
        address: String,
    },
    /// Neither TLS nor `--insecure`.
    #[error(
        "no certificates given: use --tls-ca, --tls-cert and --tls-key (`quoratectl certs init` makes the files), or --insecure to serve only this machine, without TLS"
    )]
    NoTransport,
    /// Both TLS and `--insecure`.
    #[error(
        "{insecure} conflicts with {tls}. To serve without TLS, {without_tls}. To serve with TLS, {with_tls}"
    )]
    TwoTransports {
        /// `--insecure`, or its environment variable.
        insecure: &'static str,
        /// The flags and environment variables for TLS that are set.
        tls: String,
        /// What to do for a replica without TLS.
        without_tls: String,
        /// What to do for a replica with TLS.
        with_tls: &'static str,
    },
    /// `--rehearse-upgrade` in production.
    #[error("--rehearse-upgrade is for tests only and needs --insecure; drop it")]
    Rehearsal,
    /// Only some of the three files.
    #[error("--{missing} is missing: TLS needs --tls-ca, --tls-cert and --tls-key")]
    HalfTls {
        /// The first flag that is not given.
        missing: &'static str,
    },
    /// Others would get an address that they cannot connect to.
    #[error(
        "--{flag} {address} is not an address that others can connect to. Give --advertise HOST:PORT with the address at which they reach this replica"
    )]
    Anywhere {
        /// `listen` or `advertise`.
        flag: &'static str,
        /// Its value.
        address: String,
    },
    /// `--peer` has another address for this replica than `--advertise` or `--listen`.
    #[error(
        "--peer has the address {peer} for this replica, but it advertises {advertised}. Give --advertise {peer}, or correct --peer {name}=..."
    )]
    TwoAddresses {
        /// This replica.
        name: String,
        /// Address in `--peer`.
        peer: String,
        /// Address that it advertises.
        advertised: String,
    },
    /// Timeouts that would cause needless elections.
    #[error(
        "--heartbeat-ms {heartbeat}, --election-min-ms {min} and --election-max-ms {max} do not fit together: the heartbeat must be at most a third of the minimum, and the minimum below the maximum"
    )]
    Timeouts {
        /// Heartbeat in ms.
        heartbeat: u64,
        /// Minimum in ms.
        min: u64,
        /// Maximum in ms.
        max: u64,
    },
    /// Two peers with one name.
    #[error("--peer names {0} twice; name each replica once")]
    PeerTwice(String),
    /// This replica is not in its own list.
    #[error("--peer does not list this replica, {0}; list all replicas, including this one")]
    NotAPeer(String),
}

/// How connections are secured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport<'a> {
    /// Not at all, on loopback only.
    Plain,
    /// TLS with these files.
    Tls {
        /// Certificate authorities.
        ca: &'a Path,
        /// Certificate of this replica.
        certificate: &'a Path,
        /// Private key of the certificate.
        key: &'a Path,
    },
}

impl Settings {
    /// Checks the settings without reading files or resolving names.
    pub fn check(&self) -> Result<(), SettingsError> {
        if self.rehearse_upgrade != 0 && !self.insecure {
            return Err(SettingsError::Rehearsal);
        }
        if self.transport()? == Transport::Plain {
            for (flag, address) in [("listen", self.listen), ("http-listen", self.http_listen)] {
                if !address.ip().is_loopback() {
                    return Err(SettingsError::NotLoopback { flag, address });
                }
            }
            let peers = self.peers.iter().map(|peer| ("peer", &peer.address));
            let given = peers.chain(self.advertise.iter().map(|address| ("advertise", address)));
            for (flag, address) in given {
                if !is_loopback(address) {
                    return Err(SettingsError::PlainText { flag, address: address.clone() });
                }
            }
        }
        let (heartbeat, min, max) = (self.heartbeat_ms, self.election_min_ms, self.election_max_ms);
        if heartbeat * 3 > min || min >= max {
            return Err(SettingsError::Timeouts { heartbeat, min, max });
        }
        self.check_advertised()?;
        self.check_peers()
    }

    /// How connections are secured. The settings must ask for exactly one way.
    pub fn transport(&self) -> Result<Transport<'_>, SettingsError> {
        let files =
            [("tls-ca", &self.tls_ca), ("tls-cert", &self.tls_cert), ("tls-key", &self.tls_key)];
        match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (None, None, None) if self.insecure => Ok(Transport::Plain),
            _ if self.insecure => Err(self.two_transports(|name| std::env::var_os(name))),
            (None, None, None) => Err(SettingsError::NoTransport),
            (Some(ca), Some(certificate), Some(key)) => Ok(Transport::Tls { ca, certificate, key }),
            _ => {
                let missing = files.iter().find(|(_, file)| file.is_none());
                Err(SettingsError::HalfTls { missing: missing.map_or("tls-ca", |(flag, _)| flag) })
            }
        }
    }

    /// The error for `--insecure` together with TLS. The environment tells which of the settings come from variables,
    /// because people forget those, and a flag cannot turn them off.
    fn two_transports(&self, variable: impl Fn(&str) -> Option<OsString>) -> SettingsError {
        let files = [
            ("--tls-ca", "QUORATE_TLS_CA", &self.tls_ca),
            ("--tls-cert", "QUORATE_TLS_CERT", &self.tls_cert),
            ("--tls-key", "QUORATE_TLS_KEY", &self.tls_key),
        ];
        let (mut flags, mut variables) = (Vec::new(), Vec::new());
        for (flag, name, file) in files {
            match file {
                Some(file) if variable(name).is_some_and(|value| value == *file) => {
                    variables.push(name);
                }
                Some(_) => flags.push(flag),
                None => {}
            }
        }
        let mut steps = Vec::new();
        if !variables.is_empty() {
            steps.push(format!("run `unset {}`", variables.join(" ")));
        }
        if !flags.is_empty() {
            steps.push(format!("drop {}", flags.join(", ")));
        }
        let (insecure, with_tls) = match variable("QUORATE_INSECURE") {
            Some(_) => ("QUORATE_INSECURE", "run `unset QUORATE_INSECURE`"),
            None => ("--insecure", "drop --insecure"),
        };
        let tls = [variables, flags].concat().join(", ");
        SettingsError::TwoTransports { insecure, tls, without_tls: steps.join(" and "), with_tls }
    }

    fn check_advertised(&self) -> Result<(), SettingsError> {
        let (flag, address) = match &self.advertise {
            Some(address) => ("advertise", address.clone()),
            None => ("listen", self.listen.to_string()),
        };
        match address.parse::<SocketAddr>() {
            Ok(socket) if socket.ip().is_unspecified() => {
                Err(SettingsError::Anywhere { flag, address })
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    fn check_peers(&self) -> Result<(), SettingsError> {
        for (position, peer) in self.peers.iter().enumerate() {
            if self.peers[..position].iter().any(|other| other.name == peer.name) {
                return Err(SettingsError::PeerTwice(peer.name.clone()));
            }
        }
        let own = self.peers.iter().find(|peer| peer.name == self.name);
        let Some(own) = own else {
            if self.peers.is_empty() {
                return Ok(());
            }
            return Err(SettingsError::NotAPeer(self.name.clone()));
        };
        // Clients get both addresses, one from the membership and one from this replica, and one of them would be wrong.
        let advertised = self.advertise.clone().unwrap_or_else(|| self.listen.to_string());
        if same_address(&own.address, &advertised) {
            return Ok(());
        }
        let (name, peer) = (self.name.clone(), own.address.clone());
        Err(SettingsError::TwoAddresses { name, peer, advertised })
    }
}

/// Whether two `HOST:PORT` are the same. Names are compared as text: what they resolve to can change.
fn same_address(one: &str, other: &str) -> bool {
    match (one.parse::<SocketAddr>(), other.parse::<SocketAddr>()) {
        (Ok(one), Ok(other)) => one == other,
        _ => one.eq_ignore_ascii_case(other),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    const BASE: [&str; 5] = ["quorate-server", "--name", "quorate-0", "--data-dir", "/d"];
    const TLS: [&str; 6] = ["--tls-ca", "ca", "--tls-cert", "cert", "--tls-key", "key"];

    fn parse(more: &[&str]) -> Settings {
        Settings::try_parse_from(BASE.iter().chain(more)).unwrap()
    }

    fn insecure(more: &[&str]) -> Settings {
        let mut settings = parse(more);
        settings.insecure = true;
        settings
    }

    fn tls(more: &[&str]) -> Settings {
        parse(&[&TLS, more].concat())
    }

    #[test]
    fn the_defaults_are_valid_for_openraft_too() {
        let settings = insecure(&[]);
        assert_eq!(settings.check(), Ok(()));
        settings.raft_config().validate().unwrap();
        assert_eq!(tls(&[]).check(), Ok(()));
    }

    #[test]
    fn a_list_of_peers_may_have_blanks() {
        let peers = |list| insecure(&["--peer", list]).peers;
        assert_eq!(peers("quorate-0 = a:1, quorate-1=b:2 "), peers("quorate-0=a:1,quorate-1=b:2"));
    }

    #[test]
    fn an_invalid_setting_is_named_with_a_remedy() {
        let cases: [(&[&str], &str); 10] = [
            (&["--peer", "quorate-0=localhost:1", "--peer", "quorate-0=[::1]:2"], "twice"),
            (&["--peer", "quorate-1=10.0.0.2:7600"], "--peer 10.0.0.2:7600 is not a loopback"),
            (&["--advertise", "q0.example.org:7600"], "--advertise q0.example.org:7600 is not a"),
            (&["--listen", "0.0.0.0:7600"], "not a loopback"),
            (&["--http-listen", "[::]:7601"], "not a loopback"),
            (&["--election-min-ms", "100"], "a third"),
            (&["--election-max-ms", "150"], "below the maximum"),
            (&["--peer", "quorate-1=127.0.0.1:1"], "does not list this replica"),
            (&["--peer", "quorate-0=127.0.0.1:7610"], "Give --advertise 127.0.0.1:7610"),
            (&["--tls-key", "k"], "--insecure conflicts with --tls-key"),
        ];
        for (more, part) in cases {
            let message = insecure(more).check().unwrap_err().to_string();
            assert!(message.contains(part), "{message}");
        }
        for (more, part) in [
            (&[] as &[&str], "or --insecure"),
            (&["--tls-cert", "c", "--tls-key", "k"], "--tls-ca is missing"),
            (&["--tls-ca", "c", "--tls-cert", "k"], "--tls-key is missing"),
        ] {
            let message = parse(more).check().unwrap_err().to_string();
            assert!(message.contains(part), "{message}");
        }
        for flag in ["--listen", "--advertise"] {
            let message = tls(&[flag, "0.0.0.0:7600"]).check().unwrap_err().to_string();
            let expected = format!("{flag} 0.0.0.0:7600 is not an address that others can");
            assert!(message.contains(&expected), "{message}");
        }
    }

    #[test]
    fn variables_that_conflict_with_insecure_are_named() {
        let from = |set: &'static [&'static str]| {
            let message = insecure(&TLS).two_transports(|name| {
                let flag = name.trim_start_matches("QUORATE_TLS_").to_lowercase();
                set.contains(&name).then(|| flag.into())
            });
            message.to_string()
        };
        assert_eq!(
            from(&["QUORATE_TLS_CA", "QUORATE_TLS_CERT", "QUORATE_TLS_KEY"]),
            "--insecure conflicts with QUORATE_TLS_CA, QUORATE_TLS_CERT, QUORATE_TLS_KEY. To serve without TLS, run \
             `unset QUORATE_TLS_CA QUORATE_TLS_CERT QUORATE_TLS_KEY`. To serve with TLS, drop --insecure"
        );
        assert_eq!(
            from(&["QUORATE_TLS_CA", "QUORATE_INSECURE"]),
            "QUORATE_INSECURE conflicts with QUORATE_TLS_CA, --tls-cert, --tls-key. To serve without TLS, run \
             `unset QUORATE_TLS_CA` and drop --tls-cert, --tls-key. To serve with TLS, run `unset QUORATE_INSECURE`"
        );
    }

    #[test]
    fn with_tls_any_address_and_host_names_are_allowed() {
        let listen = ["--listen", "0.0.0.0:7600", "--http-listen", "0.0.0.0:7601"];
        let named =
            ["--advertise", "q0.example.org:7600", "--peer", "quorate-0=Q0.example.org:7600"];
        assert_eq!(tls(&[&listen[..], &named].concat()).check(), Ok(()));
        let v6 = ["--listen", "[::1]:7600", "--peer", "quorate-0=[0:0::1]:7600"];
        assert_eq!(tls(&v6).check(), Ok(()));
        let other = ["--advertise", "q0.example.org:7600", "--peer", "quorate-0=10.0.0.1:7600"];
        let message = tls(&other).check().unwrap_err().to_string();
        assert!(message.contains("it advertises q0.example.org:7600"), "{message}");
    }
}
