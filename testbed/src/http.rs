//! HTTP requests as probes and scrapers send them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(2);

/// Requests a path from `HOST:PORT`, and returns the status code and the body.
///
/// # Errors
/// There is no answer within two seconds, or it is not HTTP.
pub async fn get(address: &str, path: &str) -> Result<(u16, String)> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    exchange(address, &request, PATIENCE).await.map(|(code, _head, body)| (code, body))
}

/// Sends a request as it is written, and returns the status code, the head in lower case, and the body.
///
/// # Errors
/// There is no answer in time, or it is not HTTP.
pub async fn exchange(
    address: &str,
    request: &str,
    patience: Duration,
) -> Result<(u16, String, String)> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        read_response(stream).await
    };
    timeout(patience, exchange).await.with_context(|| format!("no answer in {patience:?}"))?
}

/// The status code, the head in lower case, and the body.
pub(crate) async fn read_response(stream: impl AsyncRead + Unpin) -> Result<(u16, String, String)> {
    let mut stream = BufReader::new(stream);
    let (mut head, mut body) = (String::new(), String::new());
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the headers do not end");
    }
    head.make_ascii_lowercase();
    let length =
        head.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
    stream.take(length.unwrap_or(u64::MAX)).read_to_string(&mut body).await?;
    Ok((head.split(' ').nth(1).context("no status code")?.parse()?, head, body))
}
