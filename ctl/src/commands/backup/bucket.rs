//! Files in S3, or in a service with its API.

use std::env;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::buffered::BufWriter;
use object_store::path::Path as Key;
use object_store::{ClientConfigKey, ObjectStore, ObjectStoreExt as _, RetryConfig};
use quorate_ctl_core::error::{Error, PartError, Result};

/// Size of the parts of an upload. Two are in flight.
const PART: usize = 8 << 20;
/// Most time for one request, such as the download of a whole backup.
const REQUEST_TIME: &str = "15m";
/// Without one of these, the library would ask the metadata service of the machine, which takes long to fail.
const CREDENTIALS: [&str; 3] =
    ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_FULL_URI"];

#[derive(Debug, thiserror::Error)]
#[error(
    "cannot {doing} in bucket {bucket}: {why}. Check the bucket and its rights, the keys, AWS_REGION and AWS_ENDPOINT_URL"
)]
struct BucketError {
    doing: &'static str,
    bucket: String,
    why: String,
}

impl PartError for BucketError {}

pub(super) struct Bucket {
    store: Arc<dyn ObjectStore>,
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
    BucketError { doing, bucket: bucket.to_owned(), why }.into()
}

fn answer_in(text: &str) -> Option<String> {
    let element = |name| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    Some(format!("{} ({})", element("Message")?.trim_end_matches('.'), element("Code")?))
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
        if !settings.iter().any(|(name, _)| CREDENTIALS.contains(&name.as_str())) {
            return Err(Error::Usage(
                "S3 needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ));
        }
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
        let store =
            builder.with_bucket_name(name).build().map_err(|why| error("use files", name, &why))?;
        let prefix = Key::parse(prefix).map_err(|why| error("use this prefix", name, &why))?;
        Ok(Bucket { store: Arc::new(store), name: name.to_owned(), prefix })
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
        let mut writer = BufWriter::with_capacity(Arc::clone(&self.store), self.key(name), PART)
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
        let mut file = File::create(to).map_err(unwritable)?;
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
