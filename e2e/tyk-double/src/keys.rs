//! API keys: their store, their REST API, and the clients that they and tokens stand for. `limits` counts requests.

use std::{
    collections::HashMap,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpStream, ToSocketAddrs as _},
    time::Duration,
};

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{document, gateway::Request, handle::Shared, limits, reply::Reply};

/// The sessions by the hashes of their keys, in a stand-in without Redis.
pub(crate) type Sessions = HashMap<String, Value>;

/// A Redis in which several stand-ins share their keys.
#[derive(Clone)]
pub(crate) struct KeyRedis {
    pub(crate) address: String,
    pub(crate) password: String,
}

impl KeyRedis {
    /// Sends one command, and returns the text or the number of its reply; an empty text for nil.
    pub(crate) fn ask(&self, command: &[&str]) -> io::Result<String> {
        let patience = Duration::from_secs(1);
        let address = self
            .address
            .to_socket_addrs()?
            .next()
            .ok_or(io::ErrorKind::NotFound)?;
        let mut socket = TcpStream::connect_timeout(&address, patience)?;
        socket.set_read_timeout(Some(patience))?;
        let encode = |words: &[&str]| {
            let parts = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
            format!("*{}\r\n{}", words.len(), parts.collect::<String>())
        };
        socket.write_all(
            [encode(&["AUTH", &self.password]), encode(command)]
                .concat()
                .as_bytes(),
        )?;
        let mut reader = BufReader::new(socket);
        let line = reader
            .by_ref()
            .lines()
            .nth(1)
            .ok_or(io::ErrorKind::UnexpectedEof)??;
        match line.split_at_checked(1) {
            Some(("$", "-1")) => Ok(String::new()),
            Some(("$", _)) => reader.lines().next().unwrap_or(Ok(String::new())),
            Some(("+" | ":", text)) => Ok(text.to_owned()),
            _ => Err(io::Error::other(line)),
        }
    }
}

fn hash(key: &str) -> String {
    hex::encode(Sha256::digest(key))
}

fn load(shared: &Shared, hash: &str) -> Option<Value> {
    match &shared.settings.redis {
        Some(redis) => serde_json::from_str(&redis.ask(&["GET", hash]).ok()?).ok(),
        None => shared.state().keys.get(hash).cloned(),
    }
}

/// Returns the hash that a request names, by itself or by its key.
fn find_hash(request: &Request, name: &str) -> String {
    match request.query.contains_key("hashed") {
        true => name.to_owned(),
        false => hash(name),
    }
}

/// Stores a key for the APIs that the body names, loaded or not, or for policies of which one is loaded.
pub(crate) fn write(shared: &Shared, request: &Request, chosen: Option<&str>) -> Reply {
    let Some(session) = serde_json::from_slice::<Value>(&request.body)
        .ok()
        .filter(Value::is_object)
    else {
        return Reply::error(400, "Request malformed");
    };
    let generate = || {
        format!(
            "{}{:032x}",
            document::text(&session, "/org_id"),
            shared.state().fresh()
        )
    };
    let key = chosen.map_or_else(generate, str::to_owned);
    let client = Client::of(shared, hash(&key), session.clone());
    if !request.query.contains_key("suppress_reset") {
        limits::reset_quotas(shared, &client.hash, &client.policies);
    }
    // Tyk stores the metadata of the policies with the key.
    let mut session = session;
    if let Some(fields) = session.as_object_mut() {
        fields.insert("meta_data".to_owned(), client.merge_metadata().into());
    }
    // Tyk allows a key for every API only with a setting that is off by default.
    let is_stored = client.list_apis().next().is_some()
        && match &shared.settings.redis {
            Some(redis) => redis.ask(&["SET", &hash(&key), &session.to_string()]).is_ok(),
            None => {
                shared.state().keys.insert(hash(&key), session);
                true
            }
        };
    match is_stored {
        true => Reply::json(
            200,
            json!({"key": key, "key_hash": hash(&key), "status": "ok", "action": "added"}),
        ),
        false => Reply::error(500, "Failed to create key, ensure security settings are correct."),
    }
}

pub(crate) fn read(shared: &Shared, request: &Request, name: &str) -> Reply {
    match load(shared, &find_hash(request, name)) {
        Some(mut session) => {
            // Tyk leaves out an end of 0.
            session
                .as_object_mut()
                .into_iter()
                .for_each(|fields| fields.retain(|name, value| name != "expires" || *value != 0));
            Reply::json(200, session)
        }
        None => Reply::error(404, "Key not found"),
    }
}

pub(crate) fn delete(shared: &Shared, request: &Request, name: &str) -> Reply {
    let hash = find_hash(request, name);
    if let Some(session) = load(shared, &hash) {
        limits::reset_quotas(shared, &hash, &list_policies(shared, &session));
    }
    let was_there = match &shared.settings.redis {
        Some(redis) => redis.ask(&["DEL", &hash]).is_ok_and(|count| count == "1"),
        None => shared.state().keys.remove(&hash).is_some(),
    };
    match was_there {
        true => Reply::json(200, json!({"key": name, "status": "ok", "action": "deleted"})),
        false => Reply::error(404, "There is no such key found"),
    }
}

fn list_policies(shared: &Shared, session: &Value) -> Vec<Value> {
    let ids = session
        .get("apply_policies")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let state = shared.state();
    ids.filter_map(|id| state.policies.loaded.get(id.as_str()?).cloned())
        .collect()
}

/// The holder of a key, or the subject of a token.
pub(crate) struct Client {
    pub(crate) hash: String,
    session: Value,
    /// Those of its policies that are loaded.
    pub(crate) policies: Vec<Value>,
}

impl Client {
    fn of(shared: &Shared, hash: String, session: Value) -> Self {
        let policies = list_policies(shared, &session);
        Self {
            hash,
            session,
            policies,
        }
    }

    pub(crate) fn of_key(shared: &Shared, key: &str) -> Option<Self> {
        let hash = hash(key);
        let session = load(shared, &hash)?;
        Some(Self::of(shared, hash, session))
    }

    /// A subject is the same client in every API.
    pub(crate) fn of_subject(shared: &Shared, subject: &str, policies: &[&str]) -> Self {
        Self::of(
            shared,
            hash(&format!("subject {subject}")),
            json!({"apply_policies": policies}),
        )
    }

    fn list_parts(&self, field: &'static str) -> impl Iterator<Item = (&String, &Value)> {
        let holders = [&self.session].into_iter().chain(&self.policies);
        holders
            .filter_map(move |holder| holder.get(field)?.as_object())
            .flatten()
    }

    fn list_apis(&self) -> impl Iterator<Item = &String> {
        self.list_parts("access_rights").map(|(id, _)| id)
    }

    /// Returns the metadata of the session, overwritten by that of its policies.
    pub(crate) fn merge_metadata(&self) -> Map<String, Value> {
        self.list_parts("meta_data")
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect()
    }

    /// Whether the client may use an API now.
    pub(crate) fn opens(&self, api: &str) -> bool {
        let end = self.session.get("expires").and_then(Value::as_i64);
        end.is_none_or(|end| end <= 0 || end > Timestamp::now().as_second())
            && !self
                .policies
                .iter()
                .any(|policy| document::flag(policy, "/is_inactive"))
            && self.list_apis().any(|id| id == api)
    }
}
