//! The API over HTTP: objects by their paths, and port-forwards to local addresses.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use futures::{SinkExt as _, StreamExt as _};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Message, handshake::derive_accept_key, protocol::Role};

use super::api::{Api, FORBIDDEN, Kind, NOT_FOUND, Refusal, Shared, text};

/// Serves on loopback until the test ends. Returns the URL.
pub async fn serve(api: Shared) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let router = axum::Router::new().fallback(answer).with_state(api);
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(url)
}

async fn answer(State(api): State<Shared>, request: Request) -> Response {
    let delay = api.lock().faults.delay;
    tokio::time::sleep(delay).await;
    route(&api, request).await.unwrap_or_else(|error| {
        let Refusal(code, reason) = error.downcast().unwrap_or(Refusal(400, "BadRequest"));
        let status =
            json!({"status": "Failure", "code": code, "reason": reason, "message": reason});
        (StatusCode::from_u16(code).unwrap_or_default(), status.to_string()).into_response()
    })
}

async fn route(api: &Shared, request: Request) -> Result<Response> {
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let path = uri.path();
    ensure!(!api.lock().faults.forbidden.iter().any(|part| path.contains(part)), FORBIDDEN);
    if let Some(pod) = path.strip_suffix("/portforward").and_then(|pod| pod.rsplit('/').next()) {
        return upgrade(&mut api.lock(), pod, request);
    }
    let document = match path {
        "/api/v1/namespaces/kube-system" => {
            Some(json!({"metadata": {"uid": api.lock().uid.to_string()}}))
        }
        "/.well-known/openid-configuration" => Some(json!({"issuer": super::tokens::ISSUER})),
        "/openid/v1/jwks" => Some(api.lock().tokens.keys()),
        _ => None,
    };
    if let Some(document) = document {
        return Ok(document.to_string().into_response());
    }
    let (kind, mut key) = locate(path).context(NOT_FOUND)?;
    let body = axum::body::to_bytes(request.into_body(), 1 << 20).await?;
    let (object, mut api) = (serde_json::from_slice::<Value>(&body), api.lock());
    match (method, object) {
        (Method::GET, _) if key.ends_with('/') => {
            return Ok(page(&api, kind, &key, uri.query().unwrap_or_default())
                .to_string()
                .into_response());
        }
        (Method::GET, _) => {}
        (Method::POST, Ok(object)) => {
            key += text(&object["metadata"]["name"]);
            api.create(kind, &key, &object)?;
        }
        (Method::PUT, Ok(object)) => api.replace(kind, &key, &object)?,
        _ => bail!("the model does not know this request"),
    }
    Ok(api.all(kind).get(&key).context(NOT_FOUND)?.to_string().into_response())
}

/// Kind and key of a path such as `/api/v1/namespaces/ipam/secrets/admin`. The key of a list has no name.
fn locate(path: &str) -> Option<(Kind, String)> {
    let (version, rest) = match path.strip_prefix("/api/v1/") {
        Some(rest) => ("v1", rest),
        None => ("apps/v1", path.strip_prefix("/apis/apps/v1/")?),
    };
    let namespaced = rest.strip_prefix("namespaces/").and_then(|rest| rest.split_once('/'));
    let (namespace, rest) = namespaced.unwrap_or(("", rest));
    let (plural, name) = rest.split_once('/').unwrap_or((rest, ""));
    let kind = Kind::find(|names| (names[0], names[2]) == (version, plural)).ok()?;
    Some((kind, format!("{namespace}/{name}")))
}

/// One object on each page, so that a reader of only the first page is noticed.
fn page(api: &Api, kind: Kind, prefix: &str, query: &str) -> Value {
    let page = query.split('&').find_map(|part| part.strip_prefix("continue=")?.parse().ok());
    let page = page.unwrap_or(0_usize);
    match api.all(kind).iter().filter(|(key, _)| key.starts_with(prefix)).nth(page) {
        Some((_, item)) => {
            json!({"items": [item], "metadata": {"continue": (page + 1).to_string()}})
        }
        None => json!({"items": [], "metadata": {}}),
    }
}

fn upgrade(api: &mut Api, pod: &str, request: Request) -> Result<Response> {
    if api.faults.failing_forwards > 0 {
        api.faults.failing_forwards -= 1;
        bail!(NOT_FOUND);
    }
    let address = api.forwards.get(pod).context(NOT_FOUND)?.clone();
    let accept = derive_accept_key(request.headers()["sec-websocket-key"].as_bytes());
    tokio::spawn(forward(request, address, api.faults.delay));
    let headers = [
        ("connection", "Upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-protocol", "v4.channel.k8s.io"),
        ("sec-websocket-accept", &accept),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}

/// Each message starts with its channel: 0 for data, 1 for errors. The first one of a channel has the port.
async fn forward(request: Request, address: String, delay: Duration) -> Result<()> {
    let upgraded = TokioIo::new(hyper::upgrade::on(request).await?);
    let mut socket = WebSocketStream::from_raw_socket(upgraded, Role::Server, None).await;
    let message = |channel: u8, bytes: &[u8]| Message::binary([&[channel], bytes].concat());
    for channel in [0, 1] {
        socket.send(message(channel, &7600_u16.to_le_bytes())).await?;
    }
    let (mut pod, mut buffer) = (TcpStream::connect(address).await?, vec![0; 1 << 16]);
    loop {
        tokio::select! {
            received = socket.next() => match received {
                Some(Ok(Message::Binary(bytes))) => pod.write_all(&bytes[1..]).await?,
                _ => return Ok(()),
            },
            read = pod.read(&mut buffer) => {
                let length @ 1.. = read? else { return Ok(()) };
                tokio::time::sleep(delay).await;
                socket.send(message(0, &buffer[..length])).await?;
            }
        }
    }
}
