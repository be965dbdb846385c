//! `quoratectl certs …`, which needs no cluster.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_tls::{Identity, Moment, Role};

use super::print_note;
use crate::certs::{
    self, AUTHORITY, Authority, Error as CertsError, ExistingSecrets, Folder, Issued, SECRETS,
    certificate_file, key_file,
};
use crate::cli::{CertsCommand, InitCerts, IssueCert, SecretsArgs};
use crate::error::{Error, Result};
use crate::output::{self, Output};
use crate::view::{Certificate, CertificateList};

pub(super) fn run(format: Output, command: &CertsCommand) -> Result<()> {
    match command {
        CertsCommand::Init(init) => output::write(format, &self::init(init)?),
        CertsCommand::Issue(issue) => output::write(format, &self::issue(issue)?),
        CertsCommand::Secrets(secrets) => Ok(self::secrets(secrets)?),
        CertsCommand::Show { files } => {
            let mut certificates = Vec::new();
            for file in files {
                certificates.extend(shown(file, None)?);
            }
            let list = CertificateList { certificates };
            output::write(format, &list)?;
            match list.out_of_time() {
                0 => Ok(()),
                some => Err(Error::OutOfTime(some)),
            }
        }
    }
}

fn init(init: &InitCerts) -> std::result::Result<CertificateList, CertsError> {
    let mut holders = certs::replicas(&init.replicas)?;
    holders.push(Identity::new(Role::Node, "*")?);
    holders.push(Identity::new(Role::Admin, "admin")?);
    holders.push(Identity::new(Role::Viewer, "viewer")?);
    check_dns(&init.dns)?;

    let folder = Folder::make(&init.dir)?;
    warn_if_open(&folder)?;
    let stems = || [AUTHORITY.to_owned()].into_iter().chain(holders.iter().map(certs::stem));
    if !init.force {
        must_have_no_authority(&folder)?;
        let mut names: Vec<String> =
            stems().flat_map(|stem| [certificate_file(&stem), key_file(&stem)]).collect();
        if init.kubernetes {
            names.push(SECRETS.to_owned());
        }
        folder.must_not_have(&names)?;
    }
    let (authority, made) = Authority::new()?;
    write(&folder, AUTHORITY, &made, init.force)?;
    for holder in &holders {
        let issued = authority.issue(holder, &dns_of(holder, &init.dns), init.days)?;
        write(&folder, &certs::stem(holder), &issued, init.force)?;
    }
    if init.kubernetes {
        write_secrets(&folder, &init.namespace, init.with_admin, init.force)?;
    }
    next_steps(&folder, &holders[0], init.kubernetes);
    list(&folder, stems())
}

/// Refuses a folder with an authority, also one whose key is kept elsewhere, as it should be.
fn must_have_no_authority(folder: &Folder) -> std::result::Result<(), CertsError> {
    let names = [certificate_file(AUTHORITY), key_file(AUTHORITY)];
    folder.must_not_have(&names).map_err(|error| match error {
        CertsError::Exists(path) => CertsError::HasAuthority(path),
        other => other,
    })
}

fn issue(issue: &IssueCert) -> std::result::Result<CertificateList, CertsError> {
    let holder = match issue.role.into() {
        Role::Peer => certs::replica(&issue.name)?,
        role => Identity::new(role, &issue.name)?,
    };
    if holder.role() != Role::Peer && !issue.dns.is_empty() {
        return Err(CertsError::DnsOfOther(holder));
    }
    check_dns(&issue.dns)?;
    let folder = Folder::at(&issue.dir);
    let authority = authority(&folder)?;
    let stem = certs::stem(&holder);
    if !issue.force {
        folder.must_not_have(&[certificate_file(&stem), key_file(&stem)])?;
    }
    let issued = authority.issue(&holder, &dns_of(&holder, &issue.dns), issue.days)?;
    write(&folder, &stem, &issued, issue.force)?;
    list(&folder, [stem].into_iter())
}

/// Opens the authority of a folder.
fn authority(folder: &Folder) -> std::result::Result<Authority, CertsError> {
    let path = folder.file(&certificate_file(AUTHORITY));
    let key = folder.file(&key_file(AUTHORITY));
    if !path.exists() {
        return Err(CertsError::NoAuthority(folder.path().to_owned()));
    }
    if !key.exists() {
        return Err(CertsError::NoAuthorityKey(key));
    }
    // Names the file, if it has no certificate.
    certs::read(&path)?;
    Authority::open(folder.path(), &text(&path)?, &text(&key)?)
}

fn text(path: &Path) -> std::result::Result<String, CertsError> {
    let read = quorate_tls::pem::read_text(path);
    read.map_err(|source| CertsError::Io { what: "read", path: path.to_owned(), source })
}

/// Writes the key first: a certificate without its key would look usable.
fn write(
    folder: &Folder,
    stem: &str,
    issued: &Issued,
    replace: bool,
) -> std::result::Result<(), CertsError> {
    folder.write(&key_file(stem), &issued.key, replace)?;
    folder.write(&certificate_file(stem), &issued.certificate, replace)
}

/// Host names for a replica's certificate: its own name and the given ones.
fn dns_of(holder: &Identity, asked: &[String]) -> Vec<String> {
    if holder.role() != Role::Peer {
        return Vec::new();
    }
    let own = Some(holder.name()).filter(|name| is_host(name)).map(str::to_owned);
    own.into_iter().chain(asked.iter().filter(|name| *name != holder.name()).cloned()).collect()
}

