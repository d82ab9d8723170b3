//! The causes of a refusal, field by field. The answers that carry them live in `failure`.

use serde_json::{Value, json};

/// One entry of `details.causes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cause {
    pub(crate) reason: &'static str,
    pub(crate) field: String,
    pub(crate) message: String,
}

impl Cause {
    pub(crate) fn new(reason: &'static str, field: &str, message: String) -> Self {
        Self {
            reason,
            field: field.to_owned(),
            message,
        }
    }

    pub(crate) fn invalid(field: &str, message: String) -> Self {
        Self::new("FieldValueInvalid", field, message)
    }

    pub(crate) fn of_type(field: &str, message: String) -> Self {
        Self::new("FieldValueTypeInvalid", field, message)
    }

    pub(crate) fn json(&self) -> Value {
        json!({ "reason": self.reason, "message": self.message, "field": self.field })
    }
}
