//! Reads, checks and prepares the document of a TykOasApiDefinition. `definition` decides where it applies.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    access::{
        authentication::{Authentication, limit_key_caches, set_jwt_policies},
        policy::identify_jwt_policy,
        slips::{self, Inspection},
        standby::mark_definition,
    },
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{Attached, DocumentFault},
            view::View,
        },
    },
    objects::{
        Key, Kind, Quoted, TykOasApiDefinition,
        document::{Document, EXTENSION},
    },
    openapi::{Detail, Prepared, has_cache, prepare},
    translate,
    verdict::{BaseDocument, Mode},
};

/// The largest document whose descriptions a Dashboard gets, as JSON without white space. Its gateways load them too.
const MOST_DESCRIBED_BYTES: usize = 64 << 10;

/// A document as its author wrote it.
struct WrittenDocument<'a> {
    document: &'a Document,
    /// The ConfigMap and the key, for messages.
    place: String,
}

/// Finds the document of a definition in its ConfigMap.
fn find_document<'a>(
    view: &View<'a>,
    definition: &TykOasApiDefinition,
) -> Result<WrittenDocument<'a>, DocumentFault> {
    let own = &definition.meta.key;
    if !definition.problems.is_empty() {
        let problems = messages::list(definition.problems.iter().map(ToString::to_string));
        return Err(DocumentFault::Invalid(problems));
    }
    if !definition.route_owned.is_empty() {
        return Err(DocumentFault::Invalid(format!(
            "{}: comes from the route; remove it",
            messages::list(definition.route_owned.iter().cloned())
        )));
    }
    let invalid = |why: &str| DocumentFault::Invalid(why.to_owned());
    let reference = definition
        .config_map
        .as_ref()
        .ok_or_else(|| invalid("spec.tykOAS.configmapRef: missing"))?;
    let key = reference
        .key
        .as_ref()
        .filter(|key| !key.is_empty())
        .ok_or_else(|| invalid("spec.tykOAS.configmapRef.keyName: missing"))?;
    if reference.namespace.as_ref().is_some_and(|n| *n != own.namespace) {
        return Err(invalid(
            "spec.tykOAS.configmapRef.namespace: an attached definition reads ConfigMaps of its own namespace only",
        ));
    }
    let name = Key::new(&own.namespace, &reference.name);
    let config_map = view.config_map(&name).ok_or_else(|| {
        let why = view.absence(Kind::ConfigMap, &name);
        DocumentFault::Unresolved(format!("spec.tykOAS.configmapRef: ConfigMap {name} {why}"))
    })?;
    let document = match config_map.documents.get(key) {
        None => {
            return Err(DocumentFault::Invalid(format!(
                "spec.tykOAS.configmapRef.keyName: ConfigMap {name} has no key {key}"
            )));
        }
        Some(Err(why)) => {
            return Err(DocumentFault::Invalid(format!(
                "ConfigMap {name}, key {key}: {why}"
            )));
        }
        Some(Ok(document)) => document,
    };
    let place = format!("ConfigMap {name}, key {key}");
    Ok(WrittenDocument { document, place })
}

pub(super) fn read(view: &View<'_>, definition: &TykOasApiDefinition) -> Attached {
    let own = &definition.meta.key;
    let unread = |fault| Attached {
        definition: own.clone(),
        document: Err(fault),
        described: None,
        validation: Vec::new(),
        asks_authentication: false,
        warnings: Vec::new(),
        policies: None,
    };
    let WrittenDocument { document, place } = match find_document(view, definition) {
        Ok(written) => written,
        Err(fault) => return unread(fault),
    };
    let value = match read_value(document, definition) {
        Ok(value) => value,
        Err(why) => return unread(DocumentFault::Invalid(format!("{place}: {why}"))),
    };
    let Inspection { slips, warnings } = slips::inspect(&value);
    if !slips.is_empty() {
        return unread(DocumentFault::Slip(format!("{place}: {}", messages::list(slips))));
    }
    let (names, options) = (&definition.jwt_policies, definition.open_api.as_ref());
    let asks_authentication = Authentication::of(&value) != Authentication::Open;
    let lean = check(view, &value, &place, names).and_then(|()| {
        prepare(&value, options, Detail::Lean)
            .map_err(|why| DocumentFault::Invalid(format!("{place}: {why}")))
    });
    let lean = match lean {
        Ok(lean) => lean,
        Err(fault) => {
            return Attached {
                asks_authentication,
                warnings,
                ..unread(fault)
            };
        }
    };
    let validation = describe_validation(&lean, options.is_some());
    let lean = wrap(own, lean, &value);
    let described =
        (document.bytes() <= MOST_DESCRIBED_BYTES).then(|| prepare(&value, options, Detail::Described));
    let described = described
        .and_then(Result::ok)
        .map(|described| wrap(own, described, &value));
    Attached {
        definition: own.clone(),
        document: complete(&lean, names, &own.namespace),
        described: described
            .filter(|one| *one != lean)
            .and_then(|one| complete(&one, names, &own.namespace).ok()),
        validation,
        asks_authentication,
        warnings,
        policies: (!names.is_empty()).then(|| (names.clone(), lean)),
    }
}

