//! A scripted Kubernetes API server: objects by their paths, and port-forwards to local addresses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use futures::{SinkExt as _, StreamExt as _};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Message, handshake::derive_accept_key, protocol::Role};

/// What the server has and does.
#[derive(Default)]
pub(crate) struct Script {
    pub(crate) objects: BTreeMap<String, Value>,
    /// The address of each pod.
    pub(crate) pods: BTreeMap<String, String>,
    /// Paths that contain one of these are refused.
    pub(crate) forbidden: Vec<&'static str>,
    /// Number of writes so far.
    pub(crate) writes: usize,
    /// Writes fail once there have been so many.
    pub(crate) max_writes: Option<usize>,
    /// So many of the next port-forwards fail.
    pub(crate) failing_forwards: usize,
    /// Delay of each answer, and of data from pods.
    pub(crate) delay: Duration,
}

#[derive(Clone, Default)]
pub(crate) struct Api(Arc<Mutex<Script>>);

impl Api {
    /// Serves until the test ends. Returns the URL.
    pub(crate) async fn serve(&self) -> Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let router = axum::Router::new().fallback(answer).with_state(self.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(url)
    }

    pub(crate) fn script(&self) -> MutexGuard<'_, Script> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Script {
    pub(crate) fn put(&mut self, path: &str, mut object: Value) -> Value {
        self.writes += 1;
        object["metadata"]["name"] = path.rsplit('/').next().into();
        object["metadata"]["resourceVersion"] = self.writes.to_string().into();
        self.objects.insert(path.to_owned(), object.clone());
        object
    }

    fn get(&self, uri: &Uri) -> Result<Value, StatusCode> {
        let query = uri.query().unwrap_or_default();
        if !query.contains("limit=") {
            return self.objects.get(uri.path()).cloned().ok_or(StatusCode::NOT_FOUND);
        }
        // One object on each page, so that a reader of only the first page is noticed.
        let page = query.split('&').find_map(|part| part.strip_prefix("continue=")?.parse().ok());
        let (page, prefix) = (page.unwrap_or(0_usize), format!("{}/", uri.path()));
        Ok(match self.objects.iter().filter(|(path, _)| path.starts_with(&prefix)).nth(page) {
            Some((_, item)) => {
                json!({"items": [item], "metadata": {"continue": (page + 1).to_string()}})
            }
            None => json!({"items": [], "metadata": {}}),
        })
    }

    fn write(&mut self, path: &str, object: Value) -> Result<Value, StatusCode> {
        if self.max_writes.is_some_and(|max| self.writes >= max) {
            return Err(StatusCode::INTERNAL_SERVER_ERROR);
        }
        let old = self.objects.get(path).unwrap_or(&Value::Null);
        if old["metadata"]["resourceVersion"] != object["metadata"]["resourceVersion"] {
            return Err(StatusCode::CONFLICT);
        }
        Ok(self.put(path, object))
    }
}

async fn answer(State(api): State<Api>, request: Request) -> Response {
    let delay = api.script().delay;
    tokio::time::sleep(delay).await;
    route(&api, request).await.unwrap_or_else(|code| {
        let reason = code.canonical_reason().unwrap_or_default().replace(' ', "");
        let status = json!({"status": "Failure", "code": code.as_u16(), "reason": reason, "message": reason});
        (code, status.to_string()).into_response()
    })
}

async fn route(api: &Api, request: Request) -> Result<Response, StatusCode> {
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let path = uri.path();
    if api.script().forbidden.iter().any(|part| path.contains(part)) {
        return Err(StatusCode::FORBIDDEN);
    }
    if let Some(pod) = path.strip_suffix("/portforward").and_then(|pod| pod.rsplit('/').next()) {
        return upgrade(&mut api.script(), pod, request);
    }
    let body = axum::body::to_bytes(request.into_body(), 1 << 20).await.unwrap_or_default();
    let object: Value = serde_json::from_slice(&body).unwrap_or_default();
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let answer = match method {
        Method::GET => api.script().get(&uri),
        Method::POST => api.script().write(&format!("{path}/{name}"), object),
        Method::PUT => api.script().write(path, object),
        _ => Err(StatusCode::METHOD_NOT_ALLOWED),
    };
    Ok(answer?.to_string().into_response())
}

fn upgrade(script: &mut Script, pod: &str, request: Request) -> Result<Response, StatusCode> {
    if script.failing_forwards > 0 {
        script.failing_forwards -= 1;
        return Err(StatusCode::NOT_FOUND);
    }
    let address = script.pods.get(pod).ok_or(StatusCode::NOT_FOUND)?.clone();
    let accept = derive_accept_key(request.headers()["sec-websocket-key"].as_bytes());
    tokio::spawn(forward(request, address, script.delay));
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
