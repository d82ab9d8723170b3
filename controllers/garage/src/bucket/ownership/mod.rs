//! Decides which GarageBucket owns a bucket id. Two objects can record one id after a restore from a backup, or when two
//! processes adopt it. Within one process, no two objects adopt a bucket concurrently, and two deleted objects never leave
//! a bucket to each other. Nothing here sends a request.

mod claims;
mod rivals;
mod successors;

pub(super) use claims::retains;
pub(crate) use rivals::Rivals;
