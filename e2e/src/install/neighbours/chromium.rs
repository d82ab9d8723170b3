//! A Chromium that a test types into, through ChromeDriver.

use std::time::Duration;

use serde_json::{Value, json};

use crate::backend::processes::Processes;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::tools::{Need, require};

const DRIVER: Need = Need {
    what: "chromedriver",
    package: "chromium-driver",
    hint: "the driver of the browser",
};
const LIMIT: Duration = Duration::from_secs(180);

/// A browser with an empty profile. It ends when it is dropped.
pub struct Chromium {
    _processes: Processes,
    /// The URL of its session.
    session: String,
}

/// Sends a command of WebDriver, and returns its value.
async fn send(url: &str, body: Value) -> Result<Value> {
    let explain = |error: reqwest::Error| Error::other(format!("ChromeDriver: {error}"));
    let client = reqwest::Client::builder().no_proxy().timeout(LIMIT).build();
    let request = client.map_err(explain)?.post(url).body(body.to_string());
    let answer = request.send().await.map_err(explain)?;
    let (status, text) = (answer.status(), answer.text().await.map_err(explain)?);
    let whole: Value = serde_json::from_str(&text).unwrap_or_default();
    let value = whole.get("value").filter(|_| status.is_success()).cloned();
    value.ok_or_else(|| Error::other(format!("{url}: {text:.400}")))
}

impl Chromium {
    /// Starts the browser with these flags.
    ///
    /// # Errors
    /// When it is missing, or does not start.
    pub async fn start(mut flags: Vec<String>) -> Result<Self> {
        require(&[DRIVER])?;
        let processes = Processes::new()?;
        let address = processes.take_address()?;
        let mut driver = sh::command(DRIVER.what, [format!("--port={}", address.port())]);
        driver.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        processes.start(DRIVER.what, &driver)?;
        processes.wait_for("ChromeDriver", || {
            std::net::TcpStream::connect(address).at("connect to", address.to_string())
        })?;
        flags.push(format!(
            "--user-data-dir={}/profile",
            processes.folder().display()
        ));
        let wanted = json!({"goog:chromeOptions": {"args": flags}, "timeouts": {"implicit": 60_000}});
        let url = format!("http://{address}/session");
        let created = send(&url, json!({"capabilities": {"alwaysMatch": wanted}})).await?;
        let id = created
            .get("sessionId")
            .and_then(Value::as_str)
            .unwrap_or_default();
        Ok(Self {
            _processes: processes,
            session: format!("{url}/{id}"),
        })
    }

    async fn command(&self, path: &str, body: Value) -> Result<Value> {
        send(&format!("{}/{path}", self.session), body).await
    }

    /// Follows a link.
    ///
    /// # Errors
    /// When the page does not load.
    pub async fn open(&self, url: &str) -> Result<()> {
        self.command("url", json!({"url": url})).await.map(drop)
    }

    /// Types into the field with this name. A newline sends the form.
    ///
    /// # Errors
    /// When the page has no such field.
    pub async fn type_into(&self, name: &str, text: &str) -> Result<()> {
        let selector = json!({"using": "css selector", "value": format!("input[name={name}]")});
        let found = self.command("element", selector).await?;
        let id = found.as_object().and_then(|all| all.values().next()?.as_str());
        let path = format!("element/{}/value", id.unwrap_or_default());
        self.command(&path, json!({"text": text})).await.map(drop)
    }

    /// Returns the value of an expression of JavaScript in the page.
    ///
    /// # Errors
    /// When the expression fails.
    pub async fn evaluate(&self, expression: &str) -> Result<Value> {
        self.command(
            "execute/sync",
            json!({"script": format!("return {expression}"), "args": []}),
        )
        .await
    }
}
