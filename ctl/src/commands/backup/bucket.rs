//! Files in S3, or in a service with its API.

use std::env;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::buffered::BufWriter;
use object_store::path::Path as Key;
use object_store::{ClientConfigKey, ObjectStore, ObjectStoreExt as _, RetryConfig};
use quorate_ctl_core::error::{Error, PartError, Result};

/// Size of the parts of an upload. Two are in flight.
const PART: usize = 8 << 20;
/// Most time for one request, such as the download of a whole backup.
const REQUEST_TIME: &str = "15m";
/// Without both variables of a pair, the library would take the role of the node from its metadata service.
const CREDENTIALS: [[&str; 2]; 3] = [
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
];
/// Words in the library's errors, with what to do about them.
const ADVICE: [(&str, &str); 4] = [
    (
        "CaUsedAsEndEntity",
        "The service uses the certificate of an authority as its own. Give it one without CA:TRUE, as `certgen --no-ca` makes",
    ),
    (
        "UnknownIssuer",
        "Set SSL_CERT_FILE to the certificate of the service's authority. AWS_CA_BUNDLE is not read",
    ),
    (
        "empty path segment",
        "Delete or rename the objects whose keys begin like that, or give the backups a prefix of their own",
    ),
    (
        "illegal character sequence",
        "Delete or rename that object, or give the backups a prefix of their own",
    ),
];
const USUAL_ADVICE: &str =
    "Check the bucket and its rights, the keys, AWS_REGION and AWS_ENDPOINT_URL";

#[derive(Debug, thiserror::Error)]
#[error("cannot {doing} in bucket {bucket}: {why}. {advice}")]
struct BucketError {
    doing: &'static str,
    bucket: String,
    why: String,
    advice: &'static str,
}

impl PartError for BucketError {}

pub(super) struct Bucket {
    store: Arc<dyn ObjectStore>,
    /// The same, but its uploads have a checksum. Object Lock needs one, and some other services refuse it.
    with_checksums: Arc<dyn ObjectStore>,
    name: String,
    prefix: Key,
}

/// Shows the service's own message, or else the deepest cause. The text of the library hides the one in a line of XML, and
/// does not say why a connection failed.
fn error(doing: &'static str, bucket: &str, error: &dyn std::error::Error) -> Error {
    let whole = error.to_string();
    let cause = std::iter::successors(error.source(), |cause| cause.source()).last();
    let mut why = answer_in(&whole).or(cause.map(ToString::to_string)).unwrap_or(whole);
    // What rustls says of an answer in plain HTTP.
    if why.contains("InvalidContentType") {
        "the service does not use TLS, so its URL must begin with http://".clone_into(&mut why);
    }
    let advice =
        ADVICE.iter().find(|(words, _)| why.contains(words)).map_or(USUAL_ADVICE, |it| it.1);
    BucketError { doing, bucket: bucket.to_owned(), why, advice }.into()
}

/// S3 has no error code for this, but its message names the missing header.
fn asks_for_checksum(refusal: &str) -> bool {
    ["content-md5", "x-amz-checksum"].iter().any(|header| refusal.to_lowercase().contains(header))
}

fn answer_in(text: &str) -> Option<String> {
    let element = |name| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    Some(format!("{} ({})", element("Message")?.trim_end_matches('.'), element("Code")?))
}

