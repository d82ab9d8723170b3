//! Plans the APIs of a route with extensions, so that Tyk picks a rule as Gateway API ranks them.
//!
//! ```text
//!  listeners ──▶ isolation ─┐                                       ┌─▶ leaves    ──▶ the APIs that serve
//!                           ├─▶ matches ──▶ leaf_sharing ──▶ groups ┤
//!  rules     ──▶ actions ───┘                                       └─▶ an offer for each match
//!
//!  the offers of all routes ──▶ precedence::decision_lists ──▶ selectors ──▶ the APIs that choose
//! ```
//!
//! Take a canary on `shop.example.com/cart`. Rule 0 sends requests with `X-Canary: always` to `cart-next`, and rule 1 sends the
//! rest to `cart`:
//!
//! 1. `isolation` finds that the route has the host on one port of Tyk.
//! 2. `actions` turns each rule into its backends and filters. `matches` pairs each match with them, as a `rule_match`.
//! 3. `leaf_sharing` sees that the two matches differ only in a header and a backend, and puts them into one `leaf_group`.
//! 4. `leaves` plans one leaf for that group. Its upstream is `cart`, and a rewrite on the header leads to `cart-next`.
//! 5. Both matches enter the decision list of `/cart`, the one with the header first.
//! 6. No other route has a match there, so `public_leaf` makes the leaf public, and the route has one API. If another route
//!    adds a match on `/cart`, `selectors` puts a selector and a dispatcher in front, and the leaf keeps its id.
//!
//! The order of matches on one path is `Match::specificity`, which `precedence::decision_lists` sorts by. The
//! order of hosts and paths is the length of the listen path, which `translate::entrance` computes.
//!
//! `gates` plans the APIs that act before a leaf does.
//! `hops` plans the APIs behind a leaf, with `mirrors` and `sessions`, and `guards` those that take no request. `shared_apis` plans
//! the scripts of a Gateway. `kept_apis` finds the APIs that stay while a route cannot be written, and `closures` the requests
//! that an open rule must leave to a protected one.

pub(super) mod actions;
mod closures;
mod gates;
pub(super) mod guards;
mod hidden_matches;
mod hops;
pub(super) mod isolation;
pub(super) mod kept_apis;
pub(super) mod leaf_group;
pub(super) mod leaf_sharing;
pub(super) mod leaves;
pub(super) mod matches;
pub(super) mod mirrors;
mod plans;
pub(super) mod public_leaf;
pub(super) mod rule_match;
pub(super) mod selectors;
pub(super) mod sessions;
pub(super) mod shared_apis;
