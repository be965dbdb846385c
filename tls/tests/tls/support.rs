//! Certificates in files, and connections that are repeated while these change.

use std::time::{Duration, Instant};

use quorate_testbed::certificates::{Authority, DAY, Files, Issued, Leaf};
use quorate_tls::{Client, Expect, HandshakeError, Identity, Moment, Server};
use tokio::io::duplex;

/// A folder with a certificate and the CAs that it trusts.
pub(crate) struct Folder {
    pub(crate) files: Files,
    _folder: tempfile::TempDir,
}

impl Folder {
    pub(crate) fn new(ca: &str, issued: &Issued) -> Folder {
        let folder = tempfile::tempdir().unwrap();
        let folder = Folder { files: Files::in_folder(folder.path(), "tls"), _folder: folder };
        folder.write(ca, issued);
        folder
    }

    pub(crate) fn write(&self, ca: &str, issued: &Issued) {
        std::fs::write(&self.files.ca, ca).unwrap();
        self.files.replace(issued).unwrap();
    }
}

/// A replica's certificate that expires after so many days, which identifies it.
pub(crate) fn lasting(authority: &Authority, days: i64) -> Issued {
    let valid = (-DAY, days * DAY);
    authority.sign(&Leaf { uris: &["quorate://peer/a"], valid, ..Leaf::default() })
}

/// Whether the certificate expires in that many days.
pub(crate) fn lasts(days: i64, end: Moment) -> bool {
    let left = end.unix().saturating_sub(Moment::now().unix());
    left.abs_diff(days.unsigned_abs() * DAY.unsigned_abs()) < 3_600
}

/// The client's identity according to the server, and the expiry of the server's certificate, on a
/// new connection.
pub(crate) async fn met(
    client: &Client,
    server: &Server,
) -> Result<(Identity, Moment), HandshakeError> {
    let (here, there) = duplex(64 * 1024);
    let (here, there) = tokio::join!(client.connect(here, Expect::AnyPeer), server.accept(there));
    here?;
    Ok((there?.credential.unwrap().identity, server.expires()))
}

/// Repeats the connection until the identities are as expected. The files are read only once a
/// second.
pub(crate) async fn until(
    client: &Client,
    server: &Server,
    wanted: impl Fn(&Identity, Moment) -> bool,
) {
    let started = Instant::now();
    loop {
        if let Ok((client, server)) = met(client, server).await
            && wanted(&client, server)
        {
            return;
        }
        assert!(started.elapsed() < Duration::from_secs(30), "never seen");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
