//! Makes the model incremental, and knows no rule of Gateway API.
//!
//! ```text
//!  event ──▶ store ──▶ view ──▶ a stage ──▶ facts
//!                       │ records each read   │
//!                       ▼                     └──▶ view ──▶ a later stage
//!                     graph ──▶ the stages to run again after the next event
//! ```
//!
//! A new kind of input needs a map in `store` and a method in `view`. The loop that runs the stages is `stages::recompute`.

pub(super) mod facts;
pub(super) mod graph;
pub(super) mod store;
pub(super) mod view;
