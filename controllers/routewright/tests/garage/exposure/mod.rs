//! Stories of website exposure. Each runs the whole operator on the in-process API server and checks the exact request log.
//! One file per subject; the helpers are in `support`.

mod alone;
mod backends;
mod children;
mod classes;
mod clusters;
mod conditions;
mod contests;
mod crash;
mod faults;
mod filters;
mod flags;
mod foreign;
mod grid;
mod logins;
mod namespaces;
mod observed;
mod opponents;
mod outages;
mod presence;
mod redirects;
mod routes;
mod slips;
mod switches;
mod tenants;
