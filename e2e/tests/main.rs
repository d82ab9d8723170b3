//! The tests on real programs. Each module expects a cluster of its own, so run them by `cargo e2e test NAME`, which starts
//! one process for each module.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

mod awkward_sites;
mod buckets;
mod chart;
mod cluster;
mod conformance;
mod conformance_extensions;
mod contests;
mod contract;
mod diagnose;
mod disturbed;
mod exposure;
mod field_slips;
mod garage_chart;
mod garage_nodes;
mod garage_operator;
mod incidents;
mod installed;
mod login;
mod mistakes;
mod neighbours;
mod node;
mod odd_clusters;
mod operator;
mod prebuilt;
mod previews;
mod real_site;
mod restore;
mod samples;
mod site_changes;
mod traffic;
mod tyk;
mod tyk_access;
mod tyk_backup;
mod tyk_documents;
mod tyk_fleet;
mod tyk_managed;
mod tyk_many_sites;
mod tyk_migration;
mod tyk_production;
mod tyk_protected;
mod tyk_providers;
mod tyk_public;
mod tyk_quick_start;
mod tyk_rollback;
mod tyk_week;
mod upgrade;
mod verdicts;
mod website;
