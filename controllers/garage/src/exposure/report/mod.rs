//! Step 3: judges the end of a reconcile. `ends` gathers `findings` with the help of `served`, `blocked` and `outage`; `fault`
//! orders them, and `render` writes the condition. Sends no request.

mod blocked;
mod contest;
pub(super) mod ends;
mod fault;
mod findings;
pub mod metrics;
mod outage;
pub(super) mod ownerless;
pub(super) mod render;
mod served;
#[cfg(test)]
mod tests;
