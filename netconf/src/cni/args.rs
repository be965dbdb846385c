//! Parses `CNI_ARGS`: `KEY=VALUE` pairs, separated by semicolons.

use super::error::{Code, Failure};

/// The arguments that the plugin uses. `MAC` and other keys of Kubernetes are for other plugins, and ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Args {
    /// `IP`: addresses separated by commas, not parsed yet.
    pub ip: String,
    /// `GATEWAY`: addresses separated by commas, not parsed yet.
    pub gateway: String,
    /// `K8S_POD_NAMESPACE`.
    pub pod_namespace: String,
    /// `K8S_POD_NAME`.
    pub pod_name: String,
    /// `K8S_POD_UID`.
    pub pod_uid: String,
    /// `CNI_IFNAME`, which the caller adds.
    pub ifname: String,
}

/// Why the arguments are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A pair has no `=`.
    #[error("CNI_ARGS: invalid pair {0:?}: write KEY=VALUE;KEY=VALUE")]
    InvalidPair(String),
    /// A key is unknown and `IgnoreUnknown` is not set. The reference library refuses that too.
    #[error("CNI_ARGS: unknown args [{0:?}]: remove it, or add IgnoreUnknown=1")]
    Unknown(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(Code::Environment, error.to_string())
    }
}

impl Args {
    /// Parses the variable. If a key is repeated, the last value is used.
    ///
    /// # Errors
    /// If a pair has no `=`, or a key is unknown and `IgnoreUnknown` is not set.
    pub fn parse(text: &str) -> Result<Args, Error> {
        let mut args = Args::default();
        let (mut ignore_unknown, mut unknown) = (false, None);
        for pair in text.split(';').filter(|pair| !pair.trim().is_empty()) {
            let (key, value) = pair.split_once('=').ok_or_else(|| Error::InvalidPair(cut(pair)))?;
            let field = match key.trim() {
                "IP" => &mut args.ip,
                "GATEWAY" => &mut args.gateway,
                "K8S_POD_NAMESPACE" => &mut args.pod_namespace,
                "K8S_POD_NAME" => &mut args.pod_name,
                "K8S_POD_UID" => &mut args.pod_uid,
                "IgnoreUnknown" => {
                    ignore_unknown = matches!(value, "1" | "true" | "True" | "TRUE");
                    continue;
                }
                key if key == "MAC" || key.starts_with("K8S_") => continue,
                _ => {
                    unknown.get_or_insert(pair);
                    continue;
                }
            };
            value.clone_into(field);
        }
        match unknown {
            Some(pair) if !ignore_unknown => Err(Error::Unknown(cut(pair))),
            _ => Ok(args),
        }
    }
}

fn cut(text: &str) -> String {
    text.chars().take(64).collect()
}

#[cfg(test)]
mod tests {
    use super::{Args, Error};

    #[test]
    fn known_keys_are_read_and_others_left_alone() {
        let text = "IgnoreUnknown=1;K8S_POD_NAMESPACE=ns;K8S_POD_NAME=p;K8S_POD_UID=u;\
                    K8S_POD_INFRA_CONTAINER_ID=c;IP=10.0.0.1/24;X=a=b;GATEWAY=10.0.0.9";
        let args = Args::parse(text).unwrap();
        assert_eq!(args.pod_namespace, "ns");
        assert_eq!(args.pod_name, "p");
        assert_eq!(args.pod_uid, "u");
        assert_eq!(args.ip, "10.0.0.1/24");
        assert_eq!(args.gateway, "10.0.0.9");
        assert_eq!(Args::parse("").unwrap(), Args::default());
        assert_eq!(Args::parse("K8S_X=1;nonsense"), Err(Error::InvalidPair("nonsense".into())));
        assert_eq!(Args::parse("A=1"), Err(Error::Unknown("A=1".into())));
        assert_eq!(Args::parse("A=1;IgnoreUnknown=0"), Err(Error::Unknown("A=1".into())));
        assert!(Args::parse("MAC=aa:bb:cc:dd:ee:ff;K8S_ANY=1").is_ok());
        assert!(Args::parse("A=1;IgnoreUnknown=1").is_ok());
    }
}
