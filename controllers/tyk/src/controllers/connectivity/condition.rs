//! Words the condition Connected. Pure. The errors of a client never contain the credential.

use reconcile_kit::Condition;

use crate::{
    client::{TykError, TykErrorClass},
    objects::Key,
    verdict::Connection,
};

/// The type of the condition, and its reason while Tyk answers.
pub const CONNECTED: &str = "Connected";

const URL: &str = "the URL (spec.env.url, or TYK_URL in the Secret of spec.secretRef)";
const INVALID: &str = "InvalidConnection";

/// Whether Routewright worded a condition of an OperatorContext. Another controller could use the same type.
pub fn is_own_condition(type_: &str, message: &str) -> bool {
    type_ == CONNECTED && message.starts_with("OperatorContext ")
}

/// The condition Connected of one OperatorContext.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Diagnosis {
    reason: &'static str,
    /// Names the context, the field and the remedy. Every installation words it alike.
    summary: String,
    /// The error as this process saw it.
    detail: Option<String>,
}

impl Diagnosis {
    /// Describes the result of a probe.
    pub(super) fn of_probe(connection: &Connection, error: Option<&TykError>) -> Self {
        use TykErrorClass::{Busy, Denied, Failing, Fenced, NoConnection, Refused, Unreachable};
        let (reason, text) = match error.map(|error| error.class) {
            None => (CONNECTED, "answers and accepts the credential".to_owned()),
            Some(Unreachable) => (
                "Unreachable",
                format!("does not answer. Check that Tyk runs, and check {URL} and the network policies"),
            ),
            Some(Denied) => (
                "Unauthorized",
                "refuses the credential. Set spec.env.auth, or TYK_AUTH in the Secret of spec.secretRef, to the \
                 gateway's secret or to the key of a Dashboard user"
                    .to_owned(),
            ),
            Some(Failing | Busy | Refused) => (
                "UnexpectedResponse",
                format!("answers, but not like a working Tyk. Check Tyk's log, {URL} and the mode (TYK_MODE)"),
            ),
            Some(NoConnection | Fenced) => (
                INVALID,
                format!("cannot be asked. Correct {URL} or the credential (TYK_AUTH)"),
            ),
        };
        let (context, url) = (&connection.context, &connection.url);
        Self {
            reason,
            summary: format!("OperatorContext {context}: Tyk at {url} {text}"),
            detail: error.map(|error| error.message.clone()),
        }
    }

    /// Describes a context that gives no connection to probe.
    pub(super) fn of_unusable(context: &Key, why: &str) -> Self {
        Self {
            reason: INVALID,
            summary: format!(
                "OperatorContext {context} gives no connection to Tyk. Correct the field that the condition Accepted \
                 of its GatewayClass names"
            ),
            detail: Some(why.to_owned()),
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.reason == CONNECTED
    }

    pub(super) fn has_same_reason(&self, other: &Self) -> bool {
        self.reason == other.reason
    }

    pub(super) fn without_detail(self) -> Self {
        Self { detail: None, ..self }
    }

    pub(super) fn to_condition(&self) -> Condition {
        let message = match &self.detail {
            Some(detail) => format!("{}. Cause: {detail}", self.summary),
            None => self.summary.clone(),
        };
        Condition::new(CONNECTED, self.is_connected(), self.reason, message)
    }
}
