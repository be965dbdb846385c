//! Creates an authority, and certificates that it signs.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use quorate_tls::{Identity, Moment, Role};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SanType,
};

use super::error::Error;
use super::info;

/// Lifetime of an authority, and the longest of a certificate.
const MAX_DAYS: u32 = 3_650;
/// Certificates are valid from this long before they are created, because the clocks of other machines may be behind.
const CLOCK_SKEW_S: u64 = 3_600;
const DAY_S: u64 = 86_400;

/// A certificate authority.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// Time until which it is valid.
    expires: Moment,
}

/// A certificate and its private key, both in PEM.
#[derive(Default)]
pub struct Issued {
    /// In PEM.
    pub certificate: String,
    /// The private key, in PEM.
    pub key: String,
}

impl Authority {
    /// Creates a new authority. Returns its certificate and key as well, to be stored.
    ///
    /// All keys are ECDSA P-256, which every browser, proxy and scanner supports. A handshake takes 0.03 ms longer than
    /// with Ed25519.
    pub fn new() -> Result<(Authority, Issued), Error> {
        Authority::named("Quorate CA")
    }

    /// Creates the authority with which replicas sign the certificates of nodes.
    pub fn for_nodes() -> Result<Issued, Error> {
        Ok(Authority::named("Quorate node CA")?.1)
    }

    fn named(name: &str) -> Result<(Authority, Issued), Error> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        let expires = set_validity(&mut params, MAX_DAYS, None);
        // Tells the authorities of several clusters apart, and an old one from its replacement.
        let public = key.subject_public_key_info();
        let mark =
            public.iter().rev().take(4).fold(0_u32, |mark, byte| mark << 8 | u32::from(*byte));
        params.distinguished_name = subject(&format!("{name} {mark:08x}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?.pem();
        let made = Issued { certificate, key: key.serialize_pem() };
        Ok((Authority { issuer: Issuer::new(params, key), expires }, made))
    }

    /// Opens an authority that was created before: the first of `certificates`. Errors name its `place`.
    pub fn open(place: &Path, certificates: &str, key: &str) -> Result<Authority, Error> {
        let info = info::parse(place, certificates)?.swap_remove(0);
        if info.not_after < Moment::now() {
            return Err(Error::AuthorityExpired { path: place.to_owned(), since: info.not_after });
        }
        let issuer =
            KeyPair::from_pem(key).and_then(|key| Issuer::from_ca_cert_pem(certificates, key));
        let issuer =
            issuer.map_err(|source| Error::BadAuthority { path: place.to_owned(), source })?;
        let authority = Authority { issuer, expires: info.not_after };
        if authority.public_key() != info.public_key {
            return Err(Error::OtherKey(place.to_owned()));
        }
        Ok(authority)
    }

    /// Whether it has signed the first certificate in this text.
    pub fn has_signed(&self, certificate: &str) -> bool {
        use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, parse_x509_pem};
        let key = self.public_key();
        let Ok((_, key)) = SubjectPublicKeyInfo::from_der(&key) else { return false };
        let Ok((_, pem)) = parse_x509_pem(certificate.as_bytes()) else { return false };
        pem.parse_x509().is_ok_and(|parsed| parsed.verify_signature(Some(&key)).is_ok())
    }

    /// Its public key, in the form that certificates have.
    pub fn public_key(&self) -> Vec<u8> {
        self.issuer.key().subject_public_key_info()
    }

    /// Creates a certificate for the holder. It expires with the authority at the latest.
    pub fn issue(&self, holder: &Identity, dns: &[String], days: u32) -> Result<Issued, Error> {
        let mut params = CertificateParams::default();
        set_validity(&mut params, days, Some(self.expires));
        params.distinguished_name = subject(&format!("{} {}", holder.role(), holder.name()));
        params.subject_alt_names = vec![SanType::URI(holder.to_string().try_into()?)];
        for name in dns {
            params.subject_alt_names.push(SanType::DnsName(name.as_str().try_into()?));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match holder.role() {
            // Replicas are servers, and clients of each other.
            Role::Peer => {
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth]
            }
            Role::Node
            | Role::Admin
            | Role::Viewer
            | Role::Backup
            | Role::Cluster
            | Role::Controller => {
                vec![ExtendedKeyUsagePurpose::ClientAuth]
            }
        };
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Issued { certificate, key: key.serialize_pem() })
    }

    /// Creates the successor of a certificate, with a new key. It has the same holder and host names, and lasts `days` or
    /// as long as the old one did. Errors call the old one `place`.
    ///
    /// Returns `None` unless this authority has signed the old one. Its holder's peers may not trust this authority.
    pub fn renew(
        &self,
        place: &Path,
        old: &str,
        days: Option<u32>,
    ) -> Result<Option<Issued>, Error> {
        let info = info::parse(place, old)?.swap_remove(0);
        let Some(holder) = info.identity.as_ref().filter(|_| self.has_signed(old)) else {
            return Ok(None);
        };
        let lasted = info.not_after.unix().saturating_sub(info.not_before.unix()) / DAY_S;
        let lasted = u32::try_from(lasted).unwrap_or(MAX_DAYS).clamp(1, MAX_DAYS);
        self.issue(holder, &info.dns, days.unwrap_or(lasted)).map(Some)
    }
}

/// Makes a certificate valid for that many days, but not beyond `limit`. Returns when it expires.
fn set_validity(params: &mut CertificateParams, days: u32, limit: Option<Moment>) -> Moment {
    let now = Moment::now().unix();
    let end = now.saturating_add(u64::from(days) * DAY_S);
    let end = limit.map_or(end, |limit| end.min(limit.unix()));
    let at = |seconds: u64| (UNIX_EPOCH + Duration::from_secs(seconds)).into();
    params.not_before = at(now.saturating_sub(CLOCK_SKEW_S));
    params.not_after = at(end);
    Moment::from_unix(end)
}

fn subject(common_name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, common_name);
    subject
}
