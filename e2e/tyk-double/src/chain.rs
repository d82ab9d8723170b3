//! The way of a request through one API after another, up to an answer of the gateway or a call to a backend. No I/O.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Method, Response, StatusCode};

use crate::{
    compiled_api::{Operation, Program},
    data_plane::Plane,
    headers::{Changes, Lines},
    state::Api,
    switches::Switches,
    url::Url,
    variables::Variables,
};

/// Message of most failures on the way to a backend.
pub(crate) const PROXY_FAILED: &str = "There was a problem proxying the request";
/// Ends a circle of `tyk://` upstreams or versions. A real gateway has no such limit.
const MOST_APIS: usize = 32;

/// The parts of the gateway that a request depends on.
pub(crate) struct Surroundings<'a> {
    pub(crate) plane: &'a Plane,
    pub(crate) switches: Switches,
    pub(crate) environment: &'a BTreeMap<String, String>,
    /// Whether a token (first) opens an API (second).
    pub(crate) opens: &'a (dyn Fn(&str, &str) -> bool + Sync),
}

/// A request as the APIs see and change it.
pub(crate) struct Call {
    pub(crate) peer: IpAddr,
    pub(crate) method: Method,
    pub(crate) host: String,
    pub(crate) url: Url,
    pub(crate) headers: Lines,
    pub(crate) body: Bytes,
    pub(crate) memory: Memory,
}

/// State that stays with a request from one API to the next.
#[derive(Default)]
pub(crate) struct Memory {
    variables: Variables,
    /// The first versioned API reads the name; later ones use the same name.
    version: Option<String>,
    /// An operation had `ignoreAuthentication`, which also opens all later APIs.
    open: bool,
    /// A rewrite named another host.
    absolute: bool,
    /// The path before the last rewrite. It selects the operation that changes the response.
    path_before_rewrite: Option<String>,
}

/// The end of the way.
pub(crate) enum Outcome {
    Answer(Response<Bytes>),
    Forward(Box<Forward>),
}

/// A call to a backend.
pub(crate) struct Forward {
    /// The last API, whose error overrides apply.
    pub(crate) program: Arc<Program>,
    /// The request as the backend gets it; its URL is absolute.
    pub(crate) call: Call,
    pub(crate) timeout: Option<Duration>,
    /// The client asks for another protocol, and the gateway passes that on.
    pub(crate) upgrades: bool,
    pub(crate) response_changes: Vec<Changes>,
}

/// The result of one API.
enum Step<'a> {
    Next(&'a Api),
    Mock(Response<Bytes>),
    Backend(Vec<Changes>, Option<Duration>),
}

/// Status and message of an error of the gateway.
type Refusal = (u16, &'static str);

pub(crate) fn route<'a>(around: &'a Surroundings<'a>, mut api: &'a Api, mut call: Call) -> Outcome {
    for _ in 0..MOST_APIS {
        let program = api.program(around.switches);
        let visit = Visit { around, api, program };
        let outcome = match visit.run(&mut call) {
            Ok(Step::Next(next)) => {
                api = next;
                continue;
            }
            Ok(Step::Mock(response)) => Ok(Outcome::Answer(response)),
            Ok(Step::Backend(changes, timeout)) => visit.forward(call, changes, timeout),
            Err(refusal) => Err(refusal),
        };
        return outcome.unwrap_or_else(|(status, message)| Outcome::Answer(error(program, status, message)));
    }
    Outcome::Answer(error(api.program(around.switches), 500, "Loop level too deep"))
}

/// Builds an error of the gateway, as the document wants it to look.
pub(crate) fn error(program: &Program, status: u16, message: &str) -> Response<Bytes> {
    let mut overrides = program.overrides.iter();
    match overrides.find(|one| one.of == status && one.message.is_match(message)) {
        Some(found) => response(found.status, lines(&found.headers), &found.body),
        None => {
            let mut headers = Lines::default();
            headers.set("Content-Type", "application/json");
            // Tyk escapes for JavaScript, although JSON has no such escape.
            let message = message.replace('\'', "\\'");
            response(status, headers, &format!("{{\n    \"error\": \"{message}\"\n}}"))
        }
    }
}

pub(crate) fn response(status: u16, headers: Lines, body: &str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body.to_owned()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    *response.headers_mut() = headers.into_map();
    response
}

fn lines(pairs: &[(String, String)]) -> Lines {
    let mut lines = Lines::default();
    for (name, value) in pairs {
        lines.set(name, value);
    }
    lines
}

/// Changes the headers of a backend's answer or of a mock.
pub(crate) fn finish(around: &Surroundings<'_>, memory: &Memory, changes: &[Changes], headers: &mut Lines) {
    for change in changes {
        apply(around, memory, change, headers);
    }
    headers.remove_hop_by_hop();
    for name in ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"] {
        headers.set(name, "0");
    }
}

