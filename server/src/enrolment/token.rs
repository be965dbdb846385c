//! The tokens with which a node proves that it is itself. No error or log line contains one.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use quorate_state::access::TokenIssuer;
use quorate_tls::Fingerprint;
use serde_json::Value;

use super::signature;

/// The audience that a service account token must have.
const AUDIENCE: &str = "quorate";
/// How far the clocks of leader and API server may differ, in seconds.
const LEEWAY_S: u64 = 300;
/// The beginning of a join token. It also lets scanners for secrets find one.
const JOIN_PREFIX: &str = "quorate-join-";

/// A new join token.
pub(crate) fn new_join_token() -> String {
    format!("{JOIN_PREFIX}{:032x}", rand::random::<u128>())
}

pub(crate) fn is_join_token(token: &str) -> bool {
    token.starts_with(JOIN_PREFIX)
}

/// Refuses a join token that was not copied whole.
pub(crate) fn check_join_token(token: &str) -> Result<(), TokenError> {
    let digits = token.strip_prefix(JOIN_PREFIX).unwrap_or_default();
    let is_whole =
        digits.len() == 32 && digits.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    is_whole.then_some(()).ok_or(TokenError::Damaged)
}

/// What the state stores of a join token.
pub(crate) fn hash(token: &str) -> String {
    Fingerprint::of(token.as_bytes()).to_string()
}

/// Why a token proves nothing. The text continues "the token".
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("is neither a join token nor a service account token: check the agent's --token-file")]
    Malformed,
    #[error(
        "is cut off or mistyped: a join token has 32 hexadecimal digits after {JOIN_PREFIX:?}. Copy it again"
    )]
    Damaged,
    #[error(
        "is not signed by a registered key of this Kubernetes cluster. Either its keys have changed and will be \
         registered within minutes, or another cluster has this name: see `quoratectl kubernetes list`"
    )]
    Signature,
    #[error("has expired or is not valid yet: compare the clocks of the leader and the API server")]
    Time,
    #[error("does not have the audience {AUDIENCE}: set it in the agent's projected volume")]
    Audience,
    #[error("is not from the registered issuer {0}: register the cluster again")]
    Issuer(String),
    #[error("is not of the agents' account {0}: run the agent under that account")]
    Account(String),
    #[error(
        "names no node, as before Kubernetes 1.30: use `quoratectl node invite`, or the shared certificate"
    )]
    NoNode,
    #[error("is for node {0:?}: give the agent that name")]
    OtherNode(String),
}

/// A public key of a Kubernetes cluster.
pub(crate) struct TokenKey {
    id: Option<String>,
    algorithm: Algorithm,
    key: DecodingKey,
}

/// The usable keys of a JSON Web Key Set. One of an unknown kind does not spoil the others.
pub(crate) fn keys(set: &str) -> Vec<TokenKey> {
    let set: Value = serde_json::from_str(set).unwrap_or_default();
    let usable = |entry: &Value| {
        let entry: Jwk = serde_json::from_value(entry.clone()).ok()?;
        let key = DecodingKey::from_jwk(&entry).ok()?;
        Some(TokenKey { id: entry.common.key_id, algorithm: signature::algorithm_of(&key)?, key })
    };
    set["keys"].as_array().into_iter().flatten().filter_map(usable).collect()
}

/// The id of the key that a service account token names.
pub(crate) fn key_id(token: &str) -> Result<Option<String>, TokenError> {
    jsonwebtoken::decode_header(token)
        .map(|header| header.kid)
        .map_err(|_unreadable| TokenError::Malformed)
}

