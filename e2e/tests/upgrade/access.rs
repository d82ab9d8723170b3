//! The policy and the API key of `life/access.yaml`: where Tyk has them, their restore, and their effect on requests.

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

/// The recorded key opens its route, and no other request does.
pub(crate) async fn check_key_opens(site: &Site, recorded: &State) -> Result<()> {
    if !recorded.contains_key(SESSION) {
        return Ok(());
    }
    let token = read_token(recorded);
    for (header, value, status) in [
        ("X-Key", token.as_str(), 200),
        ("X-Key", "stranger", 403),
        ("X-Other", token.as_str(), 401),
    ] {
        let headers = [("Host", "members.example.com"), (header, value)];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
        wait::eventually(&format!("the protected route answers {status}"), SOON, || async {
            let request =
                (site.cluster).request(site.tyk.address, HTTP, "GET", "/health", &headers, Vec::new());
            let answer = request.await.map_err(|error| error.to_string())?;
            (answer.status == status).then_some(()).ok_or(answer.text())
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
