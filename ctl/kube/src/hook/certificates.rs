//! Keeps the certificates in the Secrets valid. Runs before an install or upgrade, and every day.
//!
//! **Invariant:** an authority signs only if every Secret trusts it already. Pods get changed Secrets at different
//! times, and would otherwise refuse each other meanwhile.

use clap::{Args, value_parser};
use quorate_ctl_core::certs::{
    self, ADMIN_SECRET, AUTHORITY_SECRET, Authority, BACKUP_SECRET, CONTROLLER_SECRET, Issued,
    NODE_AUTHORITY_SECRET, NODE_SECRET, SERVER_SECRET, certificate_file,
};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_tls::{Identity, Moment, Role};

use super::Shared;
use super::error::HookError;
use crate::{Kubernetes, NAME, SecretFiles};

/// The certificates that the chart needs.
#[derive(Debug, Args)]
pub(crate) struct Wanted {
    /// Number of replicas
    #[arg(long, value_name = "COUNT")]
    replicas: u8,
    /// Lifetime of a certificate. It is renewed when a third is left
    #[arg(long, value_parser = value_parser!(u32).range(1..=3650))]
    days: u32,
    /// Also the certificate of the job that makes backups
    #[arg(long)]
    backup: bool,
    /// Also the certificate of the controller, for the Kubernetes cluster of this name
    #[arg(long, value_name = "CLUSTER")]
    controller: Option<String>,
}

pub(super) async fn run(
    kubernetes: &Kubernetes,
    wanted: &Wanted,
    enrolment: Option<Shared>,
) -> Result<()> {
    let Wanted { replicas, days, backup, ref controller } = *wanted;
    let mut own = SecretFiles::read(kubernetes, AUTHORITY_SECRET).await?;
    let mut server = SecretFiles::read(kubernetes, SERVER_SECRET).await?;
    let mut node = SecretFiles::read(kubernetes, NODE_SECRET).await?;
    let mut admin = SecretFiles::read(kubernetes, ADMIN_SECRET).await?;
    if !own.exists() {
        own.set_certificate("tls", &Authority::new()?.1);
    }
    let authority = Authority::open(&own.origin, own.get("tls.crt"), own.get("tls.key"))?;
    for secret in [&server, &node, &admin].into_iter().filter(|secret| secret.exists()) {
        let trusted = certs::parse(&secret.origin, secret.get("ca.crt")).unwrap_or_default();
        if !trusted.iter().any(|trusted| trusted.public_key == authority.public_key()) {
            let (secret, namespace) =
                (secret.origin.display().to_string(), kubernetes.namespace.clone());
            return Err(HookError::OtherAuthority { secret, namespace }.into());
        }
    }
    // First, so that no certificate is ever stored without its authority.
    own.save(kubernetes).await?;

    let renewal = Renewal { authority, trusted: own.get("tls.crt"), days };
    for name in (0..replicas).map(|ordinal| format!("{NAME}-{ordinal}")) {
        // Prometheus needs a host name that all replicas have.
        let dns = vec![name.clone(), format!("{NAME}.{}.svc", kubernetes.namespace)];
        renewal.keep_valid(&mut server, &name, (Role::Peer, &name), dns)?;
    }
    let has_shared = match enrolment {
        None | Some(Shared::Always) => true,
        Some(Shared::Auto) => !node.get("tls.crt").is_empty(),
        Some(Shared::Refuse) => false,
    };
    if has_shared {
        renewal.keep_valid(&mut node, "tls", (Role::Node, "*"), Vec::new())?;
    } else {
        // A Secret of the type kubernetes.io/tls must keep both files.
        node.set_certificate("tls", &Issued::default());
        node.set("ca.crt", renewal.trusted);
    }
    renewal.keep_valid(&mut admin, "tls", (Role::Admin, "admin"), Vec::new())?;
    for secret in [&mut server, &mut node, &mut admin] {
        secret.save(kubernetes).await?;
    }
    // Their holders only call, and try again. So it does not matter whom they have trusted so far.
    let backup = backup.then_some((BACKUP_SECRET, (Role::Backup, "backup")));
    let controller =
        controller.as_deref().map(|name| (CONTROLLER_SECRET, (Role::Controller, name)));
    for (name, holder) in backup.into_iter().chain(controller) {
        let mut secret = SecretFiles::read(kubernetes, name).await?;
        renewal.keep_valid(&mut secret, "tls", holder, Vec::new())?;
        secret.save(kubernetes).await?;
    }
    if enrolment.is_some() {
        create_node_authority(kubernetes).await?;
    }
    let trusted = certs::parse(&own.origin, renewal.trusted)?;
    let left = trusted.first().map_or(0, |signer| signer.days_left(Moment::now()));
    if renewal.is_due(left) {
        return Err(HookError::AuthorityEnds(left).into());
    }
    let names: Vec<_> = trusted.into_iter().map(|authority| authority.common_name).collect();
    print_note(&format!("all certificates are valid, and trust {}", names.join(" and ")));
    Ok(())
}

/// It is never renewed: replicas do not check its dates.
async fn create_node_authority(kubernetes: &Kubernetes) -> Result<()> {
    let mut secret = SecretFiles::read(kubernetes, NODE_AUTHORITY_SECRET).await?;
    if !secret.exists() {
        print_note("creating the authority for nodes");
        secret.set_certificate("tls", &Authority::for_nodes()?);
    }
    Ok(secret.save(kubernetes).await?)
}

struct Renewal<'a> {
    authority: Authority,
    /// The authorities that everybody must trust, in PEM.
    trusted: &'a str,
    /// Lifetime of a certificate.
    days: u32,
}

impl Renewal<'_> {
    fn is_due(&self, days_left: i64) -> bool {
        days_left < i64::from(self.days / 3)
    }

    /// Replaces `STEM.crt` and its key, unless they are right and have enough time left.
    fn keep_valid(
        &self,
        secret: &mut SecretFiles,
        stem: &str,
        (role, name): (Role, &str),
        mut dns: Vec<String>,
    ) -> Result<(), certs::Error> {
        let holder = Identity::new(role, name)?;
        secret.set("ca.crt", self.trusted);
        let text = secret.get(&certificate_file(stem));
        if let Some(old) = certs::parse(&secret.origin, text).unwrap_or_default().first() {
            if old.identity.as_ref() == Some(&holder)
                && dns.iter().all(|name| old.dns.contains(name))
                && !self.is_due(old.days_left(Moment::now()))
                && self.authority.has_signed(text)
                && quorate_tls::Client::new(&secret.pem(stem)).is_ok()
            {
                return Ok(());
            }
            // Keeps the names that an operator gave to `certs init --dns`.
            dns.retain(|name| !old.dns.contains(name));
            dns.extend(old.dns.iter().cloned());
        }
        print_note(&format!("issuing a certificate for {holder}"));
        secret.set_certificate(stem, &self.authority.issue(&holder, &dns, self.days)?);
        Ok(())
    }
}
