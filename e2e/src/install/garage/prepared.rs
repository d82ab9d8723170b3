//! A Garage on the loopback whose process the caller runs. It may be older than the flag `--single-node`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::{Garage, Place, Ports, config};
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::base::wait::{self, PATIENCE};

impl Garage {
    /// Writes a configuration into `folder`, and returns the command that starts the server.
    pub(crate) fn prepare(
        program: &Path,
        folder: &Path,
        root_domain: &str,
        ports: [u16; 4],
    ) -> Result<(Self, Command)> {
        let [rpc, s3, web, admin] = ports;
        let (ports, token, file) = (
            Ports { rpc, s3, web, admin },
            random_token()?,
            folder.join("garage.toml"),
        );
        let text = config(&folder.display().to_string(), root_domain, "127.0.0.1", ports);
        fs::write(&file, text).at("write", &file)?;
        let mut command = sh::command(program, ["-c"]);
        command.arg(file).arg("server").env("GARAGE_ADMIN_TOKEN", &token);
        command.env(
            "GARAGE_RPC_SECRET",
            format!("{}{}", random_token()?, random_token()?),
        );
        let garage = Self {
            place: Place::Prepared(ports),
            name: "local".to_owned(),
            namespace: String::new(),
            token,
        };
        Ok((garage, command))
    }

    /// Waits until the server answers, and gives it the whole layout.
    pub(crate) async fn assign_only_node(&self) -> Result<()> {
        let status = wait::eventually("Garage's Admin API", PATIENCE, || async {
            let status = self.admin("GET", "/v2/GetClusterStatus", None).await;
            status.map_err(|error| error.to_string())
        })
        .await?;
        let role =
            json!({"id": status.pointer("/nodes/0/id"), "zone": "demo", "capacity": 1 << 30, "tags": []});
        self.admin("POST", "/v2/UpdateClusterLayout", Some(json!({"roles": [role]})))
            .await?;
        self.admin("POST", "/v2/ApplyClusterLayout", Some(json!({"version": 1})))
            .await
            .map(drop)
    }
}
