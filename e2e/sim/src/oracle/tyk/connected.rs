//! The condition Connected of GatewayClasses and OperatorContexts.

use super::{
    super::{
        Judgement,
        snapshot::{GATEWAY, Object, TYK, World, at, either, list, secret_value, text},
    },
    Installation,
    platform::{ClassState, Connection, Platform},
};

const CONNECTED: &str = "Connected";
const FAILURES: [&str; 4] = [
    "Unreachable",
    "Unauthorized",
    "UnexpectedResponse",
    "InvalidConnection",
];

/// An accepted class and its context show what their Tyk answers. A context that no class names shows nothing.
pub(super) fn judge(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    judgement: &mut Judgement,
) {
    for class in &platform.classes {
        match &class.state {
            ClassState::Connected(context, connection) => {
                let mut reasons = expect_reasons(world, *context, connection);
                judge_object(*context, &reasons, judgement);
                // Lenient: the class may show the failure of a data plane's own connection.
                if installation.tyk.extensions && list_named(*context).next().is_some() {
                    reasons.extend(FAILURES);
                }
                judge_object(class.object, &reasons, judgement);
            }
            ClassState::NoConnection(context) => {
                judge_object(*context, &["InvalidConnection"], judgement);
                judge_object(class.object, &[], judgement);
            }
            ClassState::Unreadable => judge_object(class.object, &[], judgement),
            ClassState::Open => {}
        }
    }
    for context in world.all(TYK, "OperatorContext") {
        let classes = world.all(GATEWAY, "GatewayClass");
        if !classes.iter().any(|class| leads_to(world, *class, context)) {
            judge_object(context, &[], judgement);
        }
    }
}

/// Returns the names of the contexts in `spec.dataPlanes`.
fn list_named(context: Object<'_>) -> impl Iterator<Item = &str> {
    let entries = list(context.spec(), "/dataPlanes").iter();
    entries.filter_map(|entry| text(entry, "/contextName"))
}

fn leads_to(world: &World<'_>, class: Object<'_>, context: Object<'_>) -> bool {
    let reference = at(class.spec(), "/parametersRef");
    let name = text(reference, "/name").unwrap_or_default();
    let main = world.get(TYK, "OperatorContext", context.namespace(), name);
    text(reference, "/namespace") == Some(context.namespace())
        && main.is_some_and(|main| {
            name == context.name() || list_named(main).any(|named| named == context.name())
        })
}

fn expect_reasons(world: &World<'_>, context: Object<'_>, connection: &Connection) -> Vec<&'static str> {
    let Some((is_open_source, secret)) = world.snapshot.tyk_logins.get(&connection.url) else {
        // Lenient: a hand-made world need not say what its Tyks accept.
        return match world.snapshot.tyk_logins.is_empty() {
            true => [&[CONNECTED][..], &FAILURES].concat(),
            false => vec!["Unreachable"],
        };
    };
    if *is_open_source != connection.is_open_source {
        return vec!["Unauthorized", "UnexpectedResponse"];
    }
    match read_credential(world, context).as_ref() == Some(secret) {
        true => vec![CONNECTED],
        false => vec!["Unauthorized"],
    }
}

fn read_credential(world: &World<'_>, context: Object<'_>) -> Option<String> {
    let reference = at(context.spec(), "/secretRef");
    let namespace = text(reference, "/namespace").unwrap_or(context.namespace());
    let secret = text(reference, "/name").and_then(|name| world.get("", "Secret", namespace, name));
    let stored = secret.and_then(|secret| String::from_utf8(secret_value(secret, "TYK_AUTH")?).ok());
    let stored = stored.as_deref().map(str::trim).filter(|value| !value.is_empty());
    stored.or(text(context.spec(), "/env/auth")).map(str::to_owned)
}

/// The condition has one of these reasons at the object's generation. Without reasons, the condition is absent.
fn judge_object(object: Object<'_>, reasons: &[&str], judgement: &mut Judgement) {
    let found = object.condition(CONNECTED);
    let holds = found.map_or(reasons.is_empty(), |found| {
        let reason = text(found, "/reason").unwrap_or_default();
        reasons.contains(&reason)
            && text(found, "/status") == Some(if reason == CONNECTED { "True" } else { "False" })
            && at(found, "/observedGeneration").as_i64() == Some(object.generation())
    });
    let expected = match reasons {
        [] => "no condition Connected".to_owned(),
        reasons => format!("Connected: {}", either(reasons.iter().copied())),
    };
    let found = found.map_or("none".to_owned(), ToString::to_string);
    judgement.check("tyk.connected", object, holds, expected, found);
}
