//! Headless Chromium, driven through chromedriver (W3C WebDriver).

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The key under which the protocol names an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// For a page to load, and for an element to appear.
const PAGE_TIMEOUT_MS: u64 = 120_000;
const FLAGS: [&str; 7] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    // Chromium ends when this pipe closes, also if chromedriver is killed.
    "--remote-debugging-pipe",
];

/// A browser with a new profile. It ends with this value.
pub(super) struct Chromium {
    driver: Child,
    /// The URL of the WebDriver session.
    session: String,
    _home: TempDir,
}

impl Chromium {
    pub(super) fn start(address: SocketAddr) -> Result<Self> {
        let (home, mut command) = (tempfile::tempdir()?, Command::new("chromedriver"));
        command.arg(format!("--port={}", address.port())).env("HOME", home.path()).env("TMPDIR", home.path());
        let driver = super::without_dbus(&mut command, home.path()).stdout(Stdio::null()).spawn()?;
        let mut browser = Self { driver, session: format!("http://{address}/session"), _home: home };
        // The retries wait until chromedriver listens.
        Command::new("curl")
            .args(["-s", "--retry-connrefused", "--retry", "6", &format!("http://{address}/status")])
            .output()?;
        let mut flags = FLAGS.to_vec();
        // Chromium refuses to start its sandbox as root.
        flags.extend(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let timeouts = json!({"implicit": PAGE_TIMEOUT_MS, "pageLoad": PAGE_TIMEOUT_MS});
        let wanted = json!({"acceptInsecureCerts": true, "timeouts": timeouts, "goog:chromeOptions": {"args": flags}});
        let created = browser.post("", &json!({"capabilities": {"alwaysMatch": wanted}}))?;
        browser.session += &format!("/{}", created["sessionId"].as_str().context("a session has an id")?);
        Ok(browser)
    }

    /// Opens a page without the cookies of earlier ones.
    pub(super) fn visit(&self, url: &str) -> Result<()> {
        self.post("/goog/cdp/execute", &json!({"cmd": "Network.clearBrowserCookies", "params": {}}))?;
        self.post("/url", &json!({"url": url})).map(drop)
    }

    /// Gives every later request this header.
    pub(super) fn send_header(&self, name: &str, value: &str) -> Result<()> {
        self.post("/goog/cdp/execute", &json!({"cmd": "Network.enable", "params": {}}))?;
        let headers = json!({"headers": {name: value}});
        self.post("/goog/cdp/execute", &json!({"cmd": "Network.setExtraHTTPHeaders", "params": headers})).map(drop)
    }

    /// The value of an expression in the page.
    pub(super) fn evaluate(&self, expression: &str) -> Result<Value> {
        self.post("/execute/sync", &json!({"script": format!("return {expression}"), "args": []}))
    }

    pub(super) fn reload(&self) -> Result<()> {
        self.post("/refresh", &json!({})).map(drop)
    }

    /// Presses the button whose text begins so.
    pub(super) fn press(&self, text: &str) -> Result<()> {
        self.post(&format!("{}/click", self.find(&format!("//button[starts-with(., '{text}')]"))?), &json!({}))
            .map(drop)
    }

    pub(super) fn fill(&self, field: &str, text: &str) -> Result<()> {
        let element = self.find(&format!("//input[@name='{field}']"))?;
        self.post(&format!("{element}/value"), &json!({"text": text})).map(drop)
    }

    /// Presses the first button that submits a form.
    pub(super) fn submit(&self) -> Result<()> {
        self.post(&format!("{}/click", self.find("//*[@type='submit']")?), &json!({})).map(drop)
    }

    pub(super) fn await_text(&self, text: &str) -> Result<()> {
        self.find(&format!("//body[contains(., '{text}')]")).map(drop)
    }

    /// Waits for an element, and returns its path in the session. The error has the text of the page.
    fn find(&self, xpath: &str) -> Result<String> {
        let page = || self.evaluate("document.body.innerText");
        let found = self.post("/element", &json!({"using": "xpath", "value": xpath}));
        let found = found.with_context(|| format!("{xpath} in the page {:?}", page()))?;
        Ok(format!("/element/{}", found[ELEMENT].as_str().context("an element has an id")?))
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--max-time", "150", "--data", &body.to_string()]);
        let output = curl.arg(format!("{}{path}", self.session)).output()?;
        ensure!(output.status.success(), "{path}: {}", String::from_utf8_lossy(&output.stderr));
        let value = serde_json::from_slice::<Value>(&output.stdout)?["value"].take();
        ensure!(value["error"].is_null(), "{path}: {}", value["message"]);
        Ok(value)
    }
}

impl Drop for Chromium {
    fn drop(&mut self) {
        drop(Command::new("curl").args(["-s", "--max-time", "30", "-X", "DELETE", &self.session]).output());
        drop(self.driver.kill().and_then(|()| self.driver.wait()));
    }
}
