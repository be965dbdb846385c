//! `quoratectl certs renew`

use std::path::{Path, PathBuf};

use clap::Args;
use quorate_ctl_core::certs::{self, Folder, SECRETS, certificate_file};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_kube::installation::Installation;
use quorate_ctl_kube::renewal::Issuer;
use quorate_text::words::some_of;

use super::files::{holders, write};
use super::issue::authority;
use super::secrets::{read_existing, write_secrets};
use super::view::{Certificate, CertificateList, list};
use crate::verb::Verb;

/// Renew all certificates, also if they have expired
///
/// Each one gets a new key, and keeps its holder, host names and lifetime. The authority stays, so old and new
/// certificates work together. No replica has to run, and nothing has to be restarted.
///
/// If the Helm chart makes your certificates, this renews those in its Secrets, through your kubeconfig. Otherwise it
/// renews the files in --dir, which must have ca.key. Enrolled nodes renew their certificates by themselves.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs renew")]
pub(crate) struct Renew {
    /// Renew the files of this folder, and do not look in Kubernetes [default: quorate-certs]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Days until the new certificates expire [default: the lifetime of each old one]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: Option<u32>,
}

impl Verb for Renew {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        if let Some(dir) = &self.dir {
            return renew_files(options, dir, self.days);
        }
        match Box::pin(installation_with_authority(options)).await? {
            Some(installation) => Box::pin(renew_secrets(options, &installation, self.days)).await,
            None => renew_files(options, Path::new("quorate-certs"), self.days),
        }
    }
}

/// The installation of the kubeconfig, if the chart makes its certificates.
async fn installation_with_authority(options: &Options) -> Result<Option<Installation>> {
    let Some(installation) = Installation::find(options).await.map_err(RenewError::NotFound)?
    else {
        return Ok(None);
    };
    match installation.issuer().await.map_err(RenewError::NotFound)? {
        Issuer::Chart => Ok(Some(installation)),
        Issuer::Operator => Ok(None),
        Issuer::CertManager => Err(RenewError::CertManager.into()),
    }
}

async fn renew_secrets(
    options: &Options,
    installation: &Installation,
    days: Option<u32>,
) -> Result<()> {
    let renewal = installation.renew_certificates(days).await?;
    let renewed =
        renewal.renewed.into_iter().map(|(place, info)| Certificate::new(place, None, info));
    report(options, &CertificateList { certificates: renewed.collect() }, &renewal.foreign)?;
    print_note("The pods get the new files within about two minutes, without a restart.");
    Ok(())
}

fn renew_files(options: &Options, dir: &Path, days: Option<u32>) -> Result<()> {
    let folder = Folder::at(dir);
    let authority = authority(&folder)?;
    let secrets = read_existing(&folder.file(SECRETS))?;
    let (mut renewed, mut foreign) = (Vec::new(), Vec::new());
    for (holder, old) in holders(&folder)? {
        let stem = certs::stem(&holder);
        let file = folder.file(&certificate_file(&stem));
        match authority.renew(&file, &old.certificate, days)? {
            Some(issued) => {
                write(&folder, &stem, &issued, true)?;
                renewed.push(stem);
            }
            None => foreign.push(file.display().to_string()),
        }
    }
    report(options, &list(&folder, renewed.into_iter())?, &foreign)?;
    match secrets.namespace {
        Some(namespace) => {
            write_secrets(&folder, &namespace, secrets.admin, true)?;
            print_note(&format!(
                "Next: kubectl apply --server-side -f {}",
                folder.file(SECRETS).display()
            ));
            print_note(
                "Give the certificates that are not in those Secrets to their holders, each with its new key.",
            );
        }
        None => print_note(
            "Next: copy each certificate and its new key over the old files, on the machine that uses them. No restart \
             is needed.",
        ),
    }
    Ok(())
}

/// Prints the new certificates, and names those of another authority. Fails if there is no new one.
fn report(options: &Options, renewed: &CertificateList, foreign: &[String]) -> Result<()> {
    if !foreign.is_empty() {
        print_note(&format!(
            "warning: not renewed, because another authority has signed them: {}",
            some_of(foreign)
        ));
    }
    if renewed.certificates.is_empty() {
        return Err(RenewError::Nothing.into());
    }
    output::write(options.output(), renewed)
}

/// Why no certificate was renewed.
#[derive(Debug, thiserror::Error)]
enum RenewError {
    #[error("{0}. To renew the certificates in a folder, give --dir")]
    NotFound(Error),
    #[error(
        "nothing was renewed, because cert-manager makes the certificates of this installation. `kubectl describe \
         certificates` in Quorate's namespace shows why it has not renewed them"
    )]
    CertManager,
    #[error(
        "nothing was renewed: no certificate of this authority was found with its key beside it. `quoratectl certs \
         issue` creates one"
    )]
    Nothing,
}

impl PartError for RenewError {
    fn exit_code(&self) -> u8 {
        match self {
            RenewError::NotFound(error) => error.exit_code(),
            RenewError::CertManager | RenewError::Nothing => 1,
        }
    }
}
