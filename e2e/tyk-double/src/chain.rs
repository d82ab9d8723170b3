//! The way of a request through one API after another, up to an answer of the gateway or a call to a backend. No I/O.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Method, Response};

use crate::{
    addresses,
    answer::{error, response, with_pairs},
    call::{Call, Memory},
    compiled_api::Program,
    form,
    headers::{Changes, Lines},
    operations::{Operation, find_unshielded},
    state::Api,
    url::{self, Url},
    variables,
    visit::{Refusal, Surroundings, Visit},
};

/// Message of most failures on the way to a backend.
pub(crate) const PROXY_FAILED: &str = "There was a problem proxying the request";
/// Ends a circle of `tyk://` upstreams or versions. A real gateway has no such limit.
const MOST_APIS: usize = 32;
/// A request that has looped more often than this may not loop again.
const MOST_LOOPS: usize = 5;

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
    Answer(Response<Bytes>),
    Backend(Vec<Changes>, Option<Duration>),
}

pub(crate) fn route<'a>(around: &'a Surroundings<'a>, mut api: &'a Api, mut call: Call) -> Outcome {
    for _ in 0..MOST_APIS {
        let program = api.program(around.switches);
        let visit = Visit { around, api, program };
        let (status, message) = match visit.run(&mut call) {
            Ok(Step::Next(next)) => {
                api = next;
                continue;
            }
            Ok(Step::Answer(response)) => return Outcome::Answer(response),
            Ok(Step::Backend(response_changes, timeout)) => match visit.address_backend(&mut call) {
                Ok(upgrades) => {
                    return Outcome::Forward(Box::new(Forward {
                        program: Arc::clone(program),
                        call,
                        timeout,
                        upgrades,
                        response_changes,
                    }));
                }
                Err(refusal) => refusal,
            },
            Err(refusal) => refusal,
        };
        return Outcome::Answer(error(program, &call.memory, status, message));
    }
    Outcome::Answer(error(
        api.program(around.switches),
        &call.memory,
        500,
        "Loop level too deep",
    ))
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

impl<'a> Visit<'a> {
    /// Runs the middleware in Tyk's order.
    fn run(&self, call: &mut Call) -> Result<Step<'a>, Refusal> {
        if self.program.passes_options && call.method == Method::OPTIONS {
            return self.leave(call, &[], None);
        }
        if let Some(version) = self.version(call)? {
            self.strip(call);
            return Ok(Step::Next(version));
        }
        self.check_lists(call)?;
        if let Some(cors) = &self.program.cors {
            cors.note_headers(call);
            if call.method == Method::OPTIONS {
                let status = if call.is_preflight() { 204 } else { 200 };
                return Ok(Step::Answer(response(
                    status,
                    call.memory.cors_headers.clone(),
                    "",
                )));
            }
        }
        if let Some(lists) = &self.program.addresses {
            lists.check(call)?;
        }
        if self.program.context_variables {
            let form = form::read(call);
            call.memory.variables.context = variables::collect(&call.host, &call.url, &call.headers, &form);
            let client = addresses::find_client(call).to_string();
            call.memory
                .variables
                .context
                .insert("remote_addr".to_owned(), client);
        }
        self.authenticate(call)?;
        if let Some(refusal) = self.check_scopes(call)? {
            return Ok(Step::Answer(refusal));
        }
        let meant = self.operations(&call.method, &self.api.listen.strip(&call.url.path));
        self.validate(call, &meant)?;
        let own = meant.iter().find_map(|one| one.request.as_ref());
        for changes in self.program.request.iter().chain(own) {
            apply(self.around, &call.memory, changes, &mut call.headers);
        }
        let rewritten = self.rewrite(call, &meant);
        let mocked = find_unshielded(&self.program.operations, &meant, |one| one.mock.is_some());
        if let Some(mock) = mocked.and_then(|one| one.mock.as_ref()) {
            let mut headers = with_pairs(Lines::default(), &mock.headers);
            finish(
                self.around,
                &call.memory,
                &self.response_changes(call),
                &mut headers,
            );
            let headers = call.memory.cors_headers.clone().followed_by(headers);
            return Ok(Step::Answer(response(mock.status, headers, &mock.body)));
        }
        if self.program.has_script {
            return Err((500, "Middleware error"));
        }
        self.leave(call, &meant, rewritten)
    }

    /// Gives the request its new URL and method, and passes it to the next API or to a backend.
    fn leave(
        &self,
        call: &mut Call,
        meant: &[&Operation],
        rewritten: Option<Url>,
    ) -> Result<Step<'a>, Refusal> {
        let changes = self.response_changes(call);
        let old_authority = call.url.authority.clone();
        call.memory.is_rewritten = rewritten.is_some();
        if let Some(url) = rewritten {
            call.url = url;
        }
        if let Some(method) = meant.iter().find_map(|one| one.to_method.as_ref()?.parse().ok()) {
            call.method = method;
        }
        if call.url.scheme == "tyk" {
            return self.follow_loop(call, old_authority).map(Step::Next);
        }
        if let Some(id) = &self.program.inner {
            return self.hop(call, id).map(Step::Next);
        }
        let timeout = meant.iter().find_map(|one| one.timeout);
        Ok(Step::Backend(changes, timeout.or(self.program.timeout)))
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

    /// Returns the URL that the request gets after the middleware. Tyk replaces references even if the pattern misses.
    fn rewrite(&self, call: &mut Call, meant: &[&Operation]) -> Option<Url> {
        let rewrite = meant.iter().find_map(|one| one.rewrite.as_ref())?;
        let target = rewrite.choose_target(&call.url, &call.headers, &mut call.memory.variables);
        let old = call.url.to_string();
        let filled = rewrite.fill(target, &old);
        if filled.is_some() {
            call.memory.path_before_rewrite = Some(call.url.path.clone());
        }
        let mut text = call
            .memory
            .variables
            .expand(&filled.unwrap_or(old), self.around.environment, true);
        if let Some(rest) = text.strip_prefix("tyk://") {
            let (name, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            text = format!("tyk://{}{path}", url::as_host(name));
        }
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

    /// Follows `tyk://` in the rewritten URL. `authority`: that of the URL before the rewrite.
    fn follow_loop(&self, call: &mut Call, authority: String) -> Result<&'a Api, Refusal> {
        if call.memory.loops > MOST_LOOPS {
            return Err((
                500,
                "Loop level too deep. Found more than 5 loops in single request",
            ));
        }
        call.memory.loops += 1;
        let id = std::mem::replace(&mut call.url.authority, authority);
        "http".clone_into(&mut call.url.scheme);
        let method = call.url.parameters().into_iter().find(|(key, _)| key == "method");
        if let Some(method) = method.and_then(|(_, method)| method.parse().ok()) {
            call.method = method;
        }
        let check = ("check_limits".to_owned(), "true".to_owned());
        call.memory.skips_limits = !call.url.parameters().contains(&check);
        call.url
            .remove_parameters(&["method", "loop_limit", "check_limits"]);
        let id = if id == "self" { &self.program.id } else { &id };
        Ok(self
            .around
            .plane
            .by_id(id)
            .ok_or((500, "Can't detect loop target"))?)
    }

    /// Follows `tyk://` in `upstream.url`. The recorded target loses the listen path whatever `strip` says.
    fn hop(&self, call: &mut Call, id: &str) -> Result<&'a Api, Refusal> {
        let next = self
            .around
            .plane
            .by_id(id)
            .ok_or((500, "Couldn't detect target"))?;
        let path = call.memory.redirect_target.as_ref().unwrap_or(&call.url.path);
        let target = url::redirect_target(id, &self.api.listen.strip(path));
        call.memory.redirect_target = Some(target.ok_or((500, "Failed to perform internal redirect"))?);
        self.strip(call);
        Ok(next)
    }

    /// Makes the request that the backend gets. Returns whether it asks for another protocol.
    fn address_backend(&self, call: &mut Call) -> Result<bool, Refusal> {
        let program = self.program;
        let meant = self.operations(&call.method, &self.api.listen.strip(&call.url.path));
        let own = meant.iter().find_map(|one| one.request.as_ref());
        let mut removed = own.into_iter().flat_map(|changes| &changes.remove);
        let hides_client =
            program.hides_client || removed.any(|name| name.eq_ignore_ascii_case("x-forwarded-for"));
        if self.around.switches.strips_rewrites || !call.memory.is_rewritten {
            self.strip(call);
        }
        let backend = program.target();
        if !(call.memory.absolute && program.rewrites) {
            let (backend, is_root) = (backend.ok_or((500, PROXY_FAILED))?, call.url.path.len() <= 1);
            call.url.move_below(backend);
            if is_root && program.keep_slash {
                call.url.edit_path(|_| backend.path.clone());
            }
        }
        if call.memory.lacks_bytes {
            return Err((500, PROXY_FAILED));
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
        Ok(protocol.is_some())
    }
}
