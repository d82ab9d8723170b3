//! API keys: their store, their REST API, and the APIs that they open. Rates and quotas are not modelled.

use std::{
    collections::HashMap,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpStream, ToSocketAddrs as _},
    time::Duration,
};

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{document, gateway::Request, handle::Shared, reply::Reply};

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
    fn ask(&self, command: &[&str]) -> io::Result<String> {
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
pub(crate) fn write(shared: &Shared, chosen: Option<&str>, body: &[u8]) -> Reply {
    let Some(session) = serde_json::from_slice::<Value>(body)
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
    // Tyk allows a key for every API only with a setting that is off by default.
    let is_stored = !list_apis(shared, &session).is_empty()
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

fn list_apis(shared: &Shared, session: &Value) -> Vec<String> {
    let policies = list_policies(shared, session);
    let rights = policies
        .iter()
        .chain([session])
        .filter_map(|holder| holder.get("access_rights")?.as_object());
    rights.flat_map(|rights| rights.keys().cloned()).collect()
}

/// Whether a key opens an API now.
pub(crate) fn opens(shared: &Shared, key: &str, api: &str) -> bool {
    load(shared, &hash(key)).is_some_and(|session| {
        let end = session
            .get("expires")
            .and_then(Value::as_i64)
            .filter(|end| *end > 0);
        end.is_none_or(|end| end > Timestamp::now().as_second())
            && !list_policies(shared, &session)
                .iter()
                .any(|policy| document::flag(policy, "/is_inactive"))
            && list_apis(shared, &session).iter().any(|id| id == api)
    })
}
