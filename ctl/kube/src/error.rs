//! Why a request to Kubernetes failed.

use std::error::Error;

use quorate_ctl_core::error::PartError;

/// HTTP status of a request that the user's roles do not allow.
const FORBIDDEN: u16 = 403;

/// Why Quorate's objects cannot be found, read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KubernetesError {
    #[error(
        "cannot use the kubeconfig: {0}. Check it with `kubectl version`, or give --endpoints if the command needs only Quorate"
    )]
    Config(String),
    #[error(
        "cannot {what}: the Kubernetes API server is unreachable ({why}). Check it with `kubectl version`, or give a \
         longer --timeout"
    )]
    Unreachable { what: String, why: String },
    #[error("cannot {what}: Kubernetes answers {code}, {message}{}", advice(*.code))]
    Refused { what: String, code: u16, message: String },
    #[error(
        "Quorate was not found: there is no StatefulSet quorate in namespace {0}. Give --kube-namespace, \
         --kube-context or --endpoints"
    )]
    NotInstalled(String),
    #[error(
        "no replica runs: the StatefulSet quorate in namespace {0} is scaled to zero. Scale it up with `kubectl scale`"
    )]
    ScaledToZero(String),
    #[error(
        "no certificate: the Secret {0}/quorate-admin-tls does not exist. Create it with `quoratectl certs secrets \
         --with-admin`, or give --tls-ca, --tls-cert and --tls-key"
    )]
    NoAdminSecret(String),
    #[error(
        "Kubernetes does not publish the keys of its tokens: {0} was not found. Its --service-account-issuer must be \
         an https URL. Otherwise set the chart's enrolment.enabled=false"
    )]
    NoTokenKeys(&'static str),
    #[error("cannot listen on 127.0.0.1 for a port-forward: {0}. Give --endpoints instead")]
    Listen(#[source] std::io::Error),
}

impl KubernetesError {
    pub(super) fn config(error: &dyn Error) -> KubernetesError {
        // Further lines quote the file, which has keys and tokens.
        KubernetesError::Config(error.to_string().lines().next().unwrap_or_default().to_owned())
    }

    pub(super) fn request(what: String, error: kube::Error) -> KubernetesError {
        use kube::client::UpgradeConnectionError::ProtocolSwitch;
        match error {
            kube::Error::Api(status) => {
                KubernetesError::Refused { what, code: status.code, message: status.message }
            }
            kube::Error::UpgradeConnection(ProtocolSwitch(status)) => {
                let message = status.canonical_reason().unwrap_or_default().to_owned();
                KubernetesError::Refused { what, code: status.as_u16(), message }
            }
            kube::Error::Auth(error) => KubernetesError::config(&error),
            error => {
                // The outer errors only name the layers of the client.
                let causes = std::iter::successors(Some(&error as &dyn Error), |&e| e.source());
                let why = causes.last().map(ToString::to_string).unwrap_or_default();
                KubernetesError::Unreachable { what, why }
            }
        }
    }

    /// Whether the object was changed or deleted since it was read.
    pub(crate) fn is_outdated(&self) -> bool {
        matches!(self, KubernetesError::Refused { code: 404 | 409, .. })
    }

    /// Whether another program has written the object first.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, KubernetesError::Refused { code: 409, .. })
    }

    /// Whether the user's roles do not allow the request.
    pub(crate) fn is_forbidden(&self) -> bool {
        matches!(self, KubernetesError::Refused { code: FORBIDDEN, .. })
    }
}

fn advice(code: u16) -> &'static str {
    match code {
        401 => ". Log in to Kubernetes again",
        FORBIDDEN => ". docs/operate/connect.md in the manual lists the rights that are needed",
        _ => "",
    }
}

impl PartError for KubernetesError {
    fn exit_code(&self) -> u8 {
        match self {
            KubernetesError::Refused { .. }
            | KubernetesError::NoTokenKeys(_)
            | KubernetesError::Listen(_) => 1,
            KubernetesError::Config(_)
            | KubernetesError::NotInstalled(_)
            | KubernetesError::NoAdminSecret(_) => 2,
            KubernetesError::Unreachable { .. } | KubernetesError::ScaledToZero(_) => 3,
        }
    }
}
