//! Every order in which the objects of a protected route can be created, renamed and deleted, each on a host of its own. Pure: the
//! scenario on kind plays these moves, and so does a test of the operator on the stand-in.

use std::collections::BTreeMap;

use serde_json::{Value, json};

const TYK_API: &str = "tyk.tyk.io/v1alpha1";

/// One write to the API server.
pub(crate) enum Move {
    /// Creates or changes an object, which has no namespace yet.
    Apply(Value),
    Delete {
        kind: String,
        name: String,
    },
}

/// The answers of a host at the end of a phase.
pub(crate) struct Expectation {
    pub(crate) host: String,
    /// The status without a credential.
    pub(crate) anonymous: u16,
    /// The Secret of a key that passes.
    pub(crate) secret: Option<String>,
}

/// The same change on all hosts.
pub(crate) struct Phase {
    pub(crate) name: &'static str,
    /// Each beat has the next move of every host.
    pub(crate) beats: Vec<Vec<Move>>,
    pub(crate) expected: Vec<Expectation>,
}

/// The surroundings of the routes.
pub(crate) struct Setting {
    /// Begins the names of objects and hosts.
    pub(crate) prefix: &'static str,
    /// The entry of `parentRefs`.
    pub(crate) parent: Value,
    pub(crate) jwks_uri: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Piece {
    Route,
    Guard,
    Policy,
    Key,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Guard {
    KeyFilter,
    JwtFilter,
    /// A definition for keys, which the route demands.
    Definition,
}

/// One host.
struct Order<'a> {
    setting: &'a Setting,
    number: usize,
    guard: Guard,
    pieces: Vec<Piece>,
    renames: BTreeMap<Piece, usize>,
}

fn permute(pieces: &[Piece]) -> Vec<Vec<Piece>> {
    let mut orders = vec![Vec::new()];
    for piece in pieces {
        let insert = |order: &Vec<Piece>, at| [&order[..at], &[*piece], &order[at..]].concat();
        let longer = orders
            .iter()
            .flat_map(|order| (0..=order.len()).map(|at| insert(order, at)));
        orders = longer.collect();
    }
    orders
}

fn build(api: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// Builds an AuthenticationFilter.
pub(crate) fn build_filter(name: &str, spec: Value) -> Value {
    build("routewright.dev/v1alpha1", "AuthenticationFilter", name, spec)
}

impl Setting {
    /// Builds a route from a host to the Service `echo`.
    pub(crate) fn build_route(&self, name: &str, host: &str, filter: Option<&str>) -> Value {
        let mut rule = json!({"backendRefs": [{"name": "echo", "port": 80}]});
        if let Some(name) = filter {
            let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name});
            rule["filters"] = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
        }
        let spec = json!({"parentRefs": [self.parent], "hostnames": [host], "rules": [rule]});
        build("gateway.networking.k8s.io/v1", "HTTPRoute", name, spec)
    }

    /// Builds an open route for a new host. Once Tyk serves that host, it has also loaded what was written before.
    pub(crate) fn build_sentinel(&self, number: usize) -> (String, Value) {
        let name = format!("{}-sentinel", self.prefix);
        let host = format!("{name}-{number}.test");
        let route = self.build_route(&name, &host, None);
        (host, route)
    }

    /// Lists the phases, each of which begins where the last one ends.
    pub(crate) fn list_phases(&self) -> Vec<Phase> {
        let all = [Piece::Route, Piece::Guard, Piece::Policy, Piece::Key];
        let kinds = [
            (Guard::KeyFilter, &all[..]),
            (Guard::Definition, &all[..]),
            (Guard::JwtFilter, &all[..2]),
        ];
        let mut orders = Vec::new();
        for (guard, pieces) in kinds {
            for pieces in permute(pieces) {
                orders.push(Order {
                    setting: self,
                    number: orders.len(),
                    guard,
                    pieces,
                    renames: BTreeMap::new(),
                });
            }
        }
        let mut phases = vec![
            play("creating", &mut orders, |order, piece| vec![order.apply(piece)]),
            play("renaming, the old object first", &mut orders, |order, piece| {
                order.rename(piece, true)
            }),
            play("renaming, the new object first", &mut orders, |order, piece| {
                order.rename(piece, false)
            }),
            play("deleting", &mut orders, |order, piece| vec![order.delete(piece)]),
        ];
        for expected in &mut phases[3].expected {
            (expected.anonymous, expected.secret) = (404, None);
        }
        phases
    }
}