fn apply(around: &Surroundings<'_>, memory: &Memory, changes: &Changes, headers: &mut Lines) {
    let expand = |value: &str| memory.variables.expand(value, around.environment, false);
    headers.apply(changes, around.switches.raw_header_names, expand);
}

/// One API at work on a request.
struct Visit<'a> {
    around: &'a Surroundings<'a>,
    api: &'a Api,
    program: &'a Arc<Program>,
}

impl<'a> Visit<'a> {
    /// Runs the middleware in Tyk's order.
    fn run(&self, call: &mut Call) -> Result<Step<'a>, Refusal> {
        if let Some(version) = self.version(call)? {
            self.strip(call);
            return Ok(Step::Next(version));
        }
        self.check_lists(call)?;
        if self.program.context_variables {
            call.memory.variables = Variables::of(&call.host, &call.url, &call.headers, &form_of(call));
        }
        self.authenticate(call)?;
        let meant = self.operations(&call.method, &self.api.listen.strip(&call.url.path));
        // Under a template Tyk does not find the operation's schema, and lets the request pass.
        if let Some(validation) = meant.iter().find_map(|one| one.validation.as_ref())
            && !self.api.listen.is_template()
            && !validation.accepts(&call.body)
        {
            return Err((
                validation.status,
                "request body has an error: doesn't match the schema",
            ));
        }
        let own = meant.iter().find_map(|one| one.request.as_ref());
        for changes in self.program.request.iter().chain(own) {
            apply(self.around, &call.memory, changes, &mut call.headers);
        }
        let rewritten = self.rewrite(call, &meant);
        let changes = self.response_changes(call);
        if let Some(mock) = meant.iter().find_map(|one| one.mock.as_ref()) {
            let mut headers = lines(&mock.headers);
            finish(self.around, &call.memory, &changes, &mut headers);
            return Ok(Step::Mock(response(mock.status, headers, &mock.body)));
        }
        if let Some(url) = rewritten {
            call.url = url;
        }
        if let Some(method) = meant.iter().find_map(|one| one.to_method.as_ref()?.parse().ok()) {
            call.method = method;
        }
        if let Some(next) = self.inner_api(call)? {
            return Ok(Step::Next(next));
        }
        let timeout = meant.iter().find_map(|one| one.timeout);
        Ok(Step::Backend(changes, timeout.or(self.program.timeout)))
    }

    /// Returns the operations that match a path with or without the listen path, in Tyk's order.
    fn operations(&self, method: &Method, path: &str) -> Vec<&'a Operation> {
        let stripped = self.api.listen.strip(path);
        let all = self.program.operations.iter();
        all.filter(|one| one.matches(method.as_str(), path, &stripped))
            .collect()
    }

    fn strip(&self, call: &mut Call) {
        if self.program.strip {
            call.url.edit_path(|path| self.api.listen.strip(path));
        }
    }

    /// Returns the API of another version. No other middleware of the versioned API runs then.
    fn version(&self, call: &mut Call) -> Result<Option<&'a Api>, Refusal> {
        let Some(versions) = &self.program.versions else {
            return Ok(None);
        };
        let read = || versions.take_name(&self.api.listen, &mut call.url, &mut call.headers);
        let name = call.memory.version.get_or_insert_with(read);
        versions.choose(name, |id| self.around.plane.by_id(id).map(Arc::as_ref))
    }

    /// Open operations come first, then blocked ones, then allowed ones.
    fn check_lists(&self, call: &mut Call) -> Result<(), Refusal> {
        let meant = self.operations(&call.method, &call.url.path);
        if meant.iter().any(|one| one.ignore) {
            call.memory.open = true;
        } else if meant.iter().any(|one| one.block)
            || (self.program.listed && !meant.iter().any(|one| one.allow))
        {
            return Err((403, "Requested endpoint is forbidden"));
        }
        Ok(())
    }

    fn authenticate(&self, call: &Call) -> Result<(), Refusal> {
        let Some(name) = self.program.token.as_ref().filter(|_| !call.memory.open) else {
            return Ok(());
        };
        let value = call.headers.first(name).unwrap_or_default();
        let token = value
            .strip_prefix("Bearer ")
            .or_else(|| value.strip_prefix("bearer "));
        match token.unwrap_or(&value) {
            "" => Err((401, "Authorization field missing")),
            token if (self.around.opens)(token, &self.program.id) => Ok(()),
            _ => Err((403, "Access to this API has been disallowed")),
        }
    }

    /// Returns the URL that the request gets after the middleware. Tyk replaces references even if the pattern misses.
    fn rewrite(&self, call: &mut Call, meant: &[&Operation]) -> Option<Url> {
        let rewrite = meant.iter().find_map(|one| one.rewrite.as_ref())?;
        let target = rewrite.choose_target(&call.url, &call.headers, &mut call.memory.variables);
        let old = call.url.to_string();
        let filled = rewrite.fill(target, &old);
        if filled.is_some() {
            call.memory.path_before_rewrite = Some(call.url.path.clone());
        }
        let text = call
            .memory
            .variables
            .expand(&filled.unwrap_or(old), self.around.environment, true);
        let new = Url::parse(&text);
        call.memory.absolute |= new.as_ref().is_some_and(|new| {
            !matches!(new.scheme.as_str(), "" | "tyk") && new.authority != call.url.authority
        });
        new
    }

    /// Only the last API of a chain changes the response: first by its operation, then globally.
    fn response_changes(&self, call: &Call) -> Vec<Changes> {
        let path = call.memory.path_before_rewrite.as_ref().unwrap_or(&call.url.path);
        let meant = self.operations(&call.method, &self.api.listen.strip(path));
        let own = meant.iter().find_map(|one| one.response.as_ref());
        own.into_iter().chain(&self.program.response).cloned().collect()
    }

    /// Follows `tyk://` in the rewritten URL or in `upstream.url`.
    fn inner_api(&self, call: &mut Call) -> Result<Option<&'a Api>, Refusal> {
        let find = |id: &str, message| {
            let api = self.around.plane.by_id(id).ok_or((500, message))?;
            Ok(Some(api.as_ref()))
        };
        if call.url.scheme == "tyk" {
            let id = std::mem::take(&mut call.url.authority);
            call.url.scheme.clear();
            let method = call.url.parameters().into_iter().find(|(key, _)| key == "method");
            if let Some(method) = method.and_then(|(_, method)| method.parse().ok()) {
                call.method = method;
            }
            call.url
                .remove_parameters(&["method", "loop_limit", "check_limits"]);
            return find(
                if id == "self" { &self.program.id } else { &id },
                "Can't detect loop target",
            );
        }
        let Some(id) = &self.program.inner else {
            return Ok(None);
        };
        self.strip(call);
        find(id, "Couldn't detect target")
    }

    /// Makes the request that the backend gets.
    fn forward(
        &self,
        mut call: Call,
        response_changes: Vec<Changes>,
        timeout: Option<Duration>,
    ) -> Result<Outcome, Refusal> {
        let program = self.program;
        let meant = self.operations(&call.method, &self.api.listen.strip(&call.url.path));
        let own = meant.iter().find_map(|one| one.request.as_ref());
        let mut removed = program
            .request
            .iter()
            .chain(own)
            .flat_map(|changes| &changes.remove);
        let hides_client = removed.any(|name| name.eq_ignore_ascii_case("x-forwarded-for"));
        self.strip(&mut call);
        let backend = program.target();
        if !(call.memory.absolute && program.rewrites) {
            call.url.move_below(backend.ok_or((500, PROXY_FAILED))?);
        }
        if !program.keep_host {
            call.host.clone_from(&call.url.authority);
        }
        let headers = &mut call.headers;
        // Tyk takes no list of tokens here: `keep-alive, Upgrade` is no upgrade.
        let connection = headers.first("Connection").unwrap_or_default();
        let asks = self.around.switches.websockets && connection.eq_ignore_ascii_case("upgrade");
        let protocol = headers.first("Upgrade").filter(|_| asks);
        headers.remove_hop_by_hop();
        if let Some(protocol) = &protocol {
            headers.set("Connection", "Upgrade");
            headers.set("Upgrade", &protocol.to_lowercase());
        }
        if !hides_client {
            let mut hops = headers.all("X-Forwarded-For");
            hops.push(call.peer.to_string());
            headers.set("X-Forwarded-For", &hops.join(", "));
        }
        if headers.first("User-Agent").is_none() {
            headers.set("User-Agent", "Tyk/v5.14.0");
        }
        Ok(Outcome::Forward(Box::new(Forward {
            program: Arc::clone(program),
            call,
            timeout,
            upgrades: protocol.is_some(),
            response_changes,
        })))
    }
}

/// Returns the body if Go reads it as a form, else an empty text.
fn form_of(call: &Call) -> String {
    let kind = call.headers.first("Content-Type").unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim();
    let has_body = matches!(call.method, Method::POST | Method::PUT | Method::PATCH);
    if has_body && kind.eq_ignore_ascii_case("application/x-www-form-urlencoded") {
        String::from_utf8_lossy(&call.body).into_owned()
    } else {
        String::new()
    }
}
