//! The files and host names of certificates.

use std::path::Path;

use quorate_ctl_core::certs::{
    self, Error as CertsError, Folder, Issued, certificate_file, key_file,
};
use quorate_tls::{Identity, Role};

pub(super) fn text(path: &Path) -> certs::Result<String> {
    let read = quorate_tls::pem::read_text(path);
    read.map_err(|source| CertsError::Io { what: "read", path: path.to_owned(), source })
}

/// Writes the key first: a certificate without its key would look usable.
pub(super) fn write(
    folder: &Folder,
    stem: &str,
    issued: &Issued,
    replace: bool,
) -> certs::Result<()> {
    folder.write(&key_file(stem), &issued.key, replace)?;
    folder.write(&certificate_file(stem), &issued.certificate, replace)
}

/// The certificates in the folder that have a key beside them and are in the files of their own name.
pub(super) fn holders(folder: &Folder) -> certs::Result<Vec<(Identity, Issued)>> {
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
    found.sort_by_key(|(holder, _)| certs::stem(holder));
    Ok(found)
}

/// Host names for a replica's certificate: its own name and the given ones.
pub(super) fn dns_of(holder: &Identity, asked: &[String]) -> Vec<String> {
    if holder.role() != Role::Peer {
        return Vec::new();
    }
    let own = Some(holder.name()).filter(|name| is_host(name)).map(str::to_owned);
    own.into_iter().chain(asked.iter().filter(|name| *name != holder.name()).cloned()).collect()
}

pub(super) fn check_dns(names: &[String]) -> certs::Result<()> {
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