fn check_dns(names: &[String]) -> std::result::Result<(), CertsError> {
    match names.iter().find(|name| !is_host(name.strip_prefix("*.").unwrap_or(name))) {
        Some(name) => Err(CertsError::Dns(name.clone())),
        None => Ok(()),
    }
}

fn is_host(name: &str) -> bool {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let digits = |label: &str| label.bytes().all(|b| b.is_ascii_digit());
    // The last label of a host name has a letter, unlike that of an IP address.
    name.len() <= 253 && name.split('.').all(label) && !name.rsplit('.').next().is_some_and(digits)
}

/// Writes the Secrets, by default for the namespace of the existing ones.
fn secrets(args: &SecretsArgs) -> std::result::Result<(), CertsError> {
    let folder = Folder::at(&args.dir);
    let file = folder.file(SECRETS);
    let existing =
        if file.exists() { certs::existing(&text(&file)?) } else { ExistingSecrets::default() };
    let Some(namespace) = args.namespace.clone().or(existing.namespace) else {
        return Err(CertsError::NoNamespace(file));
    };
    write_secrets(&folder, &namespace, args.with_admin, true)?;
    if existing.admin && !args.with_admin {
        print_note(
            "note: quorate-admin-tls is no longer in the file. If the cluster has that Secret, delete it there, or \
             use --with-admin to renew it",
        );
    }
    Ok(())
}

/// Writes the certificates in the folder as Secrets.
fn write_secrets(
    folder: &Folder,
    namespace: &str,
    with_admin: bool,
    replace: bool,
) -> std::result::Result<(), CertsError> {
    let ca = folder.file(&certificate_file(AUTHORITY));
    if !ca.exists() {
        return Err(CertsError::NoAuthority(folder.path().to_owned()));
    }
    let mut replicas = BTreeMap::new();
    let mut clients = BTreeMap::new();
    for (holder, issued) in holders(folder)? {
        match (holder.role(), certs::stem(&holder).as_str()) {
            (Role::Peer, name) => drop(replicas.insert(name.to_owned(), issued)),
            (Role::Node, "node") => drop(clients.insert(certs::NODE_SECRET, issued)),
            (Role::Admin, "admin") if with_admin => {
                drop(clients.insert(certs::ADMIN_SECRET, issued))
            }
            (Role::Backup, "backup") => drop(clients.insert(certs::BACKUP_SECRET, issued)),
            (Role::Node | Role::Admin | Role::Viewer | Role::Backup, _) => {}
        }
    }
    let manifests = certs::manifests(namespace, &text(&ca)?, &replicas, &clients)?;
    folder.write(SECRETS, &manifests, replace)?;
    print_note(&format!("the Secrets are in {}", folder.file(SECRETS).display()));
    Ok(())
}

/// The certificates in the folder that have a key beside them and are in the files of their own name.
fn holders(folder: &Folder) -> std::result::Result<Vec<(Identity, Issued)>, CertsError> {
    let failed = |source| CertsError::Io { what: "list", path: folder.path().to_owned(), source };
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder.path()).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let key = path.with_extension("key");
        if path.extension().is_none_or(|extension| extension != "crt") || !key.exists() {
            continue;
        }
        let Some(holder) = certs::read(&path)?.swap_remove(0).identity else { continue };
        if path.file_name().is_some_and(|name| *name == *certificate_file(&certs::stem(&holder))) {
            found.push((holder, Issued { certificate: text(&path)?, key: text(&key)? }));
        }
    }
    Ok(found)
}

fn list(
    folder: &Folder,
    stems: impl Iterator<Item = String>,
) -> std::result::Result<CertificateList, CertsError> {
    let mut certificates = Vec::new();
    for stem in stems {
        let key = folder.file(&key_file(&stem)).display().to_string();
        certificates.extend(shown(&folder.file(&certificate_file(&stem)), Some(key))?);
    }
    Ok(CertificateList { certificates })
}

fn shown(
    file: &Path,
    key: Option<String>,
) -> std::result::Result<impl Iterator<Item = Certificate>, CertsError> {
    let (now, name) = (Moment::now(), file.display().to_string());
    let info = certs::read(file)?.into_iter();
    Ok(info.map(move |info| Certificate::new(name.clone(), key.clone(), info, now)))
}

fn warn_if_open(folder: &Folder) -> std::result::Result<(), CertsError> {
    if folder.is_open()? {
        let path = folder.path().display();
        print_note(&format!("warning: other users can read {path}. Run chmod 700 {path}"));
    }
    Ok(())
}

fn next_steps(folder: &Folder, replica: &Identity, kubernetes: bool) {
    let dir = folder.path().display();
    let name = replica.name();
    if kubernetes {
        print_note(&format!("Next: kubectl apply --server-side -f {dir}/{SECRETS}"));
    } else {
        for line in [
            "Next, give each replica ca.crt and its own two files:".to_owned(),
            format!(
                "  quorate-server --name {name} --tls-ca {dir}/ca.crt --tls-cert {dir}/{name}.crt \
                 --tls-key {dir}/{name}.key ..."
            ),
            "Give each node's agent ca.crt, node.crt and node.key. For quoratectl:".to_owned(),
            format!(
                "  export QUORATE_TLS_CA={dir}/ca.crt QUORATE_TLS_CERT={dir}/admin.crt \
                 QUORATE_TLS_KEY={dir}/admin.key"
            ),
        ] {
            print_note(&line);
        }
    }
    print_note(&format!(
        "Then move {dir}/ca.key to a safe place: only `quoratectl certs issue` needs it."
    ));
}
