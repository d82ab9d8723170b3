//! Reading a form for the context variables, and the damage that this does to the body.

use http::Method;

use crate::call::Call;

const FORM: &str = "application/x-www-form-urlencoded";
/// Go reads one byte more than this, and then gives up on the form.
const LONGEST_FORM: usize = 10 << 20;

/// Returns the body if Go reads it as a form, else an empty text. Only the first call for a request reads.
pub(crate) fn read(call: &mut Call) -> String {
    if let Some(form) = &call.memory.form {
        return form.clone();
    }
    let kind = call.headers.first("Content-Type").unwrap_or_default();
    let media_type = kind.split(';').next().unwrap_or_default().trim();
    let is_read = matches!(call.method, Method::POST | Method::PUT | Method::PATCH)
        && media_type.eq_ignore_ascii_case(FORM);
    let has_length = call.headers.first("Content-Length").is_some();
    let length = call.body.len();
    let consumed = if is_read { length.min(LONGEST_FORM + 1) } else { 0 };
    let form = if consumed > LONGEST_FORM {
        String::new()
    } else {
        String::from_utf8_lossy(&call.body.slice(..consumed)).into_owned()
    };
    if kind == FORM {
        // Tyk replaces the body by a copy of the bytes that were read.
        call.body.truncate(consumed);
    } else if !has_length || consumed > LONGEST_FORM {
        // Only a body of known length starts anew, and only after its end was reached.
        call.body = call.body.slice(consumed..);
    }
    call.memory.lacks_bytes = has_length && call.body.len() < length;
    call.memory.form.insert(form).clone()
}