/// Applies a change to the pieces of each host in its order.
fn play(
    name: &'static str,
    orders: &mut [Order<'_>],
    change: fn(&mut Order<'_>, Piece) -> Vec<Vec<Move>>,
) -> Phase {
    let mut phase = Phase {
        name,
        beats: Vec::new(),
        expected: Vec::new(),
    };
    for order in orders {
        let steps = order
            .pieces
            .clone()
            .into_iter()
            .flat_map(|piece| change(order, piece));
        for (beat, moves) in steps.filter(|moves| !moves.is_empty()).enumerate() {
            phase.beats.resize_with(phase.beats.len().max(beat + 1), Vec::new);
            phase.beats[beat].extend(moves);
        }
        let has_key = order.guard != Guard::JwtFilter;
        phase.expected.push(Expectation {
            host: order.host(),
            anonymous: if has_key { 401 } else { 400 },
            secret: has_key.then(|| format!("{}-tyk-key", order.name(Piece::Key))),
        });
    }
    phase
}

impl Order<'_> {
    fn host(&self) -> String {
        format!("{}-{}.test", self.setting.prefix, self.number)
    }

    fn name(&self, piece: Piece) -> String {
        let renames = self.renames.get(&piece).unwrap_or(&0);
        format!("{}-{}-{renames}", self.setting.prefix, self.number)
    }

    fn build_definition(&self) -> Vec<Value> {
        let name = self.name(Piece::Guard);
        let document = json!({
            "openapi": "3.0.3", "info": {"title": "keys", "version": "1"}, "paths": {},
            "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}},
            "security": [{"key": []}],
            "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}},
        });
        let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": self.name(Piece::Route)});
        let spec =
            json!({"tykOAS": {"configmapRef": {"name": name, "keyName": "oas"}}, "targetRefs": [target]});
        let mut objects = vec![
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"oas": document.to_string()}}),
            build(TYK_API, "TykOasApiDefinition", &name, spec),
        ];
        objects.rotate_left(self.number % 2);
        objects
    }

    fn build_objects(&self, piece: Piece) -> Vec<Value> {
        let name = self.name(piece);
        vec![match (piece, self.guard) {
            (Piece::Route, Guard::Definition) => {
                let mut route = self.setting.build_route(&name, &self.host(), None);
                route["metadata"]["annotations"] = json!({"routewright.dev/require-authentication": "true"});
                route
            }
            (Piece::Route, _) => {
                self.setting
                    .build_route(&name, &self.host(), Some(&self.name(Piece::Guard)))
            }
            (Piece::Guard, Guard::Definition) => return self.build_definition(),
            (Piece::Guard, Guard::KeyFilter) => {
                build_filter(&name, json!({"apiKey": {"header": "Authorization"}}))
            }
            (Piece::Guard, Guard::JwtFilter) => {
                let jwt = json!({"issuer": "https://login.test", "audiences": ["shop"], "jwksURI": self.setting.jwks_uri});
                build_filter(&name, json!({"jwt": jwt}))
            }
            (Piece::Policy, _) => {
                let entry = json!({"kind": "HTTPRoute", "name": self.name(Piece::Route)});
                build(
                    TYK_API,
                    "SecurityPolicy",
                    &name,
                    json!({"access_rights_array": [entry]}),
                )
            }
            (Piece::Key, _) => build(
                TYK_API,
                "TykSession",
                &name,
                json!({"policies": [{"name": self.name(Piece::Policy)}]}),
            ),
        }]
    }

    fn apply(&self, piece: Piece) -> Vec<Move> {
        self.build_objects(piece).into_iter().map(Move::Apply).collect()
    }

    fn delete(&self, piece: Piece) -> Vec<Move> {
        let delete = |object: Value| Move::Delete {
            kind: object["kind"].as_str().unwrap().to_owned(),
            name: self.name(piece),
        };
        self.build_objects(piece).into_iter().map(delete).collect()
    }

    /// Returns three steps: the deletion, the creation, and the edit of the objects that name the piece.
    fn rename(&mut self, piece: Piece, deletes_first: bool) -> Vec<Vec<Move>> {
        let deletion = self.delete(piece);
        let others = self.pieces.iter().copied().filter(|other| *other != piece);
        let before: Vec<_> = others.map(|other| (other, self.build_objects(other))).collect();
        *self.renames.entry(piece).or_default() += 1;
        let changed = before
            .into_iter()
            .filter(|(other, old)| *old != self.build_objects(*other));
        let edits = changed.flat_map(|(other, _)| self.apply(other)).collect();
        let mut steps = vec![deletion, self.apply(piece), edits];
        steps.rotate_left(usize::from(!deletes_first));
        steps
    }
}
