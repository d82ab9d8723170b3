//! Sends the queries of a snapshot. Every request is a GET, except access reviews, which store nothing.

use futures::{StreamExt, TryStreamExt, stream};
use kube::{api::ListParams, core::Request};
use routewright_tyk::objects::Key;
use serde_json::{Value, json};

use super::{
    certificate::{describe_secret, read_served},
    fields::{Fields, is_object_name},
    kinds::{CRD, ENDPOINT_SLICE, ObjectKind, SECRET},
    services::{ask_garage, ask_tyk, read_tyk_configuration},
    store::{Gap, Query, Snapshot},
    transport::exchange,
    website::probe_website,
};
use crate::cli::{connect::Session, failure::Failure};

const CONCURRENT_QUERIES: usize = 16;
const PAGE_SIZE: u32 = 1_000;

/// Runs a pure function of the cluster, and reads what the function asks for.
///
/// # Errors
/// The API server cannot be reached, or it rejects the credentials.
pub async fn evaluate<T>(session: &Session, function: impl Fn(&Snapshot) -> T) -> Result<T, Failure> {
    let mut snapshot = Snapshot::default();
    loop {
        let result = function(&snapshot);
        let queries = snapshot.take_unread();
        if queries.is_empty() {
            return Ok(result);
        }
        let send = async |query: Query| match send_query(session, &query).await {
            Ok(value) => Ok((query, Ok(value))),
            Err(ReadError::Gap(gap)) => Ok((query, Err(gap))),
            Err(ReadError::Fatal(failure)) => Err(failure),
        };
        let mut replies = stream::iter(queries)
            .map(send)
            .buffer_unordered(CONCURRENT_QUERIES);
        while let Some((query, reply)) = replies.try_next().await? {
            snapshot.insert(query, reply);
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum ReadError {
    /// The command continues without the reply.
    #[error(transparent)]
    Gap(#[from] Gap),
    /// No other query can succeed either.
    #[error(transparent)]
    Fatal(#[from] Failure),
}

async fn send_query(session: &Session, query: &Query) -> Result<Value, ReadError> {
    match query {
        Query::Object(kind, key) => get_object(session, *kind, key).await,
        Query::List {
            kind,
            namespace,
            labels,
            fields,
            limit,
        } => {
            let params = ListParams {
                label_selector: Some(labels.clone()).filter(|text| !text.is_empty()),
                field_selector: Some(fields.clone()).filter(|text| !text.is_empty()),
                limit: Some(limit.unwrap_or(PAGE_SIZE)),
                ..ListParams::default()
            };
            list_objects(session, *kind, namespace, params, limit.is_none()).await
        }
        Query::Text(path) => get_text(session, path).await,
        Query::Permission {
            account,
            verb,
            group,
            resource,
            namespace,
        } => {
            let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
            let attributes = json!({"verb": verb, "group": group, "resource": resource, "subresource": subresource, "namespace": namespace});
            review_access(session, account.as_ref(), attributes).await
        }
        Query::Tyk { context, recorded } => {
            Ok(limit_probe(session, ask_tyk(&session.client, context, recorded)).await?)
        }
        Query::TykConfiguration(context) => {
            Ok(limit_probe(session, read_tyk_configuration(&session.client, context)).await?)
        }
        Query::Garage(cluster) => Ok(limit_probe(session, ask_garage(&session.client, cluster)).await?),
        Query::Time => Ok(jiff::Timestamp::now().to_string().into()),
        Query::Website { url, address } => Ok(probe_website(url, address).await?),
        Query::StoredCertificate(key) => Ok(describe_secret(&get_object(session, SECRET, key).await?)?),
        Query::ServedCertificate { host, address, port } => Ok(read_served(host, address, *port).await?),
    }
}

/// Limits a probe, which reads its context and its Secret with the operator's code and so bypasses `exchange`.
async fn limit_probe(
    session: &Session,
    probe: impl Future<Output = Result<Value, Gap>>,
) -> Result<Value, Gap> {
    let reply = tokio::time::timeout(session.timeout, probe).await;
    reply.unwrap_or_else(|_| Err(Gap::Unanswered("no answer in time".to_owned())))
}

async fn get_object(session: &Session, kind: ObjectKind, key: &Key) -> Result<Value, ReadError> {
    // A reference in a spec can hold any text, which must not become a path.
    if !is_object_name(&key.name) || (kind.is_namespaced && !is_object_name(&key.namespace)) {
        return Err(Gap::NotFound.into());
    }
    let path = format!("{}/{}", kind.collection_path(&key.namespace), key.name);
    let action = describe_action("get", kind, &key.namespace);
    let object = request_json(session, build_get(&path)?, &action).await?;
    Ok(normalize(kind, object))
}

async fn list_objects(
    session: &Session,
    kind: ObjectKind,
    namespace: &str,
    mut params: ListParams,
    reads_all: bool,
) -> Result<Value, ReadError> {
    let mut objects = Vec::new();
    if !namespace.is_empty() && !is_object_name(namespace) {
        return Ok(objects.into());
    }
    let action = describe_action("list", kind, namespace);
    loop {
        let request = Request::new(kind.collection_path(namespace)).list(&params);
        let mut page = request_json(session, request.map_err(to_gap)?, &action).await?;
        if let Some(Value::Array(items)) = page.get_mut("items").map(Value::take) {
            objects.extend(items.into_iter().map(|item| normalize(kind, item)));
        }
        match page.text("metadata.continue") {
            token if reads_all && !token.is_empty() => params = params.continue_token(token),
            _ => return Ok(Value::Array(objects)),
        }
    }
}

/// Adds the type, which the items of a list lack. Keeps `managedFields` only for CRDs, whose owner they name, and
/// for EndpointSlices, whose last change they date.
fn normalize(kind: ObjectKind, mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.insert("apiVersion".to_owned(), kind.api_version.into());
        fields.insert("kind".to_owned(), kind.name.into());
        if let Some(Value::Object(metadata)) = fields
            .get_mut("metadata")
            .filter(|_| ![CRD, ENDPOINT_SLICE].contains(&kind))
        {
            metadata.remove("managedFields");
        }
    }
    object
}

async fn get_text(session: &Session, path: &str) -> Result<Value, ReadError> {
    let request = build_get(path)?;
    let is_proxied = path.contains("/proxy/");
    let (status, body) = match is_proxied {
        true => exchange(&session.client, request, session.proxy_timeout)
            .await
            .map_err(Gap::Failed)?,
        false => send(session, request).await?,
    };
    // A Pod that is not ready explains that with a 503. The API server's own errors are JSON.
    if status == 200 || (is_proxied && status == 503 && !body.starts_with(b"{")) {
        return Ok(String::from_utf8_lossy(&body).into());
    }
    let action = match (is_proxied, path.contains("/log?")) {
        (true, _) => "get pods/proxy".to_owned(),
        (_, true) => "get pods/log".to_owned(),
        _ => format!("get {path}"),
    };
    Err(classify_refusal(status, &body, &action).into())
}

async fn review_access(
    session: &Session,
    account: Option<&Key>,
    attributes: Value,
) -> Result<Value, ReadError> {
    let (kind, spec) = match account {
        None => (
            "SelfSubjectAccessReview",
            json!({ "resourceAttributes": attributes }),
        ),
        Some(account) => {
            let (namespace, name) = (&account.namespace, &account.name);
            let groups = [
                "system:authenticated",
                "system:serviceaccounts",
                &format!("system:serviceaccounts:{namespace}"),
            ];
            let user = format!("system:serviceaccount:{namespace}:{name}");
            (
                "SubjectAccessReview",
                json!({"resourceAttributes": attributes, "user": user, "groups": groups}),
            )
        }
    };
    let resource = format!("{}s", kind.to_lowercase());
    let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec});
    let request = http::Request::post(format!("/apis/authorization.k8s.io/v1/{resource}"))
        .header(http::header::CONTENT_TYPE, "application/json")
        .body(review.to_string().into_bytes());
    let answer = request_json(session, request.map_err(to_gap)?, &format!("create {resource}")).await?;
    Ok((*answer.at("status.allowed") == true).into())
}

fn build_get(path: &str) -> Result<http::Request<Vec<u8>>, Gap> {
    http::Request::get(path).body(Vec::new()).map_err(to_gap)
}

fn to_gap(error: impl ToString) -> Gap {
    Gap::Failed(error.to_string())
}

fn describe_action(verb: &str, kind: ObjectKind, namespace: &str) -> String {
    match (kind.is_namespaced, namespace) {
        (false, _) => format!("{verb} {}", kind.plural),
        (true, "") => format!("{verb} {} in all namespaces", kind.plural),
        (true, namespace) => format!("{verb} {} in namespace {namespace}", kind.plural),
    }
}

async fn send(session: &Session, request: http::Request<Vec<u8>>) -> Result<(u16, Vec<u8>), Failure> {
    match exchange(&session.client, request, session.timeout).await {
        Ok((401, _)) => Err(Failure::no_access(format!(
            "{session} rejects your credentials: log in again, or choose another --context"
        ))),
        Ok(answer) => Ok(answer),
        Err(why) => Err(Failure::no_access(format!("cannot reach {session}: {why}"))),
    }
}

async fn request_json(
    session: &Session,
    request: http::Request<Vec<u8>>,
    action: &str,
) -> Result<Value, ReadError> {
    match send(session, request).await? {
        (200 | 201, body) => serde_json::from_slice(&body).map_err(|_| {
            Failure::no_access(format!("{session} does not answer like a Kubernetes API server")).into()
        }),
        (status, body) => Err(classify_refusal(status, &body, action).into()),
    }
}

fn classify_refusal(status: u16, body: &[u8], action: &str) -> Gap {
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    match status {
        403 => Gap::Forbidden(format!("you may not {action}")),
        // The 404 for an object names the object; the one for an unknown kind does not.
        404 if answer.text("details.name").is_empty() => Gap::NotServed,
        404 => Gap::NotFound,
        _ => Gap::Failed(format!(
            "the API server answers {status}: {}",
            answer.text_or("message", "no message")
        )),
    }
}
