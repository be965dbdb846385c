//! Repeats connections while certificates change.

use std::time::{Duration, Instant};

use quorate_tls::{Client, Expect, HandshakeError, Identity, Moment, Server};
use tokio::io::duplex;

/// The client's identity according to the server, and the expiry of the server's certificate, on a
/// new connection.
pub(crate) async fn met(
    client: &Client,
    server: &Server,
) -> Result<(Identity, Moment), HandshakeError> {
    let (here, there) = duplex(64 * 1024);
    let (here, there) = tokio::join!(client.connect(here, Expect::AnyPeer), server.accept(there));
    here?;
    Ok((there?.identity, server.expires()))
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
