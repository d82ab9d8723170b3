//! `routewright cleanup` on the in-process API server: what goes, and what is left alone.

mod garage;
mod program;
mod tyk;
mod uninstall;
