//! The hook that makes and renews certificates, and `certs renew` for its Secrets.

use std::path::Path;

use anyhow::Result;
use quorate_testbed::kubernetes::api::Kind;
use quorate_tls::{Client, Pem};
use serde_json::json;

use super::site::{REPLICAS, Site};

const HOOK: &str = "certificates --replicas=3 --days=365";
const CA: &str = "quorate-ca";
const NODE: &str = "quorate-node-tls";

/// Every certificate fits its key and is signed by this authority, and every Secret trusts what `quorate-ca` has.
fn check(site: &Site, authority: &str) -> Result<()> {
    let replicas = ["quorate-0", "quorate-1", "quorate-2"].map(|stem| ("quorate-server-tls", stem));
    for (secret, stem) in replicas.into_iter().chain([(NODE, "tls"), ("quorate-admin-tls", "tls")])
    {
        let file = |kind| site.file(secret, &format!("{stem}.{kind}"));
        Client::new(&Pem::inline(Path::new(secret), authority, &file("crt")?, &file("key")?))?;
        assert_eq!(site.file(secret, "ca.crt")?, site.file(CA, "tls.crt")?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_broke_off_is_completed_and_one_more_writes_nothing() -> Result<()> {
    for writes in 0..4 {
        let site = Site::new().await?;
        site.api.lock().faults.max_writes = Some(writes);
        site.hook_fails(HOOK, "500")?;
        site.api.lock().faults.max_writes = None;
        site.hook(HOOK)?;
        site.hook(HOOK)?;
        assert_eq!(site.api.lock().writes, 4);
        check(&site, &site.file(CA, "tls.crt")?)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_renewed_when_a_third_is_left_and_made_for_new_replicas() -> Result<()> {
    let site = Site::new().await?;
    site.hook("certificates --replicas=3 --days=100")?;
    let (authority, first) = (site.file(CA, "tls.crt")?, site.file(NODE, "tls.crt")?);
    site.hook("certificates --replicas=5 --days=290")?;
    site.file("quorate-server-tls", "quorate-4.key")?;
    assert_eq!(site.file(NODE, "tls.crt")?, first);
    site.hook("certificates --replicas=5 --days=310")?;
    assert_ne!(site.file(NODE, "tls.crt")?, first);
    check(&site, &authority)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_signs_only_after_everybody_trusts_it() -> Result<()> {
    let (site, other) = (Site::new().await?, Site::new().await?);
    let authority_of = |site: &Site| {
        site.hook(HOOK)?;
        anyhow::Ok((site.file(CA, "tls.crt")?, site.file(CA, "tls.key")?))
    };
    let ((old, old_key), (new, new_key)) = (authority_of(&site)?, authority_of(&other)?);
    // As in an installation whose certificates were made by hand.
    site.api.lock().delete(Kind::Secret, &format!("ipam/{CA}"));
    site.hook_fails(HOOK, "tls.method=provided")?;
    assert_eq!(site.api.lock().writes, 4);
    site.put_secret(CA, &[("tls.crt", &new), ("tls.key", &new_key)]);
    site.hook_fails(HOOK, "tls.method=provided")?;
    // The three steps of the manual.
    for (trusted, key, signer) in [
        (format!("{old}{new}"), &old_key, &old),
        (format!("{new}{old}").replace('\n', "\r\n"), &new_key, &new),
        (new.clone(), &new_key, &new),
    ] {
        site.put_secret(CA, &[("tls.crt", &trusted), ("tls.key", key)]);
        site.hook(HOOK)?;
        check(&site, signer)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_renews_the_secrets_of_the_chart_without_a_replica() -> Result<()> {
    let site = Site::new().await?;
    site.expect("certs renew", 2, "give --dir")?;
    site.put(REPLICAS, json!({"spec": {"replicas": 3}}));
    site.expect("certs renew", 1, "cert-manager")?;
    site.hook(&format!("{HOOK} --controller=east"))?;
    let authority = site.file(CA, "tls.crt")?;
    let keys = || {
        let files = [
            ("quorate-server-tls", "quorate-2.key"),
            (NODE, "tls.key"),
            ("quorate-controller-tls", "tls.key"),
        ];
        files.iter().map(|(secret, file)| site.file(secret, file)).collect::<Result<Vec<_>>>()
    };
    let old = keys()?;
    site.expect("certs renew", 0, "quorate://controller/east")?;
    assert!(keys()?.iter().all(|key| !old.contains(key)));
    check(&site, &authority)?;
    // The daily job is content with the new certificates.
    let writes = site.api.lock().writes;
    site.hook(&format!("{HOOK} --controller=east"))?;
    assert_eq!(site.api.lock().writes, writes);
    // With `tls.method=provided`, the authority is in the operator's folder.
    site.api.lock().delete(Kind::Secret, &format!("ipam/{CA}"));
    site.expect("certs renew", 1, "no authority in quorate-certs")
}
