//! Runs `routewright translate`, and reads the documents and statuses that it prints.

use std::{
    collections::BTreeMap,
    io::Write as _,
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use super::scenario::Scenario;

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn format_key(object: &Value) -> String {
    let metadata = &object["metadata"];
    format!("{}/{}", text(&metadata["namespace"]), text(&metadata["name"]))
}

fn format_title(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), format_key(object))
}

pub(super) struct Translation {
    /// By API id.
    pub(super) documents: BTreeMap<String, Value>,
    /// Those of filters.
    pub(super) policies: Vec<Value>,
    /// API ids by `namespace/name` of the route.
    ids: BTreeMap<String, Vec<String>>,
    /// By `Kind namespace/name`. A route has the conditions of all its parents.
    conditions: BTreeMap<String, Vec<Value>>,
}

impl Translation {
    /// The error is the program's standard error, if it could not read the input.
    pub(super) fn run(objects: &[Value], extensions: &str) -> Result<Self, String> {
        let program = std::env::var_os("ROUTEWRIGHT_BINARY").filter(|path| !path.is_empty());
        let mut child = Command::new(program.unwrap_or_else(|| env!("CARGO_BIN_EXE_routewright").into()))
            .args(["translate", "-o", "json", "-f", "-"])
            .args((!extensions.is_empty()).then(|| format!("--extensions={extensions}")))
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let input = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        if !matches!(output.status.code(), Some(0 | 1)) {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        // The test has no cluster DNS, and these backends are reached by name.
        let printed = String::from_utf8(output.stdout).unwrap();
        let mut printed: Value = printed
            .replace("rpc.red.svc.cluster.local", "127.0.0.1")
            .replace("safe.red.svc.cluster.local", "127.0.0.1")
            .parse()
            .unwrap();
        let (mut documents, mut ids) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for api in printed["apis"].as_array_mut().unwrap() {
            let id = text(&api["id"]).to_owned();
            ids.entry(text(&api["route"]).to_owned())
                .or_default()
                .push(id.clone());
            documents.insert(id, api["document"].take());
        }
        let shared = items(&printed["sharedApis"]);
        documents.extend(shared.map(|api| (text(&api["id"]).to_owned(), api["document"].clone())));
        let read_conditions = |object: &Value| {
            let holders = items(&object["status"]["parents"]).chain([&object["status"]]);
            let conditions = holders.flat_map(|holder| items(&holder["conditions"]));
            (format_title(object), conditions.cloned().collect())
        };
        let conditions = items(&printed["statuses"]).map(read_conditions).collect();
        Ok(Self {
            documents,
            policies: items(&printed["policies"]).cloned().collect(),
            ids,
            conditions,
        })
    }

    pub(super) fn list_ids(&self, route: &Value) -> &[String] {
        self.ids.get(&format_key(route)).map_or(&[], Vec::as_slice)
    }

    fn list_conditions(&self, key: &str) -> &[Value] {
        self.conditions
            .get(key)
            .unwrap_or_else(|| panic!("{key} has no status"))
    }

    pub(super) fn is_class_accepted(&self) -> bool {
        let is_accepted = |one: &Value| one["type"] == "Accepted" && one["status"] == "True";
        self.list_conditions("GatewayClass /tyk").iter().any(is_accepted)
    }

    /// Returns the reason and message if a status refuses the route or this rule of it.
    pub(super) fn find_refusal(
        &self,
        scenario: &Scenario,
        route: usize,
        rule: Option<usize>,
    ) -> Option<String> {
        let own = self.list_conditions(&format_title(&scenario.routes[route]));
        let attached = match scenario.definition {
            Some(_) if route == 0 => {
                self.list_conditions(&format!("TykOasApiDefinition red/{}", scenario.label))
            }
            _ => &[],
        };
        let refuses = |one: &&Value| match (text(&one["type"]), text(&one["status"])) {
            ("Accepted" | "ResolvedRefs", "False") => true,
            ("PartiallyInvalid", "True") => {
                let message = text(&one["message"]);
                let names_rule = rule.is_some_and(|rule| message.contains(&format!("Dropped Rule {rule}:")));
                names_rule || !message.contains("Dropped Rule ")
            }
            _ => false,
        };
        let found = own.iter().chain(attached).find(refuses)?;
        let message = text(&found["message"]).replace(&scenario.label, "NAME");
        Some(format!("{}: {message:.150}", text(&found["reason"])))
    }

    /// Lists the names in the condition `routewright.dev/Limited`, whose message is `Name: sentence; Name: sentence`.
    pub(super) fn list_limits(&self, route: &Value) -> Vec<&str> {
        let conditions = self.list_conditions(&format_title(route)).iter();
        let limited =
            conditions.filter(|one| one["type"] == "routewright.dev/Limited" && one["status"] == "True");
        let entries = limited.flat_map(|one| text(&one["message"]).split("; "));
        entries
            .filter_map(|entry| Some(entry.split_once(": ")?.0))
            .collect()
    }
}
