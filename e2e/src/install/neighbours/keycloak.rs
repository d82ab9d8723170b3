//! A Keycloak on loopback, in development mode, with one imported realm. Maven fetches it into the cache of tools.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::backend::processes::Processes;
use crate::base::error::{Error, IoContext, Result};
use crate::base::net::{Answer, request_here};
use crate::base::sh;
use crate::base::token::random_token;
use crate::tools::{Need, Tools, require};

const VERSION: &str = "26.7.3";
const SHA256: &str = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47";
const MAVEN: Need = Need {
    what: "mvn",
    package: "maven",
    hint: "Maven, with Java 17 or newer",
};
/// Keycloak builds itself at its first start.
const START_LIMIT: Duration = Duration::from_secs(900);

/// A running Keycloak. It ends when it is dropped.
pub struct Keycloak {
    _processes: Processes,
    /// Its plain HTTP.
    pub address: SocketAddr,
    password: String,
}

fn fetch_archive() -> Result<PathBuf> {
    let folder = Tools::open()?.root().join("keycloak");
    let archive = folder.join(format!("keycloak-quarkus-dist-{VERSION}.tar.gz"));
    if !archive.exists() {
        let mut maven = sh::command(
            "mvn",
            [
                "-q",
                "-B",
                "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy",
            ],
        );
        maven.arg(format!(
            "-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"
        ));
        maven.arg(format!("-DoutputDirectory={}", folder.display()));
        sh::run(maven)?;
    }
    if hex::encode(Sha256::digest(fs::read(&archive).at("read", &archive)?)) != SHA256 {
        return Err(Error::other(format!(
            "{} has another checksum; delete it",
            archive.display()
        )));
    }
    Ok(archive)
}

impl Keycloak {
    /// Starts Keycloak with the export of a realm, and waits until it answers.
    ///
    /// # Errors
    /// When it cannot be fetched, or does not start.
    pub fn start(realm: &Value) -> Result<Self> {
        require(&[MAVEN])?;
        let (processes, password) = (Processes::new()?, random_token()?);
        let (folder, address) = (processes.folder(), processes.take_address()?);
        let mut tar = sh::command("tar", ["--strip-components=1", "-xzf"]);
        tar.arg(fetch_archive()?).current_dir(folder);
        sh::run(tar)?;
        fs::create_dir_all(folder.join("data/import")).at("create", "data/import")?;
        processes.write("data/import/realm.json", &realm.to_string())?;
        let flags = format!(
            "start-dev --import-realm --http-host=127.0.0.1 --http-port={}",
            address.port()
        );
        let mut command = sh::command(folder.join("bin/kc.sh"), flags.split(' '));
        command.envs(
            ["PATH", "JAVA_HOME"]
                .into_iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        );
        command.env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
        command.env("KC_BOOTSTRAP_ADMIN_USERNAME", "admin");
        processes.start("keycloak", command.env("KC_BOOTSTRAP_ADMIN_PASSWORD", &password))?;
        let log = folder.join("keycloak.log");
        let keycloak = Self {
            _processes: processes,
            address,
            password,
        };
        sh::wait_for("Keycloak", START_LIMIT, Duration::from_secs(1), || {
            let token = keycloak.log_in("master", "admin-cli", "admin", &keycloak.password);
            token.map_err(|error| {
                format!(
                    "{error}\n{}",
                    sh::tail(&fs::read_to_string(&log).unwrap_or_default(), 15)
                )
            })
        })?;
        Ok(keycloak)
    }

    fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Result<Answer> {
        let host = self.address.to_string();
        let headers = [&[("Host", host.as_str())], headers].concat();
        let answer = request_here(self.address, method, path, &headers, body.as_bytes())?;
        if answer.status >= 300 {
            return Err(Error::other(format!(
                "{method} {path}: {} {}",
                answer.status,
                answer.text()
            )));
        }
        Ok(answer)
    }

    /// Returns the access token of a user. The words must need no escaping.
    ///
    /// # Errors
    /// When Keycloak refuses.
    pub fn log_in(&self, realm: &str, client: &str, user: &str, password: &str) -> Result<String> {
        let form = format!("grant_type=password&client_id={client}&username={user}&password={password}");
        let path = format!("/realms/{realm}/protocol/openid-connect/token");
        let answer = self.send(
            "POST",
            &path,
            &[("Content-Type", "application/x-www-form-urlencoded")],
            &form,
        )?;
        let tokens: Value = serde_json::from_str(&answer.text()).unwrap_or_default();
        let token = tokens.get("access_token").and_then(Value::as_str);
        token
            .map(str::to_owned)
            .ok_or_else(|| Error::other("Keycloak sent no access token"))
    }

    /// Calls the admin API below `/admin/realms`. Returns null for an empty answer.
    ///
    /// # Errors
    /// When Keycloak refuses.
    pub fn administer(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let bearer = format!(
            "Bearer {}",
            self.log_in("master", "admin-cli", "admin", &self.password)?
        );
        let headers = [
            ("Authorization", bearer.as_str()),
            ("Content-Type", "application/json"),
        ];
        let body = body.map(Value::to_string).unwrap_or_default();
        let answer = self.send(method, &format!("/admin/realms{path}"), &headers, &body)?;
        Ok(serde_json::from_str(&answer.text()).unwrap_or_default())
    }
}
