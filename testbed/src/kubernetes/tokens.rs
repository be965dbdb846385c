//! Service account tokens, as the API server of Kubernetes 1.30 signs them.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use quorate_proto::v1;
use quorate_tls::{Fingerprint, Moment};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

/// The claim `iss`.
pub const ISSUER: &str = "https://kubernetes.default.svc";
const ACCOUNT: &str = "system:serviceaccount:ipam:quorate-agent";

/// The signing key of one Kubernetes cluster.
pub struct TokenSigner(EcdsaKeyPair);

impl Default for TokenSigner {
    /// A new key.
    fn default() -> TokenSigner {
        let random = SystemRandom::new();
        let key = EcdsaKeyPair::generate_pkcs8(&ES256, &random).expect("a key");
        TokenSigner(EcdsaKeyPair::from_pkcs8(&ES256, key.as_ref(), &random).expect("a key"))
    }
}

impl TokenSigner {
    fn id(&self) -> String {
        Fingerprint::of(self.0.public_key().as_ref()).to_string()
    }

    /// The answer of `/openid/v1/jwks`.
    pub fn keys(&self) -> Value {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let (x, y, id) = (BASE64.encode(x), BASE64.encode(y), self.id());
        json!({"keys": [{"use": "sig", "kty": "EC", "kid": id, "crv": "P-256", "alg": "ES256", "x": x, "y": y}]})
    }

    /// The request that registers its cluster under a name.
    pub fn registration(&self, name: &str) -> v1::RegisterClusterRequest {
        let (name, issuer, account) = (name.into(), ISSUER.into(), ACCOUNT.into());
        let cluster = v1::KubernetesCluster {
            name,
            uid: self.id(),
            issuer,
            account,
            keys: self.keys().to_string(),
        };
        v1::RegisterClusterRequest { cluster: Some(cluster) }
    }

    /// The token of the agent on a node.
    pub fn token(&self, node: &str) -> String {
        self.changed_token(node, |_| {})
    }

    /// The same after a change of its `header` or `claims`.
    ///
    /// # Panics
    /// The system has no random numbers.
    pub fn changed_token(&self, node: &str, change: impl FnOnce(&mut Value)) -> String {
        let now = Moment::now().unix();
        let mut token = json!({
            "header": {"alg": "ES256", "kid": self.id()},
            "claims": {
                "aud": ["quorate"], "iss": ISSUER, "sub": ACCOUNT, "iat": now, "nbf": now, "exp": now + 3_600,
                "kubernetes.io": {"namespace": "ipam", "node": {"name": node, "uid": "1"}},
            },
        });
        change(&mut token);
        let message =
            ["header", "claims"].map(|part| BASE64.encode(token[part].to_string())).join(".");
        let signature = self.0.sign(&SystemRandom::new(), message.as_bytes()).expect("a signature");
        format!("{message}.{}", BASE64.encode(signature))
    }
}
