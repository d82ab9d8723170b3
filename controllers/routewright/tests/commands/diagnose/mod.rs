//! The commands that read a cluster, as a process against the in-process API server. The causes and their next steps are
//! played on a real cluster, in e2e/tests/diagnose.

mod bad_input;
mod closing;
mod commands;
mod findings;
mod handshakes;
mod listeners;
mod managed;
mod outages;
mod probes;
mod protocols;
mod reasons;
mod targets;
mod terminal;
