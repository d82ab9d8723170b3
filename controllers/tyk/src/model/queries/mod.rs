//! Answers the questions of controllers and commands from the finished verdicts. Nothing here changes the model.

pub(super) mod applied;
mod context_use;
pub(super) mod succession;
mod verdicts;
