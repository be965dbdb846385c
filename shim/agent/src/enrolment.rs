//! Gets the node's own certificate, and renews it (`docs/develop/enrolment.md`).
//!
//! The leader says when it is time, so the node's clock does not matter. A refused certificate is
//! kept until there is a new one: an operator may accept it again.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_client::{CallError, Options, OptionsError, Reason};
use quorate_proto::limits::{MAX_NAME_BYTES, MAX_TOKEN_BYTES};
use quorate_proto::v1;
use quorate_shim::client::NodeClient;
use quorate_shim::clock::sleep;
use quorate_shim::node::NodeFile;
use quorate_text::{bounded, encoding};
use quorate_tls::{IdentityError, Pem};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use tokio::sync::watch;
use tonic::Code;

use crate::agent::Agent;
use crate::certificate::{self, OwnCertificate, SignedKey};
use crate::connection::CONNECT;
use crate::delivery::{back_off, is_refusal, jittered};
use crate::health::Part;
use crate::settings::Identity;
use crate::{endpoints, nodefile, retirement, upkeep};

/// Time limit of a call.
const BUDGET: Duration = Duration::from_secs(4);
/// Longest time between two checks. A new authority for nodes is noticed this late.
const CHECK_EVERY: Duration = Duration::from_secs(600);
/// Longest pause after a failure while pods get no addresses without a success.
const URGENT_RETRY: Duration = Duration::from_secs(8);
/// Shortest time between two rounds.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// Why the node has no new certificate.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "cannot read a token from {}: {}. Write the output of `quoratectl node invite` into it", .0.display(), .1
    )]
    Token(PathBuf, io::Error),
    #[error("the plugin, which is to use the certificate, is not installed yet")]
    Plugin,
    /// Without duration and attempts: health logs every change of the text.
    #[error("{}", .0.message)]
    Call(Box<CallError>),
    #[error("{0}. Enrolling again failed too: {1}")]
    Both(Box<Error>, Box<Error>),
    #[error("cannot make a key: {0}")]
    Key(#[from] rcgen::Error),
    #[error(transparent)]
    File(#[from] certificate::Error),
    #[error(transparent)]
    Tls(#[from] quorate_tls::Error),
    #[error(transparent)]
    Name(#[from] IdentityError),
    #[error(transparent)]
    Endpoints(#[from] endpoints::Error),
    #[error(transparent)]
    Options(#[from] OptionsError),
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Error {
        Error::Call(Box::new(error))
    }
}

impl Error {
    fn is_call(&self, test: impl Fn(&CallError) -> bool) -> bool {
        match self {
            Error::Call(error) => test(error),
            Error::Both(_, last) => last.is_call(test),
            _ => false,
        }
    }
}

fn is_revoked(error: &CallError) -> bool {
    error.metadata.get("certificate").is_some_and(|why| why == "revoked")
}

/// Keeps the certificate valid until the agent stops. Does nothing without `--token-file`.
pub async fn run(agent: &Agent, identity: &Identity, mut stop: watch::Receiver<bool>) {
    let (Some(ca), Some(token_file)) = (&identity.tls.tls_ca, &identity.tls.token_file) else {
        return;
    };
    let enrolment = Enrolment { agent, identity, ca, token_file };
    let mut failures = 0;
    loop {
        let result = tokio::select! {
            biased;
            result = Box::pin(enrolment.round()) => result,
            _ = stop.changed() => return,
        };
        failures = if result.is_ok() { 0 } else { failures + 1 };
        let pause = match &result {
            Ok(due_in) => jittered(CHECK_EVERY).min(*due_in),
            Err(error) if enrolment.should_hurry(error) => {
                jittered(back_off(failures).min(URGENT_RETRY))
            }
            Err(_) => jittered(back_off(failures)),
        };
        enrolment.report(result.err());
        tokio::select! {
            biased;
            () = async { sleep(MIN_PAUSE).await; agent.check_certificate.notified().await } => {}
            () = sleep(pause.max(MIN_PAUSE)) => {}
            _ = stop.changed() => return,
        }
    }
}

struct Enrolment<'a> {
    agent: &'a Agent,
    identity: &'a Identity,
    ca: &'a Path,
    token_file: &'a Path,
}

impl Enrolment<'_> {
    /// Returns the time until the next round is due.
    async fn round(&self) -> Result<Duration, Error> {
        let machine_id = self.agent.node_file_writer().machine_id();
        let mut own = OwnCertificate::read(&self.agent.dir, self.identity, &machine_id)?;
        let Some(signed) = own.signed.clone() else { return self.enrol(&mut own).await };
        match self.renew_if_due(&mut own, &signed).await {
            Err(refused) if refused.is_call(is_refusal) => {
                self.enrol(&mut own).await.map_err(|error| {
                    let is_same = refused.to_string().ends_with(&error.to_string());
                    if is_same { error } else { Error::Both(refused.into(), error.into()) }
                })
            }
            other => other,
        }
    }

    async fn renew_if_due(
        &self,
        own: &mut OwnCertificate,
        signed: &SignedKey,
    ) -> Result<Duration, Error> {
        let client = self.client_with(signed)?;
        let checked = client.check_certificate(v1::CheckCertificateRequest {}, BUDGET).await;
        if let Err(error) = &checked {
            retirement::on_refused_certificate(&self.agent.dir, error);
        }
        let works = match &checked {
            Ok(answer) => Some(!answer.expired),
            // An operator's decision must not be evaded with the shared certificate.
            Err(error) if is_revoked(error) || error.reason == Some(Reason::NodeRetired) => {
                Some(true)
            }
            Err(error) => is_refusal(error).then_some(false),
        };
        if let Some(works) = works {
            self.agent.node_file_writer().prefer_own_certificate(works);
        }
        let due_in = Duration::from_millis(checked?.renew_in_ms);
        if !due_in.is_zero() {
            return Ok(due_in);
        }
        let request = v1::RenewCertificateRequest { signing: Some(self.signing_request(own)?) };
        self.keep(own, client.renew_certificate(request, BUDGET).await)
    }

    async fn enrol(&self, own: &mut OwnCertificate) -> Result<Duration, Error> {
        if !self.agent.health.is_ok(Part::Plugin) {
            return Err(Error::Plugin);
        }
        let token = read_token(self.token_file)
            .map_err(|error| Error::Token(self.token_file.to_owned(), error))?;
        let (cluster, name) = (self.identity.cluster.clone(), self.identity.node_name.clone());
        let wanted = quorate_tls::Identity::of_node(&cluster, &name)?;
        // The handshake checks the replica, and the token is sent only after it.
        let client = self.client(quorate_tls::Client::enrolling(self.ca, wanted)?)?;
        let signing = Some(self.signing_request(own)?);
        let request = v1::EnrolRequest { node: Some(v1::Node { cluster, name }), signing, token };
        self.keep(own, client.enrol(request, BUDGET).await)
    }

    fn signing_request(&self, own: &mut OwnCertificate) -> Result<v1::SigningRequest, Error> {
        let key = own
            .next_key
            .as_deref()
            .map_or_else(|| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256), KeyPair::from_pem)?;
        if own.next_key.replace(key.serialize_pem()).is_none() {
            own.write(&self.agent.dir)?;
        }
        Ok(v1::SigningRequest {
            request: CertificateParams::default().serialize_request(&key)?.der().to_vec(),
            machine_id: self.agent.node_file_writer().machine_id(),
            hardware_id: hardware_id(&self.identity.hardware_id_file),
        })
    }

    /// Stores the answer to a signing request, and gives it to the plugin.
    fn keep(
        &self,
        own: &mut OwnCertificate,
        answer: Result<v1::NodeCertificate, CallError>,
    ) -> Result<Duration, Error> {
        // If the key was stolen, the thief may have the next one too.
        if answer.as_ref().is_err_and(is_revoked) {
            own.next_key = None;
            own.write(&self.agent.dir)?;
        }
        let signed = SignedKey {
            certificate: answer?.certificate,
            key: own.next_key.take().unwrap_or_default(),
        };
        let expires = self.tls(&signed)?.expires();
        own.replace(signed);
        own.write(&self.agent.dir)?;
        self.agent.node_file_writer().prefer_own_certificate(true);
        upkeep::check_node_file(self.agent);
        self.agent.news.notify_one();
        tracing::info!(%expires, "this node has a new certificate");
        Ok(Duration::ZERO)
    }

    fn tls(&self, signed: &SignedKey) -> Result<quorate_tls::Client, quorate_tls::Error> {
        let file = certificate::path(&self.agent.dir);
        quorate_tls::Client::new(&Pem::with_ca_file(
            self.ca,
            &file,
            &signed.certificate,
            &signed.key,
        )?)
    }

    /// The agent's usual client, if the node file has this certificate.
    fn client_with(&self, signed: &SignedKey) -> Result<NodeClient, Error> {
        let has_it = |node: &NodeFile| {
            node.tls.as_ref().is_some_and(|tls| tls.certificate == signed.certificate)
        };
        let node = NodeFile::read(self.agent.node_file()).ok().filter(has_it);
        match node.map(|node| self.agent.connection.client(&node)) {
            Some(Ok(client)) => Ok(client),
            _ => self.client(self.tls(signed)?),
        }
    }

    fn client(&self, tls: quorate_tls::Client) -> Result<NodeClient, Error> {
        let endpoints = nodefile::endpoints(self.identity)?;
        // Enrolment tries each replica once: quick retries of thousands of nodes would only meet
        // the rate limit.
        let max_attempts = u32::try_from(endpoints.len()).ok().filter(|_| !tls.is_enrolled());
        Ok(NodeClient::new(Options {
            tls: Some(tls),
            max_attempts,
            connect_timeout: CONNECT,
            ..Options::new(endpoints)
        })?)
    }

    /// Whether pods get no addresses until a success. But if an enrolment got no answer, thousands
    /// of nodes may be trying, and all get through sooner if they wait.
    fn should_hurry(&self, error: &Error) -> bool {
        let health = &self.agent.health;
        let enrols = matches!(error, Error::Both(..)) || !health.is_ok(Part::NodeFile);
        let is_busy =
            error.is_call(|error| matches!(error.reason, None | Some(Reason::Overloaded)));
        !(health.is_ok(Part::Servers) || (enrols && is_busy))
    }

    fn report(&self, error: Option<Error>) {
        let awaits_set_up = |error: &CallError| {
            error.reason == Some(Reason::NotInitialized) || error.code == Code::NotFound
        };
        self.agent
            .awaits_set_up
            .store(error.iter().any(|error| error.is_call(awaits_set_up)), Relaxed);
        let health = &self.agent.health;
        if health.problem(Part::Certificate).is_some() != error.is_some() {
            self.agent.news.notify_one();
        }
        health.note(
            Part::Certificate,
            match error {
                None => Ok("this node has its own".to_owned()),
                Some(error) => Err(error.to_string()),
            },
        );
    }
}

/// The id in that file, or an empty text: many machines have none.
fn hardware_id(file: &Path) -> String {
    static WARNING: Once = Once::new();
    // Kernels differ in the case of its letters.
    read_text(file, MAX_NAME_BYTES).map(|id| id.trim().to_lowercase()).unwrap_or_else(|error| {
        WARNING.call_once(|| {
            tracing::warn!(
                file = %file.display(), %error,
                "no hardware id: only the machine id tells this node from a copy of its disk"
            )
        });
        String::new()
    })
}

fn read_text(file: &Path, most: usize) -> io::Result<String> {
    Ok(encoding::text(&bounded::read(file, most)?).map_err(io::Error::other)?.into_owned())
}

/// The token in a file, however an editor or a shell has saved it.
fn read_token(file: &Path) -> io::Result<String> {
    let text = read_text(file, MAX_TOKEN_BYTES)?;
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [] => Err(io::Error::other("it is empty")),
        [token] => Ok(token.trim_matches(['"', '\'']).to_owned()),
        _ => Err(io::Error::other("it has more than one word")),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_hardware_id_is_read_as_people_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for saved in [&b"AB\r\n"[..], b"\xef\xbb\xbfab", b"\xff\xfea\0b\0"] {
            std::fs::write(&file, saved).unwrap();
            assert_eq!(super::hardware_id(file.path()), "ab");
        }
    }

    #[test]
    fn a_token_is_read_as_people_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            super::read_token(file.path()).map_err(|error| error.to_string())
        };
        for saved in
            [&b"ab"[..], b" ab\r\n\r\n", b"\xef\xbb\xbfab\n", b"\xff\xfea\0b\0\n\0", b"\"ab\"\n"]
        {
            assert_eq!(read(saved).as_deref(), Ok("ab"), "{saved:?}");
        }
        assert_eq!(read(b"\n").unwrap_err(), "it is empty");
        assert_eq!(read(b"token: ab").unwrap_err(), "it has more than one word");
    }
}
