//! `middleware.global.cors`: the headers that Tyk's own CORS gives an answer. Who answers is not decided here.

use serde_json::Value;

use crate::{
    call::Call,
    document::{flag, list},
    headers::{Lines, canonical},
};

/// A backend's header of one of these names is dropped if the gateway has set it.
const EXCLUSIVE: [&str; 6] = [
    "Access-Control-Allow-Credentials",
    "Access-Control-Allow-Headers",
    "Access-Control-Allow-Methods",
    "Access-Control-Allow-Origin",
    "Access-Control-Expose-Headers",
    "Access-Control-Max-Age",
];

/// The CORS settings of an API, with the defaults for empty lists.
#[derive(Debug)]
pub(crate) struct Cors {
    /// In lower case, like `headers`.
    origins: Vec<String>,
    methods: Vec<String>,
    headers: Vec<String>,
    exposed: String,
    credentials: bool,
    max_age: i64,
}

impl Cors {
    pub(crate) fn of(extension: &Value) -> Option<Self> {
        let value = extension
            .pointer("/middleware/global/cors")
            .filter(|value| flag(value, "/enabled"))?;
        let names = |pointer: &str, default: &[&str], spell: fn(&str) -> String| -> Vec<String> {
            let given: Vec<&str> = list(value, pointer).filter_map(Value::as_str).collect();
            let names = if given.is_empty() { default } else { &given };
            names.iter().copied().map(spell).collect()
        };
        let simple_headers = ["accept", "content-type", "x-requested-with"];
        Some(Self {
            origins: names("/allowedOrigins", &["*"], str::to_lowercase),
            methods: names("/allowedMethods", &["GET", "POST", "HEAD"], str::to_owned),
            headers: names("/allowedHeaders", &simple_headers, str::to_lowercase),
            exposed: names("/exposedHeaders", &[], canonical).join(", "),
            credentials: flag(value, "/allowCredentials"),
            max_age: value.get("maxAge").and_then(Value::as_i64).unwrap_or_default(),
        })
    }

    /// Notes the headers for the answer to a request.
    pub(crate) fn note_headers(&self, call: &mut Call) {
        let is_preflight = call.is_preflight();
        let (request, answer) = (&call.headers, &mut call.memory.cors_headers);
        let asked_headers = request.all("Access-Control-Request-Headers");
        let method = if is_preflight {
            let vary = "Origin, Access-Control-Request-Method, Access-Control-Request-Headers";
            answer.add("Vary", vary);
            request.first("Access-Control-Request-Method").unwrap_or_default()
        } else {
            answer.add("Vary", "Origin");
            call.method.to_string()
        };
        let origin = request.first("Origin").unwrap_or_default();
        if !self.allows_origin(&origin.to_lowercase())
            || !(method == "OPTIONS" || self.methods.contains(&method))
            || (is_preflight && !self.allows_headers(&asked_headers))
        {
            return;
        }
        let is_open = self.origins.iter().any(|one| one == "*");
        answer.set("Access-Control-Allow-Origin", if is_open { "*" } else { &origin });
        if self.credentials {
            answer.set("Access-Control-Allow-Credentials", "true");
        }
        if !is_preflight {
            if !self.exposed.is_empty() {
                answer.set("Access-Control-Expose-Headers", &self.exposed);
            }
            return;
        }
        answer.set("Access-Control-Allow-Methods", &method);
        for line in asked_headers.iter().filter(|line| !line.is_empty()) {
            answer.add("Access-Control-Allow-Headers", line);
        }
        if self.max_age != 0 {
            answer.set("Access-Control-Max-Age", &self.max_age.max(0).to_string());
        }
    }

    /// The first `*` of an allowed origin stands for any text.
    fn allows_origin(&self, origin: &str) -> bool {
        let fits = |allowed: &String| match allowed.split_once('*') {
            Some((start, end)) => origin.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => allowed == origin,
        };
        !origin.is_empty() && self.origins.iter().any(fits)
    }

    /// The names must come as a browser sends them: in lower case, sorted, and each once.
    fn allows_headers(&self, lines: &[String]) -> bool {
        let is_listed = |name: &str| self.headers.iter().any(|one| one == name);
        let names = lines.iter().flat_map(|line| line.split(',')).map(str::trim);
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        is_listed("*") || (names.is_sorted_by(|a, b| a < b) && names.into_iter().all(is_listed))
    }
}

/// Returns the headers of a backend's answer behind the gateway's own CORS headers.
pub(crate) fn merge(own: &Lines, mut backend: Lines) -> Lines {
    for name in EXCLUSIVE.into_iter().filter(|name| own.first(name).is_some()) {
        backend.remove(name);
    }
    own.clone().followed_by(backend)
}
