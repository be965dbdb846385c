//! Headless Chromium, driven through WebDriver.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::process::Process;
use quorate_testbed::wait::until;
use quorate_testbed::{http, ports};
use serde_json::{Value, json};

/// Keys as WebDriver names them.
pub(crate) const ENTER: &str = "\u{e007}";
pub(crate) const HOME: &str = "\u{e011}";
pub(crate) const RIGHT: &str = "\u{e014}";
pub(crate) const DOWN: &str = "\u{e015}";

pub(crate) struct Browser {
    address: String,
    session: String,
    _driver: Process,
    _folder: tempfile::TempDir,
}

impl Browser {
    pub(crate) async fn start() -> Result<Browser> {
        let (folder, port) = (tempfile::tempdir()?, ports::reserve()?.port());
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}")).env("TMPDIR", folder.path());
        let _driver = Process::start(command, &folder.path().join("log"))
            .context("run `scripts/setup.sh test`")?;
        let address = format!("127.0.0.1:{port}");
        until("chromedriver", PATIENCE, async || http::get(&address, "/status").await).await?;
        let mut browser = Browser { address, session: "/session".into(), _driver, _folder: folder };
        // With a pipe, the browser ends when its driver does. It can reach nothing but this machine.
        let args = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--remote-debugging-pipe",
            "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        ];
        let wanted = json!({"goog:chromeOptions": {"args": args}, "goog:loggingPrefs": {"browser": "SEVERE"}});
        let made = browser.post("", json!({"capabilities": {"alwaysMatch": wanted}})).await?;
        browser.session = format!("/session/{}", made["sessionId"].as_str().context("no session")?);
        browser
            .devtools(
                "Browser.grantPermissions",
                json!({"permissions": ["clipboardReadWrite", "clipboardSanitizedWrite"]}),
            )
            .await?;
        Ok(browser)
    }

    async fn post(&self, path: &str, body: Value) -> Result<Value> {
        let (Browser { address, session, .. }, body) = (self, body.to_string());
        let request = http::request("POST", address, &format!("{session}{path}"))?;
        let (code, answer) = http::send(request.body(body.clone()).timeout(2 * PATIENCE)).await?;
        let answer = serde_json::from_str::<Value>(&answer)?["value"].take();
        ensure!(code == 200, "{path} {body}: {}", answer["message"]);
        Ok(answer)
    }

    async fn devtools(&self, cmd: &str, params: Value) -> Result<Value> {
        self.post("/goog/cdp/execute", json!({"cmd": cmd, "params": params})).await
    }

    pub(crate) async fn open(&self, url: &str) -> Result<()> {
        self.post("/url", json!({"url": url})).await.map(drop)
    }

    pub(crate) async fn evaluate(&self, expression: &str) -> Result<Value> {
        self.post("/execute/sync", json!({"script": format!("return {expression}"), "args": []}))
            .await
    }

    /// Acts on the first element that fits. Tries again, because a live screen may just have replaced it.
    async fn act(&self, selector: &str, action: &str, body: Value) -> Result<()> {
        until(selector, PATIENCE, async || {
            let found =
                self.post("/element", json!({"using": "css selector", "value": selector})).await?;
            let id = found
                .as_object()
                .and_then(|found| found.values().next()?.as_str())
                .context("no id")?;
            self.post(&format!("/element/{id}/{action}"), body.clone()).await.map(drop)
        })
        .await
    }

    pub(crate) async fn click(&self, selector: &str) -> Result<()> {
        self.act(selector, "click", json!({})).await
    }

    /// Focuses an element, and types.
    pub(crate) async fn keys(&self, selector: &str, text: &str) -> Result<()> {
        self.act(selector, "value", json!({"text": text})).await
    }

    /// Waits until an element contains a text.
    pub(crate) async fn shows(&self, selector: &str, text: &str) -> Result<()> {
        until(&format!("{text:?} in {selector}"), PATIENCE, async || {
            let shown =
                self.evaluate(&format!("document.querySelector('{selector}').innerText")).await?;
            ensure!(shown.as_str().is_some_and(|shown| shown.contains(text)), "it has {shown}");
            anyhow::Ok(())
        })
        .await
    }

    pub(crate) async fn resize(&self, width: u32, height: u32) -> Result<()> {
        let screen =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", screen).await.map(drop)
    }

    /// Saves the screen as a phone and a desktop show it, one of them dark. Fails if it is wider than they are, or if
    /// the browser has complained, for example about the content security policy.
    pub(crate) async fn photograph(&self, name: &str) -> Result<()> {
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("screenshots");
        std::fs::create_dir_all(&folder)?;
        for (width, height, scheme) in [(390, 1_500, "dark"), (1_440, 900, "light")] {
            self.resize(width, height).await?;
            self.devtools(
                "Emulation.setEmulatedMedia",
                json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]}),
            )
            .await?;
            let picture = self.devtools("Page.captureScreenshot", json!({})).await?;
            std::fs::write(
                folder.join(format!("{name}-{width}.png")),
                BASE64_STANDARD.decode(picture["data"].as_str().context("no picture")?)?,
            )?;
            assert_eq!(
                self.evaluate("document.documentElement.scrollWidth").await?,
                width,
                "{name}"
            );
        }
        assert_eq!(self.post("/se/log", json!({"type": "browser"})).await?, json!([]), "{name}");
        Ok(())
    }
}
