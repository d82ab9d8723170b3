//! Small functions that every folder of the model uses: how hostnames meet, the words of messages, and edits of maps. Reads no objects.

pub(super) mod hostname;
pub(super) mod maps;
pub(super) mod messages;