/// Parses a document, and gives a generated one an empty extension.
fn read_value(document: &Document, definition: &TykOasApiDefinition) -> Result<Value, String> {
    let mut value = document.value();
    let is_generated = definition.open_api.is_some();
    if is_generated && (value.get("openapi").is_none() || value.get("paths").is_none()) {
        return Err(
            "lacks openapi or paths, which spec.openAPI needs; store the whole generated document".to_owned(),
        );
    }
    // A misspelt or misplaced extension may hold the authentication.
    if let Some(root) = value.as_object_mut()
        && !document.mentions(EXTENSION)
    {
        if let Some(key) = root.keys().find(|key| key.to_lowercase().contains("tyk")) {
            return Err(format!(
                "has no {EXTENSION} object, but the key {}; check that spelling",
                Quoted(key)
            ));
        }
        if !is_generated {
            return Err(format!(
                "has no {EXTENSION} object; add one, or set spec.openAPI for a generated document"
            ));
        }
        root.insert(EXTENSION.to_owned(), json!({}));
    }
    Ok(value)
}

fn wrap(definition: &Key, prepared: Prepared, written: &Value) -> BaseDocument {
    BaseDocument {
        definition: definition.clone(),
        document: prepared.outline,
        contract: prepared.contract.map(Arc::new),
        caches: has_cache(written),
        filter: None,
    }
}

fn describe_validation(prepared: &Prepared, is_generated: bool) -> Vec<String> {
    let count = is_generated.then(|| {
        format!(
            "Tyk validates {} below {}/",
            messages::count(prepared.validated, "operation"),
            messages::cut(prepared.base_path.clone(), 200)
        )
    });
    let weaknesses = (!prepared.weaknesses.is_empty()).then(|| {
        format!(
            "validation is weaker in {}",
            messages::list_of(20, prepared.weaknesses.iter().cloned())
        )
    });
    count.into_iter().chain(weaknesses).collect()
}

fn refuse_policies(why: &str) -> DocumentFault {
    DocumentFault::Invalid(format!("spec.jwtAuth.defaultPoliciesRef: {why}"))
}

fn check(view: &View<'_>, document: &Value, place: &str, policies: &[String]) -> Result<(), DocumentFault> {
    translate::base::check(document)
        .map_err(|faults| DocumentFault::Invalid(format!("{place}: {}", messages::list(faults))))?;
    // With any extension, every API of a definition is internal.
    if view.settings.extensions.has(Extension::Precedence)
        && let Some(field) = translate::needs::find_oauth_server(document)
    {
        return Err(DocumentFault::Invalid(format!(
            "{place}: {field}: Tyk neither issues nor accepts OAuth tokens of its own while extensions are enabled; use JWT \
             with another issuer, or disable all extensions"
        )));
    }
    if !policies.is_empty() && !view.settings.has_policies {
        return Err(refuse_policies(
            "SecurityPolicies are off in this operator; set tyk.policies.enabled of its chart, or put defaultPolicies into the document",
        ));
    }
    Ok(())
}

/// Completes a document with the ids that its SecurityPolicies have in a namespace.
fn complete(
    base: &BaseDocument,
    policies: &[String],
    namespace: &str,
) -> Result<Arc<BaseDocument>, DocumentFault> {
    let mut value = base.document.value();
    if !policies.is_empty() {
        let ids: Vec<String> = policies
            .iter()
            .map(|name| identify_jwt_policy(&Key::new(namespace, name)))
            .collect();
        set_jwt_policies(&mut value, &ids).map_err(refuse_policies)?;
    }
    limit_key_caches(&mut value);
    mark_definition(&mut value, &base.definition);
    Ok(Arc::new(BaseDocument {
        document: value.into(),
        ..base.clone()
    }))
}

/// Returns the document for a route of this namespace. A policy opens only routes of its own namespace, so the definition of a
/// shared Gateway names the policies beside each route.
pub(in crate::model) fn bind(
    attached: &Attached,
    namespace: &str,
    mode: Option<Mode>,
) -> Result<Arc<BaseDocument>, DocumentFault> {
    let own = attached.document.clone()?;
    match &attached.policies {
        Some((names, written)) if attached.definition.namespace != namespace => {
            complete(written, names, namespace)
        }
        _ if mode == Some(Mode::Dashboard) => Ok(attached.described.clone().unwrap_or(own)),
        _ => Ok(own),
    }
}
