//! The manual's Secret for an AWS client, as the only settings of the real boto3, aws-cli 1 and barman.

use std::collections::BTreeMap;
use std::fs;

use k8s_openapi::api::core::v1::Secret;
use routewright_e2e::Result;
use routewright_e2e::base::sh;
use routewright_e2e::tools::prebuilt::Prebuilt;
use serde_json::{Value, json};

use crate::prebuilt::Demo;

const PAGE: &str = include_str!("../../../docs/src/how-to/keys.md");
/// Each client stores the file `sent`, and a new process reads it into `received`. That process begins with a HEAD.
const ROUND_TRIPS: [&str; 3] = [
    r#"python3 -c 'import boto3; boto3.client("s3").upload_file("sent", "hello", "boto")'
       python3 -c 'import boto3; boto3.client("s3").download_file("hello", "boto", "received")'"#,
    "aws s3 cp sent s3://hello/cli
     aws s3 cp s3://hello/cli received",
    "wal=000000010000000000000001 server=server-$$
     cp sent $wal
     barman-cloud-check-wal-archive s3://hello/backups $server
     barman-cloud-wal-archive s3://hello/backups $server $wal
     barman-cloud-wal-restore s3://hello/backups $server $wal $PWD/received",
];

/// Creates a key with the page's template, and returns the variables that `envFrom` would set.
fn create_key(demo: &Demo) -> BTreeMap<String, String> {
    let block = PAGE
        .split("```")
        .find(|block| block.starts_with("yaml\nsecretTemplate:"))
        .unwrap();
    let mut spec: Value = serde_saphyr::from_str(block.trim_start_matches("yaml")).unwrap();
    spec["clusterRef"] = json!({"name": "garage"});
    spec["bucketPermissions"] = json!([{"bucketRef": {"name": "hello"}, "read": true, "write": true}]);
    let key = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey", "metadata": {"name": "python"}, "spec": spec});
    let file = demo.folder.join("key.json");
    fs::write(&file, key.to_string()).unwrap();
    demo.kubectl(&format!("apply -f {}", file.display()));
    demo.kubectl("wait garagekey/python --for=condition=Ready --timeout=2m");
    let secret: Secret = serde_json::from_str(&demo.kubectl("get secret python -o json")).unwrap();
    let entries = secret.data.unwrap().into_iter();
    entries
        .map(|(name, value)| (name, String::from_utf8(value.0).unwrap()))
        .collect()
}

fn run_client(demo: &Demo, script: &str, variables: &BTreeMap<String, String>) -> Result<String> {
    // Without this entry, a client would call Amazon.
    assert!(variables["AWS_ENDPOINT_URL"].starts_with("http://127.0.0.1:"));
    let clients = Prebuilt::open()?.fetch_python_clients()?;
    let script = format!("echo $$ > sent; rm -f received\n{script}\ncmp sent received");
    let mut shell = sh::command("sh", ["-ec", &script]);
    shell.current_dir(&demo.folder).env_clear().envs(variables);
    shell.env(
        "PATH",
        format!("{}/bin:{}", clients.display(), std::env::var("PATH").unwrap()),
    );
    shell
        .env("PYTHONPATH", clients)
        .env("HOME", &demo.folder)
        .env("AWS_EC2_METADATA_DISABLED", "true");
    sh::run(shell)
}

#[test]
#[ignore = "needs programs from conda-forge, and pip"]
fn the_pages_secret_serves_boto3_aws_cli_and_barman_and_each_needs_its_default_region() {
    // Given the page's Secret, and a copy without its additional entry
    let demo = Demo::keep("clients", "website");
    let variables = create_key(&demo);
    let mut lacking = variables.clone();
    lacking.remove("AWS_DEFAULT_REGION").unwrap();
    // When each client stores and reads a file, then only the copy fails
    for script in ROUND_TRIPS {
        run_client(&demo, script, &variables).unwrap();
        let error = run_client(&demo, script, &lacking).unwrap_err().to_string();
        assert!(error.contains("(400)"), "{error}");
    }
}
