//! Finds a setting of a route that Tyk has dropped from its document: Tyk accepts fields that it does not know, and ignores
//! them. Pure.

use std::time::Duration;

use serde_json::Value;

use super::{Trouble, compare::tidy};
use crate::{
    client::{TykError, TykErrorClass},
    translate::EXTENSION,
};

/// The wait before a document with a dropped field is written again. Only a write shows that Tyk was upgraded.
pub(super) const RETRY: Duration = Duration::from_secs(600);

/// Without this field, a method that no rule matches gets 403 in place of 404, and an unreachable backend 500 in place of
/// 503. The route works all the same.
const OPTIONAL: &str = "errorOverrides";

const SERVED_WITHOUT: &str = "Tyk serves the API without";

/// The first version of Tyk that knows a field, where that is newer than the oldest supported one.
const SINCE: [(&str, &str); 1] = [("upstream.enforceTimeout", "5.14")];

/// Returns the path of a setting in Tyk's extension that was sent and is not shown at all. Empty values, other spellings and
/// the settings of the `attached` definition do not count.
pub(super) fn find_dropped(shown: &Value, sent: &Value, attached: &Value) -> Option<String> {
    let [shown, sent, attached] = [shown, sent, attached].map(|document| tidy("", document.get(EXTENSION)?));
    let mut sent = sent?;
    sent.as_object_mut()?.remove(OPTIONAL);
    find_below(shown.as_ref(), &sent, attached.as_ref())
}

fn find_below(shown: Option<&Value>, sent: &Value, attached: Option<&Value>) -> Option<String> {
    sent.as_object()?.iter().find_map(|(key, sent)| {
        let [shown, attached] = [shown, attached].map(|parent| parent?.get(key));
        // An object with `enabled` is one setting, and Tyk may leave out its defaults.
        if sent.is_object() && sent.get("enabled").is_none() {
            return Some(format!("{key}.{}", find_below(shown, sent, attached)?));
        }
        (shown.is_none() && attached != Some(sent)).then(|| key.clone())
    })
}

/// Whether Tyk has refused a whole document. A dropped field has the same class, and is always one of the route.
pub(crate) fn refuses_document(error: &TykError) -> bool {
    error.class == TykErrorClass::Refused && !error.message.contains(SERVED_WITHOUT)
}

/// Names a dropped field and the remedy.
pub(super) fn explain(field: &str) -> Trouble {
    let remedy = match SINCE.iter().find(|(known, _)| *known == field) {
        Some((_, version)) => format!("the field needs Tyk {version} or newer"),
        None => "this version of Tyk does not know the field".to_owned(),
    };
    let message = format!(
        "{SERVED_WITHOUT} {EXTENSION}.{field}: {remedy}; upgrade Tyk, or remove the setting from the route"
    );
    Trouble::Failed(TykError::new(TykErrorClass::Refused, message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_whole_setting_of_the_route_counts_as_dropped() {
        let limit =
            |duration: &str| json!({"upstream": {"enforceTimeout": {"enabled": true, "duration": duration}}});
        let (nothing, field) = (json!({}), Some("upstream.enforceTimeout"));
        let disabled = json!({"upstream": {"url": "", "preserveHostHeader": {"enabled": false}}});
        for (shown, sent, attached, dropped) in [
            (&nothing, &limit("1s"), &nothing, field),
            (&nothing, &limit("1s"), &limit("2s"), field),
            (&nothing, &limit("1s"), &limit("1s"), None),
            (&limit("1m"), &limit("60s"), &nothing, None),
            (&limit(""), &limit("0s"), &nothing, None),
            (&nothing, &disabled, &nothing, None),
            (&nothing, &json!({OPTIONAL: {"enabled": true}}), &nothing, None),
        ] {
            let [shown, sent, attached] = [shown, sent, attached].map(|part| json!({EXTENSION: part}));
            assert_eq!(
                find_dropped(&shown, &sent, &attached).as_deref(),
                dropped,
                "{sent} {shown}"
            );
        }
    }
}
