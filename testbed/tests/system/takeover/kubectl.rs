//! Answers the calls of `bin/kubectl`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::TcpListener;

use super::api::{Api, Kind, text};

/// A server on loopback, which ends with the test.
pub(crate) struct Kubectl {
    port: u16,
}

impl Kubectl {
    pub(crate) async fn serve(api: Arc<Mutex<Api>>) -> Result<Kubectl> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let api = api.clone();
                // This fails if the caller was killed.
                drop(tokio::task::spawn_blocking(move || answer(&api, stream.into_std()?)).await);
            }
        });
        Ok(Kubectl { port })
    }

    /// Makes this the only kubectl that a program can find.
    pub(crate) fn offer_to(&self, command: &mut Command) {
        command
            .env_clear()
            .env("PATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/takeover/bin"));
        command.env("REHEARSAL_PORT", self.port.to_string());
    }
}

fn answer(api: &Mutex<Api>, mut stream: TcpStream) -> Result<()> {
    stream.set_nonblocking(false)?;
    let mut words = BufReader::new(&stream).split(0);
    let mut next = || anyhow::Ok(String::from_utf8(words.next().context("the call is cut")??)?);
    let count: usize = next()?.parse()?;
    let arguments = (0..count).map(|_| next()).collect::<Result<Vec<_>>>()?;
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match run(api, &arguments, &next()?) {
        Ok(output) => write!(stream, "\n{output}")?,
        Err(error) => writeln!(stream, "Error from server {error:#}")?,
    }
    Ok(())
}

fn run(api: &Mutex<Api>, arguments: &[&str], input: &str) -> Result<String> {
    let kind = |name: &str| Kind::find(|[.., plural]| name.split('.').next() == Some(plural));
    match *arguments {
        ["get", kinds, "-A", "-o", "json"] => {
            let mut all = Vec::new();
            // Not a snapshot: objects change between two kinds.
            for name in kinds.split(',') {
                let api = api.lock();
                all.extend(api.all(kind(name)?).values().map(Value::to_string));
                parking_lot::MutexGuard::unlock_fair(api);
            }
            return Ok(format!(
                r#"{{"apiVersion":"v1","items":[{}],"kind":"List"}}"#,
                all.join(",")
            ));
        }
        // The model takes every form of an object.
        ["patch" | "create", .., "--dry-run=server"] => {}
        ["patch", of, name, "-n", namespace, "--type", "merge", "-p", patch] => {
            let patch = serde_json::from_str(patch)?;
            api.lock().patch(kind(of)?, &format!("{namespace}/{name}"), &patch)?;
        }
        ["patch", of, name, "-n", namespace, "--type", "json", "-p", patch] => {
            let operations: Vec<Value> = serde_json::from_str(patch)?;
            api.lock().operate(kind(of)?, &format!("{namespace}/{name}"), &operations)?;
        }
        [verb @ ("create" | "replace"), "-f", "-"] => {
            let input: Value = serde_json::from_str(input)?;
            let objects =
                input["items"].as_array().map_or(std::slice::from_ref(&input), Vec::as_slice);
            // kubectl continues after an error.
            let results: Vec<_> = objects.iter().map(|object| write(api, verb, object)).collect();
            results.into_iter().collect::<Result<()>>()?;
        }
        _ => bail!("(BadRequest): the model does not know {arguments:?}"),
    }
    Ok(String::new())
}

fn write(api: &Mutex<Api>, verb: &str, object: &Value) -> Result<()> {
    let kind =
        Kind::find(|[version, name, _]| object["apiVersion"] == version && object["kind"] == name)?;
    let key = ["namespace", "name"].map(|field| text(&object["metadata"][field])).join("/");
    let change = if verb == "create" { Api::create } else { Api::replace };
    change(&mut api.lock(), kind, &key, object)
}
