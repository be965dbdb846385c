//! A program `kubectl` that passes its calls to the test.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};
use parking_lot::MutexGuard;
use serde_json::Value;
use tokio::net::TcpListener;

use super::api::{Kind, Shared};

/// The program. Its server is on loopback, and ends with the test.
pub struct Kubectl {
    folder: tempfile::TempDir,
}

impl Kubectl {
    /// Starts the server, and writes the program.
    pub async fn serve(api: Shared) -> Result<Kubectl> {
        let (listener, folder) = (TcpListener::bind("127.0.0.1:0").await?, tempfile::tempdir()?);
        let (port, program) = (listener.local_addr()?.port(), folder.path().join("kubectl"));
        std::fs::write(&program, include_str!("kubectl.sh").replace("@PORT@", &port.to_string()))?;
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755))?;
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let api = api.clone();
                // This fails if the caller was killed.
                drop(tokio::task::spawn_blocking(move || answer(&api, stream.into_std()?)).await);
            }
        });
        Ok(Kubectl { folder })
    }

    /// The folder of the program, for `PATH`.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Makes this the only kubectl that a program can find.
    pub fn offer_to(&self, command: &mut Command) {
        command.env_clear().env("PATH", self.folder());
    }
}

fn answer(api: &Shared, mut stream: TcpStream) -> Result<()> {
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

fn run(api: &Shared, arguments: &[&str], input: &str) -> Result<String> {
    let kind = |name: &str| Kind::find(|[.., plural]| name.split('.').next() == Some(plural));
    match *arguments {
        ["get", kinds, "-A", "-o", "json"] => {
            let mut all = Vec::new();
            // Not a snapshot: objects change between two kinds.
            for name in kinds.split(',') {
                let api = api.lock();
                all.extend(api.all(kind(name)?).values().map(Value::to_string));
                MutexGuard::unlock_fair(api);
            }
            return Ok(format!(
                r#"{{"apiVersion":"v1","items":[{}],"kind":"List"}}"#,
                all.join(",")
            ));
        }
        ["patch", .., patch, "--dry-run=server"] => {
            api.lock().admit(&serde_json::from_str(patch)?)?
        }
        ["patch", of, name, "-n", namespace, "--type", "merge", "-p", patch] => {
            let patch = serde_json::from_str(patch)?;
            api.lock().patch(kind(of)?, &format!("{namespace}/{name}"), &patch)?;
        }
        ["patch", of, name, "-n", namespace, "--type", "json", "-p", patch] => {
            let operations = serde_json::from_str(patch)?;
            api.lock().operate(kind(of)?, &format!("{namespace}/{name}"), &operations)?;
        }
        [verb @ ("create" | "replace"), "-f", "-"]
        | ["create", "-f", "-", verb @ "--dry-run=server"] => {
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

fn write(api: &Shared, verb: &str, object: &Value) -> Result<()> {
    let (kind, key) = Kind::of(object)?;
    match verb {
        "create" => api.lock().create(kind, &key, object),
        "replace" => api.lock().replace(kind, &key, object),
        _dry_run => api.lock().admit(object),
    }
}
