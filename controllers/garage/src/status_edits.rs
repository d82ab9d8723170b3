//! Decides which edits of the status by another client trigger a reconcile of a bucket, key or handle.
//!
//! The event of our own write can arrive before its answer, and then looks foreign. A reconcile calls Garage, so only two
//! kinds of edit count: those that we never make, and those whose reconcile calls nothing. Other edits wait for the next
//! periodic check.

use reconcile_kit::{Object, status::condition::find};

use crate::pause::find_pause;

/// Whether the condition `Ready` was removed.
pub(crate) fn has_lost_ready<K: Object>(old: &K, new: &K) -> bool {
    let has_ready = |object: &K| find(object.conditions(), "Ready").is_some();
    has_ready(old) && !has_ready(new)
}

/// Whether the conditions or the phase of a paused object changed. Its periodic check is an hour away.
pub(crate) fn is_edited_in_pause<K: Object>(old: &K, new: &K) -> bool {
    find_pause(new).is_some()
        && (old.conditions() != new.conditions() || old.status_field("phase") != new.status_field("phase"))
}
