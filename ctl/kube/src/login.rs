//! Logs in to the API server.
//!
//! The client library runs a login program three times for one client, and each run can open a browser. So the program
//! is run here, and the library gets its result.

use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use jiff::{SignedDuration, Timestamp};
use kube::config::{ExecConfig, ExecInteractiveMode};
use kube::{Client, Config};
use quorate_ctl_core::output::print_note;
use serde::Deserialize;
use serde_json::json;

use crate::{KubernetesError, Result, old_certificates};

/// A credential is renewed this long before it expires, and at most once in this time.
const MARGIN: SignedDuration = SignedDuration::from_secs(10);

/// A client with a valid credential.
pub(crate) struct Login {
    config: Config,
    /// With the time at which to log in again.
    current: Mutex<(Client, Option<Timestamp>)>,
}

/// `status` of an `ExecCredential`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

impl Login {
    pub(super) fn new(config: Config) -> Result<Login> {
        old_certificates::allow();
        Ok(Login { current: Mutex::new(connect(&config)?), config })
    }

    pub(super) fn client(&self) -> Client {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.1.is_some_and(|due| due <= Timestamp::now()) {
            match connect(&self.config) {
                Ok(renewed) => *current = renewed,
                Err(error) => {
                    print_note(&format!("note: {error}"));
                    current.1 = Some(Timestamp::now() + MARGIN);
                }
            }
        }
        current.0.clone()
    }
}

fn connect(config: &Config) -> Result<(Client, Option<Timestamp>)> {
    let (mut config, mut due) = (config.clone(), None);
    let user = &mut config.auth_info;
    // As with kubectl, a token comes before the program.
    if let Some(exec) =
        user.exec.take().filter(|_| user.token.is_none() && user.token_file.is_none())
    {
        let program = exec.command.as_deref().unwrap_or_default();
        let credential = run(program, &exec)
            .map_err(|why| KubernetesError::Config(format!("it logs in with {program}: {why}")))?;
        user.token = credential.token.map(Into::into);
        if let Some((certificate, key)) =
            credential.client_certificate_data.zip(credential.client_key_data)
        {
            user.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
            user.client_key_data = Some(BASE64_STANDARD.encode(key).into());
        }
        let expiry =
            credential.expiration_timestamp.and_then(|time| time.parse::<Timestamp>().ok());
        due = expiry.map(|time| time.max(Timestamp::now() + MARGIN * 2) - MARGIN);
    }
    Ok((Client::try_from(config).map_err(|error| KubernetesError::config(&error))?, due))
}

/// No message quotes the program's output, which has secrets.
fn run(program: &str, exec: &ExecConfig) -> Result<Credential, String> {
    #[derive(Deserialize)]
    struct Answer {
        status: Credential,
    }
    let is_interactive = exec.interactive_mode != Some(ExecInteractiveMode::Never);
    let mut request = json!({
        "apiVersion": exec.api_version, "kind": "ExecCredential", "spec": {"interactive": is_interactive},
    });
    if let Some(cluster) = &exec.cluster {
        request["spec"]["cluster"] = json!(cluster);
    }
    let variables = exec.env.iter().flatten();
    let output = Command::new(program)
        .args(exec.args.iter().flatten())
        .envs(variables.filter_map(|one| one.get("name").zip(one.get("value"))))
        .env("KUBERNETES_EXEC_INFO", request.to_string())
        .stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() })
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("{error} {}", exec.install_hint.as_deref().unwrap_or_default()))
        .map_err(|why| why.trim().to_owned())?;
    if !output.status.success() {
        return Err(output.status.to_string());
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let answers = quorate_text::yaml::documents::<Answer, Vec<_>>(&text);
    let answer = answers.ok().and_then(|mut answers| answers.pop());
    answer.map(|answer| answer.status).ok_or("its output is not an ExecCredential".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs in with a program that prints `status`, and counts its runs in the file.
    fn login(status: &serde_json::Value) -> (Result<Login>, tempfile::NamedTempFile) {
        let runs = tempfile::NamedTempFile::new().unwrap();
        let script = r#"echo >>"$0"; printf %s "$ANSWER""#;
        let mut config = Config::new("http://127.0.0.1:1".parse().unwrap());
        config.root_cert = Some(Vec::new());
        let answer = json!({"name": "ANSWER", "value": json!({"status": status}).to_string()});
        let exec = json!({"command": "sh", "args": ["-c", script, runs.path()], "env": [answer]});
        config.auth_info.exec = serde_json::from_value(exec).unwrap();
        (Login::new(config), runs)
    }

    #[tokio::test]
    async fn the_program_runs_once_and_again_when_its_credential_expires() {
        let (login, runs) =
            login(&json!({"token": "t", "expirationTimestamp": "2999-01-01T00:00:00Z"}));
        let login = login.unwrap();
        let count = || {
            login.client();
            runs.as_file().metadata().unwrap().len()
        };
        assert_eq!(count(), 1);
        *login.current.lock().unwrap().1.as_mut().unwrap() = Timestamp::now();
        assert_eq!([count(), count()], [2, 2]);
    }

    #[tokio::test]
    async fn a_certificate_may_be_of_version_1() {
        let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
        let certificate = include_str!("version-1.crt");
        let (login, runs) =
            login(&json!({"clientCertificateData": certificate, "clientKeyData": key}));
        assert_eq!(login.err().map(|error| error.to_string()), None);
        assert_eq!(runs.as_file().metadata().unwrap().len(), 1);
    }

    #[tokio::test]
    async fn wrong_output_is_not_repeated() {
        let error = login(&json!("secret")).0.err().unwrap().to_string();
        assert!(error.contains("not an ExecCredential") && !error.contains("secret"), "{error}");
    }
}
