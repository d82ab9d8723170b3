//! The parts of messages by which `why` tells apart the faults of one reason. The plugin also reads the statuses of older
//! operators, so a new wording gives those the general next step.

/// The OperatorContext of a class is missing.
pub const DOES_NOT_EXIST: &str = "does not exist";
/// A port cannot demand client certificates.
pub const CLIENT_CERTIFICATES: &str = "client certificates";
/// The route's Gateway is at fault.
pub const UNUSABLE_PARENT: &str = "cannot be used";
/// The route's ListenerSet is at fault.
pub const NO_LISTENER: &str = "adds no listener";
/// An open rule lies beside a protected one.
pub const MEANT_TO_BE_OPEN: &str = "meant to be open";
/// A rule of another namespace takes a protected rule's requests.
pub const FOREIGN_RULE: &str = "foreign rule";
/// A backend would get requests without the login.
pub const PAST_LOGIN: &str = "past that login";
/// A rule names a filter that is missing.
pub const FILTER_MISSING: &str = "does not exist; create it";
/// A rule names a filter with a mistake.
pub const FILTER_INVALID: &str = "is not valid";
/// A field needs an extension that is off.
pub const ENABLE_EXTENSION: &str = "enable the extension";
/// A Pod of Tyk hangs.
pub const NO_ANSWER: &str = "no answer within";
/// One request has reached its time limit.
pub const TIMED_OUT: &str = "no whole answer in time";
/// Tyk refuses the credential.
pub const CHECK_CREDENTIAL: &str = "check the credential";
/// A deletion waits for the route that takes over.
pub const PROTECTED_PATH: &str = "protected path";
/// The Tyk of a policy or key cannot be reached.
pub const NOTHING_REMOVABLE: &str = "nothing can be removed";