/// Checks that the cluster has issued this token to its agent on that node.
pub(crate) fn verify(token: &str, cluster: &TokenIssuer, node: &str) -> Result<(), TokenError> {
    signature::install();
    let id = key_id(token)?;
    let key =
        keys(&cluster.keys).into_iter().find(|key| key.id == id).ok_or(TokenError::Signature)?;
    let mut rules = Validation::new(key.algorithm);
    rules.set_required_spec_claims(&["exp", "aud", "iss", "sub"]);
    rules.set_audience(&[AUDIENCE]);
    rules.set_issuer(&[&cluster.issuer]);
    (rules.sub, rules.validate_nbf, rules.leeway) = (Some(cluster.account.clone()), true, LEEWAY_S);
    let decoded = jsonwebtoken::decode::<Value>(token, &key.key, &rules).map_err(|error| {
        match error.kind() {
            ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => TokenError::Signature,
            ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => TokenError::Time,
            ErrorKind::InvalidAudience => TokenError::Audience,
            ErrorKind::InvalidIssuer => TokenError::Issuer(cluster.issuer.clone()),
            ErrorKind::InvalidSubject => TokenError::Account(cluster.account.clone()),
            _ => TokenError::Malformed,
        }
    })?;
    match decoded.claims["kubernetes.io"]["node"]["name"].as_str() {
        Some(named) if named == node => Ok(()),
        Some(named) => Err(TokenError::OtherNode(named.chars().take(100).collect())),
        None => Err(TokenError::NoNode),
    }
}

#[cfg(test)]
mod tests {
    use quorate_testbed::kubernetes::tokens::TokenSigner;
    use serde_json::json;

    use super::*;

    #[test]
    fn every_part_of_a_token_must_be_right() {
        let signer = TokenSigner::default();
        let (_, cluster) =
            crate::codec::access::cluster(&signer.registration("east").cluster).unwrap();
        assert_eq!(verify(&signer.token("a"), &cluster, "a"), Ok(()));
        let now = quorate_tls::Moment::now().unix();
        for (part, value, expected) in [
            ("/header/alg", json!("none"), TokenError::Malformed),
            ("/header/alg", json!("HS256"), TokenError::Signature),
            ("/header/kid", json!("other"), TokenError::Signature),
            ("/claims/aud", json!(["https://kubernetes.default.svc"]), TokenError::Audience),
            ("/claims/aud", json!(null), TokenError::Malformed),
            ("/claims/iss", json!("other"), TokenError::Issuer(cluster.issuer.clone())),
            (
                "/claims/sub",
                json!("system:serviceaccount:shop:quorate-agent"),
                TokenError::Account(cluster.account.clone()),
            ),
            ("/claims/exp", json!(now - 400), TokenError::Time),
            ("/claims/exp", json!(0), TokenError::Time),
            ("/claims/exp", json!("never"), TokenError::Malformed),
            ("/claims/nbf", json!(u64::MAX), TokenError::Time),
            ("/claims/kubernetes.io/node", json!(null), TokenError::NoNode),
            ("/claims/kubernetes.io/node/name", json!("b"), TokenError::OtherNode("b".into())),
        ] {
            let token =
                signer.changed_token("a", |token| *token.pointer_mut(part).unwrap() = value);
            assert_eq!(verify(&token, &cluster, "a"), Err(expected), "{part}");
        }
        let forged = TokenSigner::default()
            .changed_token("a", |token| token["header"]["kid"] = json!(cluster.uid));
        assert_eq!(verify(&forged, &cluster, "a"), Err(TokenError::Signature));
    }

    #[test]
    fn rsa_keys_work_beside_keys_that_do_not() {
        let file = include_str!("rs256.json");
        let cluster = TokenIssuer {
            uid: "u".into(),
            issuer: "i".into(),
            account: "s".into(),
            keys: file.into(),
        };
        let token =
            serde_json::from_str::<Value>(file).unwrap()["token"].as_str().unwrap().to_owned();
        assert_eq!((keys(file).len(), verify(&token, &cluster, "a")), (1, Ok(())));
        let forged = format!("{}.{}", token.rsplit_once('.').unwrap().0, "A".repeat(342));
        assert_eq!(verify(&forged, &cluster, "a"), Err(TokenError::Signature));
    }
}
