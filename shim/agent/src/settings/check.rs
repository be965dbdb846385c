//! Checks that settings do not contradict each other.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::{Install, Paths, Run, Tls};
use crate::reconcile::runtimes::USUAL;

/// Where container runtimes mount network namespaces.
const NETNS: &str = "/run/netns";

/// Settings that contradict each other.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Neither certificates nor `--insecure`.
    #[error(
        "--tls-ca, --tls-cert and --tls-key are missing. Create a certificate for the node with `quoratectl certs`, \
         enrol it with --tls-ca and --token-file, or use --insecure if the servers are on this machine's loopback address"
    )]
    NoTls,
    /// Both certificates and `--insecure`.
    #[error(
        "--insecure cannot be used with --tls-ca, --tls-cert or --tls-key. Remove one or the other"
    )]
    Both,
    /// One or two of the three files.
    #[error(
        "--{0} is missing: --tls-ca, --tls-cert and --tls-key must be used together. To enrol, give --tls-ca and --token-file"
    )]
    Incomplete(&'static str),
    /// The agent must check the replica before it sends the token.
    #[error(
        "--token-file needs --tls-ca, and cannot be used with --insecure: the token goes only to a verified replica"
    )]
    TokenWithoutCa,
    /// Only a running agent renews the certificate.
    #[error(
        "--token-file needs `quorate-agent run`, which renews the certificate. Use --tls-cert and --tls-key with `install`"
    )]
    TokenWithoutAgent,
    /// A relative path, which would be another file for the plugin.
    #[error("--{flag} {} is not an absolute path. The plugin needs one, since it runs in another folder", path.display())]
    Relative {
        /// The flag.
        flag: &'static str,
        /// Its value.
        path: PathBuf,
    },
    /// HTTP has no TLS, so it must not be reachable from other machines.
    #[error(
        "--http-listen {0} is not a loopback address. Use 127.0.0.1, and a proxy on the node to read metrics from \
         other machines"
    )]
    HttpNotLoopback(SocketAddr),
}

impl Paths {
    /// Checks that all paths are absolute.
    ///
    /// # Errors
    /// If one is relative.
    pub fn check(&self) -> Result<(), Error> {
        for (flag, path) in [
            ("cni-bin-dir", &self.cni_bin_dir),
            ("node-file", &self.node_file),
            ("state-dir", &self.state_dir),
        ] {
            if !path.is_absolute() {
                return Err(Error::Relative { flag, path: path.clone() });
            }
        }
        Ok(())
    }
}

impl Tls {
    /// Checks that there are either all three certificate files, the CA and a token, or `--insecure`.
    ///
    /// # Errors
    /// If there are both, neither, or only some of the files.
    pub fn check(&self) -> Result<(), Error> {
        let files =
            [("tls-ca", &self.tls_ca), ("tls-cert", &self.tls_cert), ("tls-key", &self.tls_key)];
        let given = files.iter().filter(|(_, path)| path.is_some()).count();
        match (self.insecure, given) {
            _ if self.token_file.is_some() && self.tls_ca.is_none() => Err(Error::TokenWithoutCa),
            (false, 1) if self.token_file.is_some() => Ok(()),
            (true, 0) | (false, 3) => Ok(()),
            (true, _) => Err(Error::Both),
            (false, 0) => Err(Error::NoTls),
            (false, _) => {
                let missing = files.iter().find(|(_, path)| path.is_none());
                Err(missing.map_or(Error::NoTls, |(flag, _)| Error::Incomplete(flag)))
            }
        }
    }
}

impl Run {
    /// Folders that the agent shares with the plugin or a container runtime.
    pub fn folders(&self) -> Vec<PathBuf> {
        let Paths { cni_bin_dir, node_file, state_dir } = &self.paths;
        let sockets = match &self.runtime.runtime_sockets[..] {
            [] => USUAL.map(PathBuf::from).to_vec(),
            given => given.to_vec(),
        };
        let mut folders = vec![state_dir.clone(), cni_bin_dir.clone(), PathBuf::from(NETNS)];
        let of_files = [node_file].into_iter().chain(&sockets).filter_map(|file| file.parent());
        folders.extend(of_files.map(PathBuf::from));
        folders.extend(self.runtime.cni_cache_dirs.iter().cloned());
        if self.dra_profiles.is_some() {
            let sockets = [&self.dra_socket, &self.runtime.kubelet_socket];
            folders.extend(sockets.into_iter().filter_map(|file| file.parent()).map(PathBuf::from));
        }
        folders
    }

    /// Checks that the settings do not contradict each other.
    ///
    /// # Errors
    /// If they do. The error names the flag, its value and what to change.
    pub fn check(&self) -> Result<(), Error> {
        self.paths.check()?;
        self.identity.tls.check()?;
        if !self.http_listen.ip().is_loopback() {
            return Err(Error::HttpNotLoopback(self.http_listen));
        }
        Ok(())
    }
}

impl Install {
    /// Checks that the settings do not contradict each other.
    ///
    /// # Errors
    /// If they do. The error names the flag, its value and what to change.
    pub fn check(&self) -> Result<(), Error> {
        self.paths.check()?;
        if self.identity.tls.token_file.is_some() {
            return Err(Error::TokenWithoutAgent);
        }
        self.identity.tls.check()
    }
}

#[cfg(test)]
mod tests {
    use super::{Error, Run};
    use crate::settings::{Cli, Command};
    use clap::Parser as _;

    fn run(more: &[&str]) -> Run {
        let base = ["quorate-agent", "run", "--cluster", "c", "--node-name", "n"];
        match Cli::try_parse_from(base.iter().chain(more)).unwrap().command {
            Command::Run(run) => *run,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn contradictions_are_rejected_with_a_reason() {
        let files = ["--tls-ca", "/a", "--tls-cert", "/c", "--tls-key", "/k"];
        assert_eq!(run(&files).check(), Ok(()));
        assert_eq!(run(&["--insecure"]).check(), Ok(()));
        assert_eq!(run(&[]).check(), Err(Error::NoTls));
        assert_eq!(run(&files[..4]).check(), Err(Error::Incomplete("tls-key")));
        assert_eq!(run(&["--insecure", "--tls-ca", "/a"]).check(), Err(Error::Both));
        let elsewhere = run(&["--insecure", "--http-listen", "0.0.0.0:7602"]);
        assert!(matches!(elsewhere.check(), Err(Error::HttpNotLoopback(_))));
        let relative = run(&["--insecure", "--state-dir", "state"]);
        assert!(relative.check().unwrap_err().to_string().contains("--state-dir state"));
    }
}
