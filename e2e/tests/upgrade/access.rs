//! The policy and the API key of `life/access.yaml`: where Tyk has them, their restore, and their effect on requests. Also
//! the answers of the routes of `life/filters.yaml`.

use k8s_openapi::ByteString;
use routewright_e2e::Result;
use routewright_e2e::base::wait;
use routewright_e2e::install::tyk::HTTP;
use routewright_e2e::scenario::stage::SOON;
use serde_json::{Value, json};

use crate::upgrade::site::Site;
use crate::upgrade::state::{State, find_key_hash, read_session, select, text};

const SESSION: &str = "TykSession storage/ada";

fn read_token(state: &State) -> String {
    let token = state["Secret storage/ada-tyk-key"]["data"]["token"].clone();
    String::from_utf8(serde_json::from_value::<ByteString>(token).unwrap().0).unwrap()
}

/// Writes the key, which needs its policy loaded. Returns the state with the hash that this Tyk gives the key.
pub(crate) async fn restore_key(site: &Site, stored: State) -> Result<State> {
    let Some((_, session)) = select(&stored, "session").next() else {
        return Ok(stored);
    };
    let path = format!("/tyk/keys/{}", read_token(&stored));
    let answer = site.tyk.rest("POST", &path, Some(session)).await?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    let written: Value = serde_json::from_slice(&answer.body).unwrap();
    let (old, new) = (find_key_hash(&stored[SESSION]), text(&written["key_hash"]));
    Ok(serde_json::from_str(&json!(stored).to_string().replace(old, new)).unwrap())
}

/// The recorded key opens its routes, and no other request does.
pub(crate) async fn check_key_opens(site: &Site, recorded: &State) -> Result<()> {
    if !recorded.contains_key(SESSION) {
        return Ok(());
    }
    let token = read_token(recorded);
    let (key, stranger, misplaced) = (
        ("X-Key", token.as_str()),
        ("X-Key", "stranger"),
        ("X-Other", token.as_str()),
    );
    let mut requests = vec![
        ("members", "/health", key, 200),
        ("members", "/health", stranger, 403),
        ("members", "/health", misplaced, 401),
    ];
    if recorded.contains_key("GarageBucket storage/intranet") {
        requests.extend([
            // A record holds no pages, so Garage answers 404.
            ("intranet", "/", key, 404),
            ("intranet", "/", stranger, 403),
            ("intranet", "/", misplaced, 401),
            ("portal", "/health", key, 401),
            ("portal", "/alive", stranger, 200),
            ("portal", "/old", stranger, 301),
        ]);
    }
    for (host, path, header, status) in requests {
        let host = format!("{host}.example.com");
        let headers = [("Host", host.as_str()), header];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
        wait::eventually(&format!("{host}{path} answers {status}"), SOON, || async {
            let request = (site.cluster).request(site.tyk.address, HTTP, "GET", path, &headers, Vec::new());
            let answer = request.await.map_err(|error| error.to_string())?;
            let said = format!("{} {}", answer.status, answer.text());
            (answer.status == status).then_some(()).ok_or(said)
        })
        .await?;
    }
    Ok(())
}

/// Only the record of the earlier version names the key that a deletion must revoke.
pub(crate) async fn check_key_revoked(site: &Site, recorded: &State) -> Result<()> {
    if let Some(object) = recorded.get(SESSION) {
        assert_eq!(read_session(site, object).await?, None);
    }
    Ok(())
}
