//! Lets a kubeconfig have a client certificate of X.509 version 1, as that of MicroK8s has.
//!
//! rustls parses the client's own certificate only to compare it with the key, and its parser knows only version 3. It
//! skips the comparison for a key that does not show its public half. The server still checks both.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, KeyProvider, ring};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};

/// Sets the default of this process. Connections to replicas do not use it.
#[expect(deprecated, reason = "the provider with post-quantum key exchange needs cmake")]
pub(crate) fn allow() {
    let provider = CryptoProvider { key_provider: &OpaqueKeys, ..ring::default_provider() };
    // It fails only if this has been done before.
    drop(provider.install_default());
}

#[derive(Debug)]
struct OpaqueKeys;

impl KeyProvider for OpaqueKeys {
    fn load_private_key(
        &self,
        key: PrivateKeyDer<'static>,
    ) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        Ok(Arc::new(OpaqueKey(ring::sign::any_supported_type(&key)?)))
    }
}

#[derive(Debug)]
struct OpaqueKey(Arc<dyn SigningKey>);

impl SigningKey for OpaqueKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        self.0.choose_scheme(offered)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}