fn check_credentials(is_set: impl Fn(&str) -> bool) -> Result<()> {
    if CREDENTIALS.iter().any(|pair| pair.iter().all(|name| is_set(name))) {
        return Ok(());
    }
    Err(Error::Usage(
        "S3 needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For a role, set AWS_WEB_IDENTITY_TOKEN_FILE and \
         AWS_ROLE_ARN, or AWS_CONTAINER_CREDENTIALS_FULL_URI and AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    ))
}

impl Bucket {
    pub(super) fn open(name: &str, prefix: &str) -> Result<Bucket> {
        // Values in a Secret often end with a line break.
        let settings = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.to_str()?.trim().to_owned()))
        });
        let settings: Vec<_> = settings
            .filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty())
            .collect();
        check_credentials(|wanted| settings.iter().any(|(name, _)| name == wanted))?;
        let retry = RetryConfig {
            max_retries: 5,
            retry_timeout: Duration::from_secs(60),
            ..RetryConfig::default()
        };
        let mut builder = AmazonS3Builder::new()
            .with_retry(retry)
            .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), REQUEST_TIME)
            .with_allow_http(true)
            // Not every service has the call that deletes many files at once.
            .with_disable_bulk_delete(true);
        for (name, value) in settings {
            let is_url = |text: &str| text.starts_with("http://") || text.starts_with("https://");
            if name.starts_with("AWS_ENDPOINT")
                && !(is_url(&value) && reqwest::Url::parse(&value).is_ok())
            {
                return Err(Error::Usage(
                    "AWS_ENDPOINT_URL is not a URL such as https://s3.example.org:9000",
                ));
            }
            if !value.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ') {
                return Err(Error::Usage(
                    "a variable AWS_… has a character that is not printable ASCII: set it again",
                ));
            }
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        // Fails if the client of Kubernetes has installed one.
        #[expect(deprecated, reason = "the provider with post-quantum key exchange needs cmake")]
        drop(rustls::crypto::ring::default_provider().install_default());
        let build = |builder: AmazonS3Builder| {
            builder
                .with_bucket_name(name)
                .build()
                .map(Arc::new)
                .map_err(|why| error("use files", name, &why))
        };
        let with_checksums = build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?;
        let prefix = Key::parse(prefix).map_err(|why| error("use this prefix", name, &why))?;
        Ok(Bucket { store: build(builder)?, with_checksums, name: name.to_owned(), prefix })
    }

    fn key(&self, name: &str) -> Key {
        self.prefix.clone().join(name)
    }

    fn failed(&self, doing: &'static str) -> impl Fn(object_store::Error) -> Error {
        move |why| error(doing, &self.name, &why)
    }

    /// Name and size of each file directly under the prefix.
    pub(super) async fn files(&self) -> Result<Vec<(String, u64)>> {
        let listed = self.store.list_with_delimiter(Some(&self.prefix)).await;
        let files = listed.map_err(self.failed("list the backups"))?.objects.into_iter();
        Ok(files
            .filter_map(|file| Some((file.location.filename()?.to_owned(), file.size)))
            .collect())
    }

    pub(super) async fn put(&self, from: &Path, name: &str) -> Result<()> {
        match self.upload(&self.store, from, name).await {
            Err(refusal) if asks_for_checksum(&refusal.to_string()) => {
                self.upload(&self.with_checksums, from, name).await
            }
            other => other,
        }
    }

    async fn upload(&self, store: &Arc<dyn ObjectStore>, from: &Path, name: &str) -> Result<()> {
        let mut writer = BufWriter::with_capacity(Arc::clone(store), self.key(name), PART)
            .with_max_concurrency(2);
        let unreadable = |source| Error::File { path: from.to_owned(), source };
        let file = File::open(from).map_err(unreadable)?;
        let sent = async {
            loop {
                let mut part = Vec::new();
                if (&file).take(PART as u64).read_to_end(&mut part).map_err(unreadable)? == 0 {
                    return Ok(());
                }
                writer.put(part.into()).await.map_err(self.failed("store the backup"))?;
            }
        };
        if let Err(error) = sent.await {
            // Parts of an unfinished upload take space.
            drop(writer.abort().await);
            return Err(error);
        }
        let finished = tokio::io::AsyncWriteExt::shutdown(&mut writer).await;
        finished.map_err(|why| error("store the backup", &self.name, &why))
    }

    pub(super) async fn get(&self, name: &str, to: &Path) -> Result<()> {
        let (failed, unwritable) =
            (self.failed("read the backup"), |source| Error::File { path: to.to_owned(), source });
        let mut parts = self.store.get(&self.key(name)).await.map_err(&failed)?.into_stream();
        let mut file = super::file::create(to).map_err(unwritable)?;
        while let Some(part) = parts.try_next().await.map_err(&failed)? {
            file.write_all(&part).map_err(unwritable)?;
        }
        Ok(())
    }

    pub(super) async fn delete(&self, name: &str) -> Result<()> {
        self.store.delete(&self.key(name)).await.map_err(self.failed("delete an old backup"))
    }
}

#[test]
fn the_answer_of_the_service_is_shown_without_its_xml() {
    let text = "404: <Error><Code>NoSuchBucket</Code><Message>No such bucket.</Message></Error>";
    assert_eq!(answer_in(text).unwrap(), "No such bucket (NoSuchBucket)");
    assert_eq!(answer_in("connection refused"), None);
}

#[test]
fn half_of_a_pair_of_credentials_is_refused() {
    for pair in CREDENTIALS {
        assert!(check_credentials(|name| pair.contains(&name)).is_ok());
        assert!(pair.iter().all(|half| check_credentials(|name| name == *half).is_err()));
    }
}

#[test]
fn a_foreign_key_and_an_unusable_certificate_get_their_own_advice() {
    let shown = |why: &dyn std::error::Error| error("list", "b", why).to_string();
    let key = shown(&object_store::Error::from(Key::parse("quorate//x").unwrap_err()));
    assert!(key.contains("quorate//x") && key.contains("Delete or rename"), "{key}");
    let certificate =
        std::io::Error::other("invalid peer certificate: Other(OtherError(CaUsedAsEndEntity))");
    assert!(shown(&certificate).contains("--no-ca"));
}
