//! The options that every verb takes.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate_client::Endpoint;
use quorate_tls::Source;

use crate::error::{Error, Result};
use crate::output::{Format, Output};
use crate::parse;

/// Heading of the options that every command takes.
const COMMON: &str = "Common options";

/// The options that every verb takes.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// Replicas to connect to. One that runs is enough; list all of them, so that the command works
    /// while some are down. NAME= may be left out
    #[arg(
        long,
        global = true,
        help_heading = COMMON,
        env = "QUORATE_ENDPOINTS",
        value_delimiter = ',',
        value_name = "NAME=HOST:PORT,…",
        hide_env_values = true
    )]
    pub endpoints: Vec<Endpoint>,

    /// Kubeconfig to use without --endpoints [default: that of kubectl]
    #[arg(long, global = true, help_heading = COMMON, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,

    /// Context of the kubeconfig [default: the current one]
    #[arg(long, alias = "context", global = true, help_heading = COMMON, value_name = "NAME")]
    pub kube_context: Option<String>,

    /// Namespace of the replicas, if it is not found
    #[arg(
        short = 'n', long, global = true, help_heading = COMMON,
        env = "QUORATE_KUBE_NAMESPACE", hide_env_values = true, value_name = "NAME"
    )]
    pub kube_namespace: Option<String>,

    /// Time limit of each call, or page of a list, such as 500ms, 5s or 2m [default: 5s; through Kubernetes: 10s; cluster init: 30s]
    #[arg(
        long, global = true, help_heading = COMMON,
        value_parser = parse::duration, value_name = "DURATION"
    )]
    pub timeout: Option<Duration>,

    /// Certificate of the authority that signed the replicas' certificates
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_CA", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_ca: Option<PathBuf>,

    /// Your certificate. With that of an admin you may do everything, with that of a viewer only read
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_CERT", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_cert: Option<PathBuf>,

    /// Private key of --tls-cert
    #[arg(
        long, global = true, help_heading = COMMON,
        env = "QUORATE_TLS_KEY", hide_env_values = true, value_name = "FILE"
    )]
    pub(crate) tls_key: Option<PathBuf>,

    /// Connect without TLS. Works only for replicas on this machine's loopback interface
    #[arg(long, global = true, help_heading = COMMON)]
    pub insecure: bool,

    /// Output format
    #[arg(
        short, long, global = true, help_heading = COMMON, value_name = "FORMAT",
        value_enum, default_value_t = Format::Table
    )]
    output: Format,

    /// Leave out the titles of columns
    #[arg(long, global = true, help_heading = COMMON)]
    no_headers: bool,

    /// Read from the first replica that answers, also without a leader. The result may be out of date
    #[arg(long, global = true, help_heading = COMMON)]
    pub stale: bool,
}

impl Options {
    /// How results are written.
    pub fn output(&self) -> Output {
        Output { format: self.output, headers: !self.no_headers }
    }

    /// The options with which another command in the same environment reaches the same cluster.
    pub fn connection(&self) -> Vec<String> {
        let path = |file: &Option<PathBuf>| file.as_ref().map(|file| file.display().to_string());
        let endpoints = listed(self.endpoints.iter());
        let options = [
            ("endpoints", endpoints),
            ("kubeconfig", path(&self.kubeconfig)),
            ("kube-context", self.kube_context.clone()),
            ("kube-namespace", self.kube_namespace.clone()),
            ("tls-ca", path(&self.tls_ca)),
            ("tls-cert", path(&self.tls_cert)),
            ("tls-key", path(&self.tls_key)),
        ];
        let command = Options::augment_args(clap::Command::new(""));
        let given = options.into_iter().filter_map(|(name, value)| {
            let option = command.get_arguments().find(|option| option.get_long() == Some(name))?;
            let inherited = option.get_env().and_then(|variable| std::env::var(variable).ok());
            // A list of endpoints has several spellings.
            let inherited = inherited.map(|text| match name {
                "endpoints" => {
                    listed(text.split(',').filter_map(|one| one.parse::<Endpoint>().ok()))
                        .unwrap_or(text)
                }
                _ => text,
            });
            value
                .filter(|value| Some(value) != inherited.as_ref())
                .map(|value| format!("--{name}={value}"))
        });
        given.chain(self.insecure.then(|| "--insecure".to_owned())).collect()
    }

    /// The certificates of the command line: all three files, or none with `--insecure`.
    pub fn tls(&self) -> Result<Option<quorate_tls::Client>> {
        let fixed = |files: Source| quorate_tls::Client::new(&files.read()?);
        Ok(self.tls_files()?.map(fixed).transpose()?)
    }

    /// The paths of these files.
    pub fn tls_files(&self) -> Result<Option<Source>> {
        match (&self.tls_ca, &self.tls_cert, &self.tls_key, self.insecure) {
            (None, None, None, true) => Ok(None),
            (None, None, None, false) => Err(Error::NoSecurity),
            (_, _, _, true) => Err(Error::BothSecurities),
            (Some(ca), Some(certificate), Some(key), false) => Ok(Some(Source {
                ca: ca.clone(),
                certificate: certificate.clone(),
                key: key.clone(),
            })),
            (ca, certificate, _, false) => Err(Error::TlsMissing(match (ca, certificate) {
                (None, _) => "ca",
                (_, None) => "cert",
                (_, _) => "key",
            })),
        }
    }
}

/// Items with commas between them; `None` if there are none.
fn listed(items: impl Iterator<Item: ToString>) -> Option<String> {
    items.map(|item| item.to_string()).reduce(|all, next| all + "," + &next)
}
